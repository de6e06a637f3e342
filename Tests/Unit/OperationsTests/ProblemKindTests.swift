import API
import NodeAPI
import Primitives
import Testing

@testable import Operations

@Suite("Causes, order and identity of problems") struct ProblemKindTests {
    private func shown(_ problems: [StatusReason]) -> [String] {
        let documents = StatusReason.linkingCauses(problems).map { ReasonDocument($0) }
        return ReasonDocument.folded(documents).map(\.sentence)
    }

    @Test func `an effect is shown as a part of its cause, but only on the same node`() {
        let down = StatusReason(.voterUnreachable, on: "b", "b is down")
        let near = StatusReason(.copiesUnreachable, on: "b", "copies are on b")
        let far = StatusReason(.copiesUnreachable, on: "c", "copies are on c")
        #expect(
            self.shown([near, down, far]) == ["b is down; copies are on b", "copies are on c"])
        #expect(self.shown([near]) == ["copies are on b"])
    }

    @Test func `a cause is as grave as its effects, and counts those beyond the limit`() {
        let wrong = StatusReason(.sourceRefused, "wrong name").about(.source, "192.0.2.1")
        let blocks = (0...StatusReason.effectsMax).map { number -> StatusReason in
            var block = StatusReason(.sourceBlocked, "\(number) blocks").about(
                .provider, "\(number)")
            block.cause = wrong.identity
            return block
        }
        #expect(!wrong.isGrave && StatusReason.linkingCauses([wrong, blocks[0]])[0].isGrave)
        #expect(
            self.shown(blocks + [wrong])
                == ["wrong name; 0 blocks; 1 blocks; 2 more problems have this cause"])
        #expect(self.shown([blocks[0]]) == ["0 blocks"])
    }

    @Test func `a full queue is one problem, with the remedy that names its owner`() {
        let short = StatusReason(.queueShort, on: "a", "shop has most", remedy: "`bounce shop`")
        let problems = [StatusReason(.quota, on: "b", "the queue is full"), short]
        #expect(self.shown(problems) == ["the queue is full; shop has most"])
        #expect(StatusReason.linkingCauses(problems)[0].remedy == "bounce shop")
    }

    @Test func `a warning never hides a reason, and a hidden problem hides no other`() {
        let warning = StatusReason(.dnsSilent, on: "a", "no DNS")
        var reason = StatusReason(.voterUnreachable, on: "a", "a is down")
        reason.cause = warning.identity
        #expect(self.shown([warning, reason]) == ["no DNS", "a is down"])
        let middle = StatusReason(.hostNotFound, on: "a", "no host").about(.host, "hub")
        var last = StatusReason(.mailStuck, "stuck")
        last.cause = middle.identity
        #expect(self.shown([warning, middle, last]) == ["no DNS; no host", "stuck"])
    }

    @Test(arguments: ProblemKind.all.filter { $0.severity == .critical })
    func `minor problems push no critical problem out of a list`(kind: ProblemKind) throws {
        let minor: ProblemKind = kind.weight == .reason ? .voterUnreachable : .providerPaused
        let text = String(repeating: "x", count: 400)
        var vitals = NodeVitals()
        vitals.symptoms = (0..<99).map { StatusReason(minor, on: "n\($0)", text) }
        vitals.symptoms.append(StatusReason(kind, "grave"))
        #expect(StatusReason.limited(vitals.symptoms).first?.label == kind)
        #expect(try NodeVitals(bytes: vitals.bytes).symptoms.first?.label == kind)
    }

    @Test func `the identity depends on the subject, not on the wording or the reporter`() {
        let one = StatusReason(.hostUnusable, on: "a", "refused").about(.host, "hub:25")
        let other = StatusReason(.hostUnusable, on: "b", "timed out").about(.host, "hub:25")
        #expect(one.identity == other.identity && one.identity.text == "host_unusable host:hub:25")
        #expect(StatusReason(.disk, on: "a", "").identity.text == "alarm_disk node:a")
        #expect(StatusReason(.quota, on: "a", "").identity.text == "alarm_quota")
    }

    @Test func `a peer learns the subject, the weight and the severity of a problem`() throws {
        var vitals = NodeVitals()
        vitals.symptoms = [
            StatusReason(.setAside, "aside").weighing(.reason),
            StatusReason(.hostUnusable, "down").about(.host, "hub:25").quoting("451 no"),
            StatusReason(.comesBack, "loop").about(.host, "x.example").unconfirmed,
            StatusReason(.accountFailing, "fails").about(.account, "shop"),
        ]
        #expect(try NodeVitals(bytes: vitals.bytes) == vitals)
    }

    @Test func `doctor does not open with good news during an outage`() {
        var cluster = ClusterDocument()
        cluster.notes = [ReasonDocument(StatusReason(.providerPaused, "paused"))]
        #expect(DoctorService.health(cluster).map(\.text) == ["all nodes are healthy", "paused"])
        cluster.notes = [ReasonDocument(StatusReason(.mailStuck, "stuck"))]
        #expect(DoctorService.health(cluster).map(\.text) == ["stuck"])
    }

    @Test func `an account that is paused for its bounces is one problem with one figure`() {
        let reported = StatusReason(.accountReported, "33%").about(.account, "shop")
        let paused = StatusReason.paused(account: "shop").quoting("28%")
        let held = StatusReason(.accountFailing, "held", remedy: DeliveryOutage.heldRemedy)
            .about(.account, "shop").quoting("28%").advising(pausedAccounts: ["shop"])
        let shown = StatusReason.linkingCauses([reported, paused, held]).filter { $0.cause == nil }
        #expect(shown.map(\.sentence) == ["33%"])
        #expect(shown.first?.effects == ["account shop is paused", "held"])
        #expect(StatusReason.linkingCauses([paused, held]).allSatisfy { $0.cause == nil })
    }

    @Test func `the declared remedy names the node`() {
        let remedy = StatusReason(.draining, on: "b", "").remedy
        #expect(remedy == "after the maintenance: posthouse cluster undrain b")
    }
}
