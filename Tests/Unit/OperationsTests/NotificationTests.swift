// NotificationTests.swift - when problems are reported, and in which words.

import NodeAPI
import Primitives
import QueueModel
import Testing

@testable import Operations

@Suite("Notifications")
struct NotificationTests {
    private let host = StatusReason(.hostUnusable, on: "b", "it is down").about(.host, "smart")

    /// Looks every five seconds, and returns the second and the direction of each message.
    private func messages(
        for seconds: Int, told: inout [NotifiedProblem], silent: [NodeName] = [],
        _ problems: (Int) -> [StatusReason]
    ) -> [String] {
        var watch = ProblemWatch(at: .zero)
        var sent: [String] = []
        for second in stride(from: 0, through: seconds, by: 5) {
            let now = Instant.zero + .seconds(second)
            watch.look(at: problems(second), silent: silent, now)
            let begun = watch.beginnings(of: watch.lasting, for: "url", told: told)
            for change in begun + watch.ends(of: told) {
                told.removeAll { $0.identity == change.row.identity }
                told.append(change.row)
                sent.append("\(second) \(change.row.isOpen ? "begun" : "ended")")
            }
        }
        return sent
    }

    @Test func `a short problem and a minor one are not reported`() {
        var told: [NotifiedProblem] = []
        let minor = StatusReason(.tableRows, "x")
        #expect(self.messages(for: 300, told: &told) { $0 < 15 ? [self.host] : [minor] } == [])
    }

    @Test func `a flapping problem causes three messages, and one more at its end`() {
        var told: [NotifiedProblem] = []
        let sent = self.messages(for: 5000, told: &told) {
            $0 < 3600 && $0 % 300 < 200 ? [self.host] : []
        }
        #expect(sent == ["15 begun", "225 ended", "315 begun", "3795 ended"])
    }

    @Test func `the pauses between short spells do not count as a problem's duration`() {
        var told: [NotifiedProblem] = []
        #expect(self.messages(for: 85, told: &told) { $0 % 30 < 15 ? [self.host] : [] } == [])
        let endless = self.messages(for: 600, told: &told) { $0 % 30 < 15 ? [self.host] : [] }
        #expect(endless == ["160 begun"])
    }

    @Test func `planned work is reported only when it has lasted too long`() {
        var told: [NotifiedProblem] = []
        var voter = StatusReason(.voterUnreachable, on: "b", "b is unreachable")
        voter.plannedFor = PlannedWork.stop
        var copies = StatusReason(.copiesUnreachable, on: "b", "some copies are on b")
        #expect(StatusReason.linkingCauses([voter, copies])[0].plannedFor == .zero)
        var drained = StatusReason(.allDrained, on: "a", "a is drained")
        drained.plannedFor = PlannedWork.stop
        var refused = StatusReason(.mailRefused, "no node accepts mail")
        refused.cause = drained.identity
        #expect(StatusReason.linkingCauses([drained, refused])[0].plannedFor == PlannedWork.stop)
        copies.plannedFor = PlannedWork.stop
        let both = StatusReason.linkingCauses([voter, copies])
        #expect(self.messages(for: 1000, told: &told) { _ in both } == ["900 begun"])
    }

    @Test func `a slow founding is not reported`() {
        var told: [NotifiedProblem] = []
        let waiting = [StatusReason(.notFounded, on: "a", "a waits for all seeds")]
        #expect(self.messages(for: 400, told: &told) { _ in waiting } == ["300 begun"])
    }

    @Test func `a node that is cut off does not blame its peers`() {
        let problems = [
            StatusReason(.noQuorum, "no leader"), StatusReason(.voterUnreachable, on: "a", "x"),
            StatusReason(.noCopies, on: "c", "x"), StatusReason(.disk, on: "c", "x"), self.host,
        ]
        var watch = ProblemWatch(at: .zero)
        for now in [Instant.zero, Instant.zero + ProblemWatch.Limit.beginning] {
            watch.look(at: problems, silent: ["a", "b"], now)
        }
        #expect(watch.lastingWithoutQuorum(on: "c").map(\.name) == ["no_quorum", "alarm_disk"])
    }

    @Test func `a quorum that only a peer has lost ends after that peer has stayed`() {
        let told = [NotifiedProblem(channel: "url", identity: "no_quorum", sentence: "x", node: "")]
        var watch = ProblemWatch(at: .zero)
        watch.look(at: [], silent: ["c"], Instant.zero + .seconds(600))
        watch.look(at: [], silent: [], Instant.zero + .seconds(660))
        #expect(watch.ends(of: told).isEmpty)
        watch.look(at: [], silent: [], Instant.zero + .seconds(690))
        #expect(watch.ends(of: told).count == 1)
    }

    @Test func `a new leader repeats nothing, and waits for evidence of the end`() {
        var told: [NotifiedProblem] = []
        #expect(self.messages(for: 60, told: &told) { _ in [self.host] } == ["15 begun"])
        #expect(self.messages(for: 300, told: &told) { $0 < 100 ? [] : [self.host] } == [])
        #expect(self.messages(for: 300, told: &told, silent: ["b"]) { _ in [] } == [])
        #expect(self.messages(for: 300, told: &told) { _ in [] } == ["150 ended"])
    }

