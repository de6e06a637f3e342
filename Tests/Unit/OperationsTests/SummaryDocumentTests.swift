import API
import MailQueue
import Testing

@testable import Operations

@Suite("The summary's rows") struct SummaryDocumentTests {
    @Test(arguments: [0, 1, 2])
    func `the smallest providers beyond the limit share a row`(beyond: Int) {
        var providers: [String: ProviderBacklog] = [:]
        for size in 1...(SummaryDocument.providersMax + beyond) {
            providers["\(size)", default: ProviderBacklog()].due = size
        }
        let rows = SummaryDocument(providers).providers
        #expect(rows.count == SummaryDocument.providersMax + min(1, beyond))
        #expect(rows.first?.recipients == SummaryDocument.providersMax + beyond)
        #expect(rows.last?.provider == (beyond == 0 ? "1" : "(other)"))
        #expect(rows.last?.recipients == [1, 1, 3][beyond])
    }
}
