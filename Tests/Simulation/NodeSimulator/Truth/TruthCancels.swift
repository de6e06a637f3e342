// TruthCancels.swift - the Cancels that nodes owe for messages whose clients were refused.
//
// A refused client sends its message again. The first one must be cancelled or counted, unless the
// node ended before its journal had the Cancel (Docs/Internals/Consensus.md, "Refused clients").

import Cluster
import Primitives

struct OwedCancel {
    var queueID: QueueID
    var node: String
    /// The journal must have the Cancel when it is synced up to here; nil: it is not due yet.
    var position: UInt64?
}

extension Truth {
    /// - Parameter isStop: the client was told 421, so the Cancel is due when the session closes.
    func refused(_ queueID: QueueID, by name: String, isStop: Bool) {
        let node = self.nodes.first { $0.name == name }
        // A single node writes no note: its Cancel counts once it is in the log.
        let isNoted = !isStop && self.nodes.count > 1
        self.refusals.append(queueID)
        self.givenUp.append(
            OwedCancel(
                queueID: queueID, node: name,
                position: isNoted ? node?.product?.journal.appended : nil))
    }

    /// At the end: each recipient who got a refused message is counted as a possible duplicate,
    /// unless that message has taken the place of its retry.
    func checkRefusals() {
        for queueID in self.refusals where !self.lostCancels.contains(queueID) {
            guard let record = self.places[queueID].map({ self.mail[$0] }),
                self.repeats.absorbed[queueID] == nil
            else { continue }
            let uncounted = record.recipients.count { $0.arrivals > $0.repeats }
            self.check(
                6, uncounted <= record.late,
                "\(queueID.text) was refused and reached \(uncounted), \(record.late) counted")
        }
    }

    /// The node has closed its session in order.
    func expectCancels(of node: SimulatedNode) {
        for (place, owed) in self.givenUp.enumerated() where owed.node == node.name {
            self.givenUp[place].position = owed.position ?? node.product?.journal.appended
        }
    }

    /// A process has ended.
    ///
    /// - Parameter synced: nil: its disk is lost.
    func loseCancels(of node: SimulatedNode, syncedUpTo synced: UInt64?) {
        self.givenUp = self.givenUp.compactMap { owed in
            guard owed.node == node.name else { return owed }
            if let synced, let position = owed.position, position <= synced {
                // The next process counts positions anew.
                return OwedCancel(queueID: owed.queueID, node: owed.node, position: 0)
            }
            if let place = self.places[owed.queueID] {
                self.excused.insert(self.mail[place].content)
            }
            self.lostCancels.insert(owed.queueID)
            return nil
        }
    }
}
