// VitalsExchange.swift - sends this node's `NodeVitals` to all peers, and keeps theirs.
//
// Format    requests of the topic `vitals`, which get no answer: u8 number of the page, u8 count
//           of pages, and the page's part of the report.
// Why       one page a second fits any path's packets. Nothing here waits for the disk or the log.
// See       Docs/Internals/Formats.md, "Messages".

import Logging
import MailPolicy
import MailQueue
import NIOCore
import Networking
package import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Replication
import SMTP
import Storage
import Synchronization

extension PeerTopic {
    static let vitals = PeerTopic("vitals")
}

/// Confined to the node's loop.
final class VitalsExchange {
    private static let pageBytes = 900
    /// Looked at once a second, so a report begins every other second.
    private static let interval = Duration.milliseconds(1500)
    /// A report outlives its link, which a sick node may lose again and again.
    private static let lifetime = Duration.seconds(30)

    /// A problem that comes and goes with each message must not flood the peers.
    private static let promptReportsPerSecond = 3

    var problems = ProblemSet()
    var figures: [String: UInt64] = [:]
    var adminURL: String?
    /// The outages that this node's status finds. Only peers need to be told.
    var findings: [StatusReason] = []

    private unowned let context: NodeContext
    private var promptReports = 0
    private var toldCondition = NodeVitals()
    private var intake = IntakeTotals()
    private var unsent: [[UInt8]] = []
    private var begunAt = Instant.zero
    private var arriving: [NodeName: (nextPage: UInt8, bytes: [UInt8])] = [:]
    private var peers: [NodeName: (vitals: NodeVitals, at: Instant)] = [:]

    init(_ context: NodeContext) { self.context = context }

    /// Replaces the symptoms that `source` has set before.
    func set(_ symptoms: [StatusReason], from source: String) {
        let named = symptoms.map { $0.raised(by: self.context.identity.node) }
        guard self.problems.set(named, from: source, at: SystemClock.bootTime()),
            self.promptReports < Self.promptReportsPerSecond, let node = self.context.node
        else { return }
        self.promptReports += 1
        // The report is deferred, because the caller may be in the middle of applying an entry.
        node.loop.execute { node.context.vitals.sendNow() }
    }

    private var hasMail: Bool { self.context.machine.queue.core.counts.oldest != nil }

    /// Sends a report at once if the condition of this node, or a relayed one, has changed.
    func tellCondition(toNewPeer: Bool = false) {
        guard self.context.mesh != nil else { return }
        let own = self.own
        var condition = own.condition
        condition.relayed = own.relayed
        guard toNewPeer || condition != self.toldCondition else { return }
        self.toldCondition = condition
        self.sendNow()
    }

    /// Sends a whole new report at once.
    func sendNow() {
        (self.unsent, self.begunAt) = ([], .zero)
        repeat { self.sendPage(SystemClock.bootTime()) } while !self.unsent.isEmpty
    }

    func figure(_ figure: String, of name: NodeName) -> UInt64? {
        name == self.context.identity.node
            ? self.figures[figure] : self.peers[name]?.vitals.figures[figure]
    }

    /// Nil: the node has sent none lately.
    subscript(name: NodeName) -> NodeVitals? {
        name == self.context.identity.node ? self.own : self.peers[name]?.vitals
    }

    private var own: NodeVitals {
        var own = NodeVitals()
        (own.intake, own.figures, own.adminURL) = (self.intake, self.figures, self.adminURL)
        let node = self.context.node
        node?.addCondition(to: &own)
        own.intake.obstacle = (node?.obstacle ?? node?.owners.refusalOfOnlySender)?.reply.summary
        let now = SystemClock.bootTime()
        own.setOwnProblems(self.problems.current(at: now, hasMail: self.hasMail))
        // The figure lets each node stop probing the filters once no further mail fails at them.
        own.figures[NodeVitals.sinceFilterFailure] = self.problems.rows.values
            .filter { $0.problems[0].label == .filterFailing }
            .map { UInt64(clamping: (now - $0.last).components.seconds) }.min()
        return own
    }

