// NodeOutliers.swift - this node's part in finding nodes that fail where others succeed.
//
// Takes     Delivery's reports; a call each second.
// Gives     `reach` commands; probes and recalls to Delivery; this node's symptom, gauge and log.
// Threads   confined to the node's loop.
// See       MailQueue's OutlierTable.

import Logging
import MailQueue
import Metrics
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import Spool
import Storage

final class NodeOutliers {
    private let context: NodeContext
    private var schedule = ProbeSchedule()
    /// Reports that await their result. Never iterated.
    private var proposing: Set<ReachReport> = []
    private var addresses: ReachReport?
    /// Since when this node is set aside with each symptom. Never iterated.
    private var shown: [Symptom: WallTime] = [:]
    private let gauges = Symptom.allCases.map {
        Gauge(label: "posthouse_set_aside", dimensions: [("symptom", $0.label)])
    }

    init(_ context: NodeContext) { self.context = context }

    private var now: QueueTime { self.context.machine.queueTime(at: SystemClock.bootTime()) }

    func propose(_ report: ReachReport) {
        if case .sendsFrom = report { self.addresses = report }
        let now = self.now
        guard self.context.phase == .ready,
            self.context.machine.queue.outliers.isNews(
                report, from: self.context.identity.node, at: now,
                in: self.context.machine.queue.roster),
            self.proposing.insert(report).inserted
        else { return }
        self.context.propose(.reach(report), .answer { _ in self.proposing.remove(report) })
    }

    func eachSecond() {
        guard self.context.phase == .ready, let consumer = self.context.consumer else { return }
        if let addresses { self.propose(addresses) }
        let (name, now) = (self.context.identity.node, self.now)
        let misplaced = self.context.machine.scheduler.misplacedLeases(
            of: name, in: self.context.machine.queue
        ) {
            self.context.memberPeers.takesWork($0.node, $0.incarnation)
        }
        if !misplaced.isEmpty { consumer.recall(misplaced) }
        let probes = self.schedule.due(
            for: name, in: self.context.machine.queue, self.context.machine.scheduler, at: now)
        for probe in probes { consumer.run(probe) }
        let setAside = self.context.machine.scheduler.setAside(
            name, at: now, in: self.context.machine.queue)
        self.show(setAside, now)
    }

    private func show(_ all: [SetAsideNode], _ now: QueueTime) {
        var symptoms: [StatusReason] = []
        for (symptom, gauge) in zip(Symptom.allCases, self.gauges) {
            let found = all.first { $0.symptom == symptom }
            gauge.record(found == nil ? 0 : 1)
            guard let found else {
                guard self.shown.removeValue(forKey: symptom) != nil else { continue }
                self.context.logger.notice(
                    "this node is no longer set aside", metadata: ["symptom": "\(symptom.label)"])
                continue
            }
            let since =
                self.shown[symptom] ?? SystemClock.wallTime() + (.zero - (now - found.since))
            if self.shown.updateValue(since, forKey: symptom) == nil {
                self.context.logger.warning(
                    "this node is set aside: it fails where others succeed",
                    metadata: [
                        "symptom": "\(symptom.label)", "work": "\(found.work)",
                        "reply": "\(found.reply)", "remedy": "\(found.remedy)",
                    ])
            }
            let note = StatusReason(
                .setAside,
                found.sentence(since: since.rfc3339), remedy: found.remedy
            ).weighing(found.isNodeFault ? .reason : .warning)
            symptoms.insert(note, at: found.isNodeFault ? 0 : symptoms.count)
        }
        self.context.vitals.set(Array(symptoms.prefix(1)), from: "outliers")
    }
}
