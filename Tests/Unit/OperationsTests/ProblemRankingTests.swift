import API
import NodeAPI
import Primitives
import Settings
import TableSamples
import Tables
import Testing

@testable import Cluster
@testable import MailQueue
@testable import Operations
@testable import QueueModel

@Suite("Ranking of problems and sites") struct ProblemRankingTests {
    private static let now = WallTime(milliseconds: 1_000_000_000)

    private func ranking(_ warnings: [StatusReason] = []) -> ProblemList {
        var status = ClusterStatus(voters: ["a"])
        status.document.queue?.deferred = 5
        status.problems = warnings
        return ProblemList(status: status, now: Self.now)
    }

    private func provider(_ name: String, _ state: String, deferred: Int) -> SitesDocument.Site {
        var provider = SitesDocument.Site()
        (provider.provider, provider.title, provider.state, provider.queue.deferred) = (
            name, name, state, deferred
        )
        return provider
    }

    private func warning(_ label: ProblemKind, provider: String) -> StatusReason {
        StatusReason(label, provider, remedy: "").about(.provider, provider)
    }

    @Test func `a block comes before pauses, and the largest pause first`() {
        var ranking = self.ranking([
            self.warning(.providerPaused, provider: "small"),
            self.warning(.providerPaused, provider: "large"),
            self.warning(.sourceBlocked, provider: "strict"),
        ])
        ranking.providers.document.providers = [
            self.provider("small", "paused", deferred: 1),
            self.provider("large", "paused", deferred: 9),
        ]
        #expect(ranking.document.problems.map(\.sentence) == ["strict", "large", "small"])
    }

    @Test func `an unreachable provider is a problem if it is known, or has a backlog`() {
        let least = ProblemList.backlogMin
        var ranking = self.ranking()
        ranking.providers.known = ["google"]
        ranking.providers.document.providers = [
            self.provider("google", "suspended", deferred: 1),
            self.provider("gmial.example", "suspended", deferred: least - 1),
            self.provider("corp.example", "suspended", deferred: least),
        ]
        #expect(ranking.document.problems.map(\.subject?.name) == ["corp.example", "google"])
    }

    @Test func `a provider is no longer a problem once no mail is deferred`() {
        var ranking = self.ranking()
        ranking.providers.known = ["google"]
        ranking.providers.document.providers = [self.provider("google", "suspended", deferred: 1)]
        ranking.status.document.queue?.deferred = 0
        #expect(ranking.document.problems.isEmpty)
    }

    @Test func `a provider at which most mail fails is a problem, though nothing waits`() {
        let least = ProblemList.failuresMin
        let cases: [(UInt64, UInt64, [String])] = [
            (least, least - 1, ["site_failing"]), (least - 1, 0, []), (least, least, []),
        ]
        for (failed, delivered, labels) in cases {
            var (ranking, hour) = (self.ranking(), SitesDocument.Results())
            (hour.failed, hour.delivered) = (failed, delivered)
            ranking.providers.document.providers = [self.provider("x", "open", deferred: 0)]
            ranking.providers.document.providers[0].lastHour = hour
            #expect(ranking.document.problems.map(\.label) == labels)
        }
    }

    @Test func `the last change is shown for a day, with problems that settings can cause`() {
        var generator = Generator(seed: 1)
        let rest = Sealed.sample(&generator)
        func change(age: Int, _ kind: ProblemKind) -> UInt64? {
            var ranking = self.ranking([StatusReason(kind, "x")])
            ranking.lastChange = SettingsVersion(
                2, time: Self.now + .seconds(-age), by: "", summary: "", text: "", hasFiles: false,
                rest: rest)
            return ranking.document.problems[0].lastChange?.version
        }
        #expect(change(age: 86_399, .hostUnusable) == 2 && change(age: 1, .providerPaused) == nil)
        #expect(change(age: 86_400, .hostUnusable) == nil)
    }

    @Test func `late mail comes before other warnings and other providers`() {
        let warnings = [ProblemKind.providerPaused, .mailLate].map {
            self.warning($0, provider: "x")
        }
        #expect(self.ranking(warnings).document.problems.first?.label == "mail_late")
        let loads = [
            GroupLoad(
                name: "yahoo.com", provider: "yahoo.com", deferred: 900,
                suspendedUntil: QueueTime.zero + .seconds(60)),
            GroupLoad(name: "gmail.com", provider: "gmail.com", due: 5),
        ]
        let ranked = ProviderState.ranked(
            ThrottleSnapshot(settings: ThrottleSettings(Settings())), loads, hour: [],
            late: ["google": 3])
        #expect(ranked.listed.map(\.name) == ["google", "yahoo"])
    }

    @Test func `the list is limited`() {
        let most = ProblemsDocument.problemsMax
        let warnings = (0...most).map { self.warning(.providerAlert, provider: "\($0)") }
        #expect(self.ranking(warnings).document.problems.count == most)
    }

    @Test func `mistyped domains do not push a provider down the list of providers`() {
        let down = QueueTime.zero + .seconds(60)
        let loads = [
            GroupLoad(
                name: "typo.example", provider: "typo.example", deferred: 3, suspendedUntil: down),
            GroupLoad(name: "gmail.com", provider: "gmail.com", due: 50),
            GroupLoad(name: "yahoo.com", provider: "yahoo.com", deferred: 1, suspendedUntil: down),
        ]
        let ranked = ProviderState.ranked(
            ThrottleSnapshot(settings: ThrottleSettings(Settings())), loads, hour: [])
        #expect(ranked.listed.map(\.name) == ["yahoo", "google", "typo.example"])
    }

    @Test func `of many providers, the largest are listed`() {
        let loads = (1...500).map { GroupLoad(name: "\($0)", provider: "\($0)", due: $0) }
        let ranked = ProviderState.ranked(
            ThrottleSnapshot(settings: ThrottleSettings(Settings())), loads, hour: [])
        let largest = loads.reversed().prefix(SitesDocument.providersMax)
        #expect(ranked.listed.map(\.name) == largest.map(\.name) && ranked.total == 500)
    }

    @Test(arguments: [["b"], ["b", "c"]])
    func `a zone is down only if none of its nodes is reached`(lost: [String]) {
        var ranking = self.ranking()
        var zone = ClusterDocument.Zone()
        zone.nodes = ["b", "c"]
        ranking.status.document.zones = [zone]
        ranking.status.nodes = zone.nodes.map { name in
            NodeReport(name) { $0.state = lost.contains(name) ? .unreachable : .ready }
        }
        let expected: [String] = lost == zone.nodes ? ["zone_down"] : []
        #expect(ranking.document.problems.map(\.label) == expected)
    }
}
