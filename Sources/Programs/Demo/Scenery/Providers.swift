// Providers.swift - what the demo's providers answer.
//
// Takes     each recipient with the address that it comes from; the seconds of the script.
// Gives     a refusal, or none; the report that follows an accepted message.
// Never     fails a reader who exists, or slows the default pool: the counted load must arrive.

struct Providers: Sendable {
    /// When inboxly blocks an address, in seconds of the script.
    static let block = 15.0..<50.0
    /// What bigmail takes from each address of the newsletter.
    static let messagesPerSecond = 3
    static let greylistedMax = 10_000

    enum Report: Equatable, Sendable {
        case bounce
        case complaint
    }

    /// The demo ends, and all mail for readers who exist is taken.
    var isLenient = false
    private var taken: [String: (second: Int, count: Int)] = [:]
    private var greylisted: Set<String> = []

    mutating func refusal(of recipient: String, from source: String, at seconds: Double) -> String?
    {
        guard let provider = Self.provider(of: recipient) else { return nil }
        if !self.isLenient, let reply = self.objection(provider, recipient, source, seconds) {
            return reply
        }
        let isRefused = Self.isGone(recipient) && provider != .corpmail
        return isRefused ? "550 5.1.1 No such user here" : nil
    }

    private mutating func objection(
        _ provider: Provider, _ recipient: String, _ source: String, _ seconds: Double
    ) -> String? {
        switch provider {
        case .bigmail:
            guard Cast.newsAddresses.contains(source) else { return nil }
            let count = self.taken[source].map { $0.second == Int(seconds) ? $0.count : 0 } ?? 0
            self.taken[source] = (Int(seconds), count + 1)
            if count < Self.messagesPerSecond { return nil }
            return "450 4.7.28 Too much mail from your IP address \(source); rate limited, try "
                + "again later"
        case .inboxly:
            guard source == Cast.newsAddresses.last, Self.block.contains(seconds) else {
                return nil
            }
            return "554 5.7.1 Your IP address \(source) is on our block list; see "
                + "https://postmaster.inboxly.example/delist"
        case .mailhaven:
            guard self.greylisted.remove(recipient) == nil,
                self.greylisted.count < Self.greylistedMax
            else { return nil }
            self.greylisted.insert(recipient)
            return "451 4.7.1 Greylisted, please try again in 3 seconds"
        case .corpmail:
            return recipient == Cast.fullMailbox ? "452 4.2.2 Mailbox is full" : nil
        }
    }

    static func report(on recipient: String) -> Report? {
        if recipient == Cast.complainer { return .complaint }
        return Self.isGone(recipient) && Self.provider(of: recipient) == .corpmail ? .bounce : nil
    }

    private static func provider(of recipient: String) -> Provider? {
        recipient.split(separator: "@").last.flatMap { Provider(hosting: $0) }
    }

    private static func isGone(_ recipient: String) -> Bool {
        recipient.split(separator: "@").first?.hasSuffix(Cast.goneMark) == true
    }
}
