import Primitives
import Settings
import Testing

@testable import MailQueue
@testable import Operations

@Suite("Metrics of sites") struct SiteSampleTests {
    @Test func `only named sites have a label of their own`() {
        let facts = PaceSnapshot(settings: PaceSettings(Settings()))
        let loads =
            (0..<2000).map { GroupLoad(name: "\($0).example", site: "\($0).example", due: 1) } + [
                GroupLoad(name: "gmail.com", site: "gmail.com", leased: 2, held: 50),
                GroupLoad(name: "corp.example", site: "google", deferred: 3),
                GroupLoad(name: "smtp:h:25;site=google", site: "smtp:h:25;site=google", due: 4),
            ]
        let samples = SiteSample.bySite(facts, loads)
        #expect(samples.keys.sorted() == SiteSample.bySite(facts, []).keys.sorted())
        #expect(samples["other"]?.waiting == 2000 && samples["google"]?.waiting == 9)
        #expect(samples["google"].map { $0.connections > 0 && $0.rate > 0 } == true)
    }
}
