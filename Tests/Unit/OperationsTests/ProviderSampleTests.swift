import Primitives
import Settings
import Testing

@testable import MailQueue
@testable import Operations

@Suite("Metrics of sites") struct ProviderSampleTests {
    @Test func `only named providers have a label of their own`() {
        let facts = ThrottleSnapshot(settings: ThrottleSettings(Settings()))
        let loads =
            (0..<2000).map { GroupLoad(name: "\($0).example", provider: "\($0).example", due: 1) }
            + [
                GroupLoad(name: "gmail.com", provider: "gmail.com", leased: 2, held: 50),
                GroupLoad(name: "corp.example", provider: "google", deferred: 3),
                GroupLoad(name: "smtp:h:25;site=google", provider: "smtp:h:25;site=google", due: 4),
            ]
        let samples = ProviderSample.byProvider(facts, loads)
        #expect(samples.keys.sorted() == ProviderSample.byProvider(facts, []).keys.sorted())
        #expect(samples["other"]?.waiting == 2000 && samples["google"]?.waiting == 9)
        #expect(samples["google"].map { $0.connections > 0 && $0.rate > 0 } == true)
    }
}
