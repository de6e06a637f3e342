import API
import MailQueue
import Testing

@testable import Operations

@Suite("The summary's rows") struct SummaryDocumentTests {
    @Test(arguments: [0, 1, 2])
    func `the smallest sites beyond the limit share a row`(beyond: Int) {
        var sites: [String: SiteBacklog] = [:]
        for size in 1...(SummaryDocument.sitesMax + beyond) {
            sites["\(size)", default: SiteBacklog()].due = size
        }
        let rows = SummaryDocument(sites).sites
        #expect(rows.count == SummaryDocument.sitesMax + min(1, beyond))
        #expect(rows.first?.recipients == SummaryDocument.sitesMax + beyond)
        #expect(rows.last?.site == (beyond == 0 ? "1" : "(other)"))
        #expect(rows.last?.recipients == [1, 1, 3][beyond])
    }
}
