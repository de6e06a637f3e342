import API
import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import NodeAPI
@testable import Operations

@Suite("Whether mail flows") struct FlowVerdictTests {
    private typealias Cohort = FlowSurvey.Cohort

    private func mail(
        _ count: Int, to destination: String, delivered: Int, as kind: ReplyClass
    ) -> Cohort {
        var cohort = FlowScene.mail(count, .deferred, to: destination, .init(451, 3, 0, kind))
        cohort.delivered = delivered
        return cohort
    }

    private func inputs(_ cohorts: Cohort..., moves: Bool = false) -> FlowInputs {
        var inputs = FlowInputs()
        inputs.recent.all = .init(cohorts: cohorts, sinceDelivery: moves ? .seconds(1) : nil)
        return inputs
    }

    private func said(_ inputs: FlowInputs) -> String {
        let verdict = FlowVerdict(inputs)
        return ([verdict.state.rawValue] + (verdict.faults + verdict.warnings).map(\.name))
            .joined(separator: " ")
    }

    private func node(
        _ name: String, refused: Int = 0, _ cause: RefusedClient.Cause = .client,
        of account: String = "", accepted: Int = 0, ago: Int = 0
    ) -> (name: NodeName, vitals: NodeVitals) {
        var vitals = NodeVitals()
        (vitals.intake.accepted, vitals.intake.refused) = (accepted, refused)
        if accepted > 0 { vitals.intake.secondsSinceAccepted = 0 }
        let client = RefusedClient(
            count: refused, secondsSinceFirst: 20 + ago, secondsSinceLast: ago, cause: cause,
            client: "app", account: account, reply: "no")
        if refused > 0 { vitals.intake.clients = [client] }
        if cause == .node { vitals.intake.replyToAll = "no" }
        return (name, vitals)
    }

    @Test func `the remedy for stuck mail names its cause and its destination`() {
        func outage(_ destination: String, _ cause: FlowWitness.Cause) -> DeliveryOutage {
            let witness = FlowWitness(
                sample: FlowSurvey.Sample(.deferred, destination), cause: cause, provider: "p",
                recipients: 1)
            return DeliveryOutage(
                witnesses: [witness], recipients: 1, isIncoming: false, isConfirmed: true,
                isTotal: true, probeFailure: nil)
        }
        #expect(outage("a.test", .unreached).finding.remedy.contains("port 25"))
        #expect(outage("a.test", .missingDomain).finding.remedy.contains("DNS servers"))
        let own = outage("smtp:smart.test:25;user=u", .address).finding(ofAccount: "shop")
        #expect(own.sentence.hasSuffix("; the next hop is smart.test:25"))
        #expect(own.remedy.contains("smart.test:25") && own.remedy.contains("queue retry"))
    }

    @Test func `a node is not healthy before it has its queue`() {
        #expect(FlowVerdict(FlowInputs(queue: nil)).faults.map(\.label) == [.nodeStarting])
        #expect(FlowVerdict(FlowInputs(hasQuorum: false, queue: nil)).faults.isEmpty)
    }

    @Test func `one customer's refusals are its own, unless it is the only one`() {
        var refused = FlowInputs(nodes: [node("a", refused: 50, of: "shop")])
        #expect(said(refused) == "stopped mail_refused account_refused")
        refused.customers = ["shop"]
        #expect(said(refused) == "idle account_refused")
        refused.customers = []
        refused.recent.senders = ["club", "shop"]
        #expect(said(refused) == "idle account_refused")
    }

    @Test func `one of several customers cannot make refusals critical`() {
        func grave(_ inputs: FlowInputs) -> [String] {
            FlowVerdict(inputs).warnings.filter(\.isGrave).map(\.name)
        }
        var good = node("b", accepted: 100)
        good.vitals.intake.acceptedClients = ["app"]
        let deferred = [node("a", refused: 9, .node, of: "shop")]
        for nodes in [deferred, [node("a", refused: 9, of: "shop"), good]] {
            var inputs = FlowInputs(nodes: nodes)
            #expect(grave(inputs) == ["mail_refused"])
            inputs.customers = ["shop"]
            #expect(grave(inputs).isEmpty)
        }
        // That warning must not hide a dead filter.
        var inputs = FlowInputs(nodes: deferred)
        inputs.customers = ["shop"]
        inputs.filterFault = StatusReason(.filterFailing, "filter f has failed")
        inputs.filterProbe = FlowScene().failing("f").inputs.probes["f"]
        #expect(said(inputs) == "stopped account_refused mail_refused")
        #expect(grave(inputs) == ["mail_refused"])
    }

    @Test func `a problem that a sender can cause does not make a backlog an outage`() {
        let loop = StatusReason(.comesBack, "it leads back").about(.host, "x.test")
        var inputs = FlowInputs(queue: (5, 0))
        inputs.takeCauses(from: [loop])
        #expect(said(inputs) == "stopped mail_stuck")
        inputs.takeCauses(from: [loop.unconfirmed])
        #expect(said(inputs) == "idle")
    }

