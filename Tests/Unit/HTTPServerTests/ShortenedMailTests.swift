import API
import Testing

@Suite("A listing with recipients_limit") struct ShortenedMailTests {
    private func shortened(to limit: Int?) -> String {
        var message = QueuedMail()
        for recipients in [["a", "b"], ["c", "d"]] {
            var delivery = QueuedMail.Delivery()
            delivery.recipients = recipients
            message.deliveries.append(delivery)
        }
        let short = message.shortened(toRecipients: limit)
        let names: [String] = short.deliveries.map { $0.recipients.joined() }
        let more: String = short.moreRecipients.map { "+\($0)" } ?? ""
        return names.joined(separator: "|") + more
    }

    @Test func `the limit counts across deliveries, and leaves none empty`() {
        let found: [String] = (1...4).map { self.shortened(to: $0) }
        #expect(found == ["a+3", "ab+2", "ab|c+1", "ab|cd"])
        #expect(self.shortened(to: nil) == "ab|cd")
    }
}
