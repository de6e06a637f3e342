// DoctorService+OwnRecords.swift - checks this node's own DNS records again and again.
//
// Gives     each problem to the state of the source addresses, which keeps mail away from the node.
// Durable   nothing. After a start, the first check also ends the problems of the former run.
// See       DNSPlanning/NodeStanding.swift, which decides what is a problem.

import API
import Cluster
import Networking
import Settings
import Synchronization

/// One source address of this node, judged for one sender domain or for all mail.
package struct OwnRecordCheck: Hashable, Sendable {
    /// Nil: the node has no stated address.
    package let source: String?
    /// Nil: all mail.
    package let senderDomain: String?

    package init(source: String?, senderDomain: String?) {
        self.source = source
        self.senderDomain = senderDomain
    }
}

extension DoctorService {
    private enum Pause {
        /// While a starting node waits for its peers, at most `startTries` times.
        static let start = Duration.milliseconds(500)
        static let startTries = 60
        /// While there is a problem, so that a corrected record takes effect soon.
        static let wrong = Duration.seconds(15)
        static let sound = Duration.seconds(300)
        /// Many domains are looked up less often.
        static let perCheck = Duration.milliseconds(250)
    }

    /// Call once, after the node has started.
    ///
    /// - Parameter report: gets the problem, or nil if there is none.
    package func watchOwnRecords(_ report: @escaping @Sendable (OwnRecordCheck, String?) -> Void) {
        self.ownRecordsWatch.withLock { $0 = Task { await self.repeatOwnCheck(report) } }
    }

    package func stop() { self.ownRecordsWatch.withLock { $0?.cancel() } }

    private func repeatOwnCheck(_ report: (OwnRecordCheck, String?) -> Void) async {
        var reported: [OwnRecordCheck: String] = [:]
        var tries = 0
        while await self.config.settings.isClustered {
            let found = await self.checkOwnRecords(former: reported)
            let least = Pause.perCheck * (found?.count ?? 0)
            if let found {
                let ended = reported.keys.filter { old in !found.contains { $0.check == old } }
                for check in ended { report(check, nil) }
                for (check, problem) in found { report(check, problem) }
                reported = [:]
                for (check, problem) in found { reported[check] = problem }
            }
            tries += 1
            let isStarting = found == nil && tries < Pause.startTries
            let pause = isStarting ? Pause.start : reported.isEmpty ? Pause.sound : Pause.wrong
            guard await Periodic.wait(max(pause, min(least, Pause.sound))) else { return }
        }
    }

    /// Nil if the node does not know its cluster or its settings yet.
    private func checkOwnRecords(former: [OwnRecordCheck: String]) async
        -> [(check: OwnRecordCheck, problem: String?)]?
    {
        let current = await self.config.reloader.current
        let settings = current.settings
        guard settings.delivery.enabled, settings.generalRoute?.isDirect != false else {
            // A former run may have delivered directly.
            let own = SendersDocument.Node(settings)
            let sources: [String?] = [nil] + own.sources + own.pools.flatMap(\.addresses)
            return sources.map { (OwnRecordCheck(source: $0, senderDomain: nil), nil) }
        }
        let cluster = await self.status.status().document
        // A node that has just joined lacks the cluster's routes, which may name a smart host.
        guard cluster.queue != nil, await self.node.managedSettings() == current.version?.row
        else { return nil }
        let nodes = await self.senders(settings, cluster)
        guard nodes.nodes.count > 1 else { return nodes.silent.isEmpty ? [] : nil }
        // Domains that cannot be read now are read at the next check.
        return try? await self.attachedChecks().ownRecords(settings, nodes, former: former)
    }
}
