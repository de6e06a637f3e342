// TruthErasures.swift - what an erasure ends and what it leaves (invariant 19); kept content.

import MailQueue
import Primitives
import QueueModel
import Raft
import SMTP
import Spool
import Tables

struct ErasureTruth {
    typealias Copies = [(disk: MemberID, id: QueueID)]

    /// What Erasers have proposed. Neither is iterated.
    var steps: [ErasureStep: (address: String, messages: [QueueID])] = [:]
    var removals: Set<TableBatch> = []
    /// Reports that have had a lease. An erasure leaves those that are being written.
    var begunReports: Set<ReportID> = []
    /// The oldest first.
    var kept: [(id: QueueID, copies: Copies)] = []
}

/// What a command may destroy, and the checks need afterwards.
struct StateBeforeCommand {
    var address = ""
    var erased: [(id: QueueID, envelope: Envelope, waits: [Bool])] = []
    var report: ReportWork?
    var copies: [QueueID: ErasureTruth.Copies] = [:]
}

extension Truth {
    /// Nil in a run without erasures.
    func stateBefore(_ action: Command.Action, touching messages: [QueueID]) -> StateBeforeCommand?
    {
        guard self.scenario.hasErasures else { return nil }
        var state = StateBeforeCommand()
        if case .report(let id, _) = action { state.report = self.queue.reportWork(id) }
        if case .erase(let step) = action, let wanted = self.erasures.steps[step] {
            state.address = wanted.address
            state.erased = wanted.messages.compactMap { id in
                self.queue.unfinished(id).map { (id, $0.message.envelope, $0.waits) }
            }
        }
        for id in messages {
            state.copies[id] = self.queue.holders(of: id)?.compactMap { holder in
                self.queue.core.bodyID(of: id, on: holder).map { (holder.incarnation, $0) }
            }
        }
        return state
    }

    /// - Parameter result: nil for a command that was sent again.
    func checkErasures(after state: StateBeforeCommand, _ result: CommandResult?) {
        for case .leased(let id, _) in self.effects { self.checkErased(inLease: id) }
        for case .reportLeased(let id, _) in self.effects { self.checkErased(inReport: id) }
        for old in state.erased where result == .done {
            self.takeErasure(of: state.address, in: old.id, old.envelope, waited: old.waits)
        }
        if case .enqueued? = result, let report = state.report,
            let place = self.places[report.id.message]
        {
            let failed = report.content.lines.filter { $0.action == .failed }
            for (index, recipient) in self.mail[place].recipients.enumerated()
            where failed.contains(where: { $0.recipient.address == recipient.address }) {
                self.mail[place].recipients[index].isReported = true
            }
        }
        for case .messageFinished(let id) in self.effects {
            if !self.unanswered.contains(id) {
                self.checkKeeping(id, copies: state.copies[id] ?? [])
            } else if self.queue.records.isKept(id) {
                // Without a 250, no holder is sure to have the body. The row must still be removed.
                self.checkKeeping(id, copies: [])
            }
        }
    }

    private func takeErasure(of address: String, in id: QueueID, _ old: Envelope, waited: [Bool]) {
        guard let place = self.places[id] else { return }
        let now = self.queue.unfinished(id)
        // The entry's time may have ended a lease, and with it a drop that had to wait.
        let mayEnd =
            self.mail[place].isMeddledWith || self.cancelled.contains(id)
            || self.mail[place].isAbsorbed
            || self.effects.contains {
                if case .recipientsFailed(id, _) = $0 { true } else { false }
            }
        if mayEnd, self.queue.records.isKept(id) { return self.settle(id) }
        if old.sender == address {
            self.mail[place].isErased = true
            // From level 6 on, an erased sender gets no reports. The level may rise at any time.
            self.mail[place].hasNullSender = true
        }
        for (index, recipient) in old.recipients.enumerated()
        where !self.mail[place].recipients[index].isErased {
            let waits = now?.waits[index] == true
            guard recipient.address == address else {
                let isSame = now.map { $0.message.envelope.recipients[index] == recipient } ?? true
                self.check(
                    19, isSame && (waits == waited[index] || mayEnd),
                    "erasing \(address) changes \(recipient.address) in \(id.text)")
                continue
            }
            self.mail[place].isErased = true
            self.mail[place].recipients[index].isErased = true
            self.count(waits ? .erasedInFlight : .erased)
        }
        self.settle(id)
    }

    /// An operator's later verb may replace a drop that waits, until the step is repeated.
    private func checkErased(inLease id: DeliveryID) {
        guard let record = self.places[id.message].map({ self.mail[$0] }) else { return }
        for entry in self.queue.work(id)?.recipients ?? []
        where record.recipients[Int(entry.index)].isErased {
            self.check(
                19, record.isMeddledWith && entry.recipient.address != Person.placeholder,
                "\(id.message.text) is leased for the erased \(entry.recipient.address)")
        }
    }

    private func checkErased(inReport id: ReportID) {
        guard let place = self.places[id.message], let work = self.queue.reportWork(id) else {
            return
        }
        let isNew = self.erasures.begunReports.insert(id).inserted
        let erased = self.mail[place].recipients.filter(\.isErased).map(\.address)
        let known = self.queue.core.envelope(id.message)?.recipients.map(\.address) ?? []
        for address in work.content.lines.map(\.recipient.address)
        where erased.contains(address) || address == Person.placeholder {
            self.check(
                19, !isNew && erased.contains(address) && known.contains(address),
                "\(id.message.text) has a report on the erased \(address)")
        }
    }

    /// At the end: each of them has the message, or is named in a report.
    func checkOtherRecipients() {
        for record in self.promised.compactMap({ self.places[$0] }).map({ self.mail[$0] })
        where record.isErased && !record.hasNullSender && !record.mayBeDropped {
            for other in record.recipients where !other.isErased && other.absorber == nil {
                self.check(
                    19, other.arrivals > 0 || other.isReported,
                    "\(record.queueID.text) is lost for \(other.address)")
            }
        }
    }

    // MARK: Kept content.

    private func checkKeeping(_ id: QueueID, copies: ErasureTruth.Copies) {
        guard let record = self.places[id].map({ self.mail[$0] }) else { return }
        let isWanted = record.keepsContent && !record.isErased
        guard self.queue.records.isKept(id) else {
            let isTakenBack =
                self.cancelled.contains(id) || record.mayBeDropped || record.isAbsorbed
            return self.check(3, !isWanted || isTakenBack, "\(id.text) is not kept")
        }
        self.check(19, isWanted, "\(id.text) is kept")
        self.erasures.kept.append((id, copies))
        self.count(.kept)
    }

    func checkKeptBodies() {
        self.erasures.kept = self.erasures.kept.filter { self.queue.records.isKept($0.id) }
        for (id, copies) in self.erasures.kept {
            for copy in copies {
                guard let node = self.node(of: copy.disk) else { continue }
                self.check(
                    3, node.hasBody(copy.id) || node.damaged.contains(copy.id),
                    "\(node.name) lacks the kept \(id.text)")
            }
        }
    }
}