    @Test func `refusals are summed over the nodes, and weighed against accepted mail`() {
        func said(_ nodes: (name: NodeName, vitals: NodeVitals)...) -> String {
            self.said(FlowInputs(nodes: nodes))
        }
        #expect(said(node("a", refused: 2), node("b", refused: 2)) == "idle")
        #expect(said(node("a", refused: 2), node("b", refused: 3)) == "stopped mail_refused")
        #expect(said(node("a", refused: 5, accepted: 20)) == "impaired mail_refused")
        #expect(said(node("a", refused: 5, accepted: 21)) == "idle client_refused")
        #expect(said(node("a", refused: 500, .limit)) == "idle client_refused")
        #expect(said(node("a", refused: 9, ago: 121), node("b", accepted: 1)) == "idle")
        var sick = node("a", refused: 9, .node)
        #expect(said(sick, node("b", accepted: 1)) == "impaired mail_refused")
        sick.vitals.symptoms = [StatusReason(.nodeRefusing, "")]
        #expect(said(sick, node("b", accepted: 1)) == "idle")
        #expect(said(sick, node("b")) == "stopped mail_refused")
    }

    @Test func `one refusal by policy is a warning until mail is accepted`() {
        var denied = node("a", refused: 1, ago: 20)
        denied.vitals.intake.clients[0].reply = "550 5.7.1 Relaying denied"
        #expect(said(FlowInputs(nodes: [denied])) == "idle client_refused")
        #expect(said(FlowInputs(nodes: [denied, node("b", accepted: 1)])) == "idle")
    }

    @Test func `mail has stopped when no node can accept any`() {
        var full = node("a")
        full.vitals.intake.obstacle = "452"
        #expect(said(FlowInputs(nodes: [full])) == "stopped mail_refused")
        #expect(said(FlowInputs(nodes: [full, node("b")])) == "idle")
        let disk = StatusReason(.disk, on: "a", "the disk is full")
        var inputs = FlowInputs(nodes: [full])
        inputs.takeCauses(from: [StatusReason(.clock, on: "a", "the clock is wrong"), disk])
        #expect(FlowVerdict(inputs).warnings.map(\.cause) == [disk.identity])
    }

    @Test func `a node that has just started judges by its peers and by the backlog`() {
        var peer = node("b")
        peer.vitals.symptoms = FlowVerdict(inputs(FlowScene.mail(5, .due))).forPeers
        #expect(said(FlowInputs(nodes: [peer])) == "stopped mail_stuck")
        #expect(said(FlowInputs(queue: (0, 5), hasRules: true)) == "stopped mail_held")
        #expect(said(FlowInputs(queue: (0, 5))) == "idle")
        #expect(said(FlowInputs(queue: (500, 5), hasRules: true)) == "idle")
    }

    @Test func `a node is named if it refuses the very clients that another accepts`() {
        var (bad, good) = (node("a", refused: 5), node("b", accepted: 100))
        #expect(said(FlowInputs(nodes: [bad, good])) == "idle client_refused")
        good.vitals.intake.acceptedClients = ["app"]
        #expect(said(FlowInputs(nodes: [bad, good])) == "impaired mail_refused node_failing")
        bad = node("a", refused: 5, accepted: 1, ago: 10)
        #expect(said(FlowInputs(nodes: [bad, good])) == "idle client_refused")
    }

    @Test func `a node's deferrals count unless the domain is dead or greylists`() {
        func verdict(_ kind: ReplyClass, sinceDelivery: Duration?) -> String {
            var (bad, good) = (self.node("a"), self.node("b"))
            bad.vitals.figures["deferred_per_minute"] = 20
            good.vitals.figures["delivered_per_minute"] = 40
            var late = self.mail(20, to: "far.example", delivered: 40, as: kind)
            for index in late.samples.indices { late.samples[index].sinceDelivery = sinceDelivery }
            var all = self.inputs(late, moves: true)
            all.nodes = [bad, good]
            return self.said(all)
        }
        #expect(
            verdict(.temporary, sinceDelivery: .seconds(1)) == "impaired mail_stuck node_failing")
        #expect(verdict(.greylisted, sinceDelivery: .seconds(1)) == "flowing")
        #expect(verdict(.temporary, sinceDelivery: .seconds(120)) == "flowing")
        #expect(verdict(.temporary, sinceDelivery: nil) == "flowing")
    }

    @Test func `a node is named if its mail fails where that of another arrives`() {
        var (bad, good) = (node("a"), node("b"))
        bad.vitals.figures["failed_per_minute"] = 20
        #expect(said(FlowInputs(nodes: [bad, good])) == "idle")
        good.vitals.figures["delivered_per_minute"] = 20
        #expect(said(FlowInputs(nodes: [bad, good])) == "idle node_failing")
    }
}