    @Test func `an outage does not end by losing its confirmation or the quorum`() {
        let stuck = StatusReason(.mailStuck, "mail waits")
        var told: [NotifiedProblem] = []
        let doubted = self.messages(for: 600, told: &told) { [$0 < 60 ? stuck : stuck.unconfirmed] }
        #expect(doubted == ["15 begun"])
        let blind = self.messages(for: 600, told: &told) {
            $0 < 300 ? [StatusReason(.noQuorum, "no leader")] : []
        }
        // The first two messages concern the quorum.
        #expect(blind == ["15 begun", "325 ended", "445 ended"])
    }

    @Test func `crashes are reported at once`() {
        let crashes = [StatusReason(.crashLoop, on: "a", "a has crashed 3 times")]
        var told: [NotifiedProblem] = []
        #expect(self.messages(for: 10, told: &told) { _ in crashes } == ["0 begun"])
    }

    @Test func `exactly these warnings are grave, and no note is`() {
        let grave = ProblemKind.all.filter { $0.weight != .reason && StatusReason($0, "").isGrave }
        let expected = """
            acme_failing auth_failing certificate_expired certificate_expiring \
            comes_back copies_held crash_loop declaration_failed dkim_record_lost drop_stuck \
            files_differ host_not_found host_unusable key_expiring key_surge links_flapping \
            mail_failing mail_held mail_late mail_refused mail_stuck memory_low oauth_failing \
            pool_missing proxy_failing reload_refused reports_dropped source_blocked table_file \
            table_missing
            """
        #expect(grave.map(\.rawValue).sorted().joined(separator: " ") == expected)
    }

    @Test func `stuck mail is a part of its only known cause`() {
        let stuck = StatusReason(.mailStuck, "mail waits")
        let other = self.host.about(.host, "other")
        #expect(stuck.tracingStuckMail(to: [self.host], isTotal: false).cause == nil)
        #expect(stuck.tracingStuckMail(to: [self.host, other], isTotal: true).cause == nil)
        let traced = stuck.tracingStuckMail(to: [self.host], isTotal: true)
        let linked = StatusReason.linkingCauses([self.host, traced])
        var told: [NotifiedProblem] = []
        #expect(self.messages(for: 60, told: &told) { _ in linked } == ["15 begun"])
        #expect(told.map(\.sentence) == ["it is down; mail waits"])
    }

    @Test func `a restart does not end an outage while its mail still waits`() {
        #expect(FlowVerdict(FlowInputs(queue: (1, 0))).isBlind)
        #expect(!FlowVerdict(FlowInputs(queue: (0, 0))).isBlind)
        let told = ["mail_stuck", "crash_loop node:a"].map {
            NotifiedProblem(channel: "url", identity: $0, sentence: "x", node: "")
        }
        var watch = ProblemWatch(at: .zero)
        let later = Instant.zero + .seconds(600)
        watch.look(at: [], silent: [], isBlindToMail: true, later)
        #expect(watch.ends(of: told).map(\.row.label) == ["crash_loop"])
        watch.look(at: [], silent: [], later + ProblemWatch.Limit.rediscovery)
        #expect(watch.ends(of: told).count == 2)
    }

    @Test func `a block that a sender can cause explains only mail for its provider`() {
        let block = StatusReason(.sourceBlocked, "x blocks us: 550 listed").about(
            .provider, "x.test")
        var stuck = StatusReason(.mailStuck, "mail is stuck: 550 listed")
        stuck.destinations = ["x.test"]
        #expect(stuck.tracingStuckMail(to: [block], isTotal: false).cause == block.identity)
        #expect(stuck.tracingStuckMail(to: [block.unconfirmed], isTotal: true).cause != nil)
        stuck.destinations = ["y.test"]
        #expect(stuck.tracingStuckMail(to: [block.unconfirmed], isTotal: true).cause == nil)
    }

    @Test func `a filter that is dead on all nodes is reported as one outage`() {
        let faults = ["a", "b"].map {
            StatusReason(.filterFailing, on: $0, "f fails").quoting("no")
        }
        var refused = StatusReason(.mailRefused, "mail is refused").quoting(faults[0].sentence)
        refused.cause = faults[0].identity
        let linked = StatusReason.linkingCauses(faults + [refused])
        #expect(linked[0].effects == ["mail is refused"])
        var told: [NotifiedProblem] = []
        #expect(self.messages(for: 60, told: &told) { _ in linked } == ["15 begun"])
        #expect(told.map(\.identity) == ["mail_refused"])
    }

    @Test func `a server's reply stays inside the code block, however many there are`() {
        let row = NotifiedProblem(
            channel: "url", identity: "x", sentence: "\n```\n<!channel> @all", node: "")
        let changes = Array(repeating: ProblemWatch.Change(row: row), count: 200)
        let text = NotificationText(cluster: "mail", node: "a", changes: changes).chatText
        #expect(text.hasPrefix("Posthouse: 200 problems have begun\n```\n"))
        #expect(text.hasSuffix("more; see posthouse cluster status\n```"))
        #expect(text.count { $0 == "`" } == 6 && !text.contains("<"))
        #expect(text.utf8.count < 4000)
    }
}