    func eachSecond(_ now: Instant) {
        self.promptReports = 0
        self.problems.expire(at: now, hasMail: self.hasMail)
        self.intake = self.context.shared.intakeMeter.totals
        self.set(self.context.shared.intakeMeter.denials, from: "denials")
        self.peers = self.peers.filter { now - $0.value.at < Self.lifetime }
        let shutOut: [RefusedClient] = self.peers.values.flatMap { $0.vitals.intake.shutOut }
        (self.intake.acceptedClients, self.intake.hasNoOtherSenders) =
            self.context.shared.intakeMeter.accepted(among: Set(shutOut.map(\.client)))
        self.sendPage(now)
    }

    private func sendPage(_ now: Instant) {
        guard let mesh = self.context.mesh else { return }
        if self.unsent.isEmpty {
            guard now - self.begunAt >= Self.interval else { return }
            var report = self.own
            report.symptoms += self.findings
            (self.unsent, self.begunAt) = (Self.pages(of: report.bytes), now)
        }
        let page = PeerExchange.request(
            number: 0, topic: PeerTopic.vitals.name, self.unsent.removeFirst())
        for peer in self.context.directory.peers where peer.hasControl {
            _ = mesh.send(.exchange(page), to: peer.name)
        }
    }

    private static func pages(of bytes: [UInt8]) -> [[UInt8]] {
        let count = (bytes.count + Self.pageBytes - 1) / Self.pageBytes
        return (0..<count).map { number in
            let part = bytes.dropFirst(number * Self.pageBytes).prefix(Self.pageBytes)
            return [UInt8(number), UInt8(count)] + part
        }
    }

    func receive(_ page: [UInt8], from peer: NodeName) {
        let before = self.arriving.removeValue(forKey: peer)
        guard page.count >= 2, page[0] < page[1], page[0] == 0 || page[0] == before?.nextPage
        else { return }
        var bytes = page[0] == 0 ? [] : before?.bytes ?? []
        bytes += page.dropFirst(2)
        guard bytes.count <= NodeVitals.bytesMax else { return }
        guard page[0] + 1 == page[1] else {
            self.arriving[peer] = (page[0] + 1, bytes)
            return
        }
        do {
            let vitals = try NodeVitals(bytes: bytes)
            self.peers[peer] = (vitals, SystemClock.bootTime())
            self.context.directory.note(vitals, of: peer)
            self.context.node?.liveness.faults.observe(peer, at: SystemClock.bootTime())
        } catch {
            self.context.logger.debug(
                "a peer's vitals cannot be read",
                metadata: ["peer": "\(peer)", "cause": "\(error)"]
            )
        }
    }
}

extension Node {
    func exchangeVitals(_ now: Instant) {
        let vitals = self.context.vitals
        vitals.figures["queued_per_minute"] = UInt64((self.rates.accepted.perSecond * 60).rounded())
        vitals.figures["delivered_per_minute"] = UInt64(
            (self.rates.delivered.perSecond * 60).rounded())
        vitals.figures["deferred_per_minute"] = UInt64(
            (self.rates.deferred.perSecond * 60).rounded())
        vitals.figures["failed_per_minute"] = UInt64((self.rates.bounced.perSecond * 60).rounded())
        vitals.figures[LeasePlacement.figure] = UInt64(self.context.clusterSettings.nodeConnections)
        vitals.figures[LeasePlacement.underusedFigure] = self.connectionQuota.isUnderused ? 1 : nil
        vitals.figures[NodeVitals.idleConnections] = UInt64(
            self.shared.idleConnections.load(ordering: .relaxed))
        vitals.tellCondition()
        vitals.eachSecond(now)
    }
}

extension NodeAccess: ProblemSink {
    package var intakeMeter: IntakeMeter { self.node.shared.intakeMeter }

    package func report(symptoms: [StatusReason], from source: String) {
        self.node.onLoop { node in
            node.context.vitals.set(symptoms, from: source)
            node.withholdMail(symptoms.contains { $0.label.has(.withholdsMail) }, for: source)
        }
    }

    /// See `VitalsExchange.findings`.
    package func tellPeers(findings: [StatusReason]) {
        self.node.onLoop { $0.context.vitals.findings = findings }
    }

    /// Sets a figure in this node's vitals, or removes the figure if `value` is nil.
    package func tellPeers(figure: String, value: UInt64?) {
        self.node.onLoop { $0.context.vitals.figures[figure] = value }
    }

    package func tellPeers(adminURL: String) {
        self.node.onLoop { $0.context.vitals.adminURL = adminURL }
    }
}
