// TruthQueue.swift - every committed command once: what it may change, and what it must not.
//
// See       invariants 4 (once), 5 (one end, one debt, one report), 6 (boots, leases).

import MailQueue
import Primitives
import QueueModel
import Raft
import Replication
import SMTP
import Spool

extension Truth {
    /// Applies the next entry of the one log.
    func apply(_ entry: Entry) -> CommandResult? {
        guard entry.kind == .normal, !entry.data.isEmpty else {
            self.queue.pass(entry.index)
            return nil
        }
        let logged: LogEntry
        do {
            logged = try LogEntry(index: entry.index, term: entry.term, bytes: entry.data)
        } catch {
            self.fail(7, "what is committed cannot be read: \(error)")
            return nil
        }
        let command = logged.command
        if let term = command.leaderTerm, term != entry.term {
            self.queue.pass(entry.index)
            return .refused(.unknown)
        }
        let touched = self.touched(by: command.action)
        self.effects.removeAll(keepingCapacity: true)
        let wasKnown = command.queueID.flatMap { self.firstResults[$0] }
        let wasOpen = command.origin.map { self.queue.roster.isOpen($0.session) } ?? true
        let before = self.queue.core.counts.messages
        let foreign = self.foreignLease(command)
        let former = self.stateBefore(command.action, touching: touched)
        self.waivesDelayNotice = self.isWaiverOfDelayNotice(command.action)
        let takeovers = self.queue.uncountedTakeovers(before: command.action.kind)
        let result = self.queue.apply(
            command, index: entry.index, stamp: logged.stamp, wall: logged.wall,
            effects: &self.effects)
        self.world.note("\(entry.index): \(self.text(command)) -> \(result)")
        self.ambush?.committed(command)
        if let (delivery, holder) = foreign {
            self.check(
                6, self.queue.holder(of: delivery) == holder,
                "\(self.text(command)) ends the lease of session \(holder.raw)")
        }
        if let wasKnown { self.checkRepeat(command, wasKnown, result, wasOpen, before) }
        if wasKnown == nil {
            if let queueID = command.queueID { self.firstResults[queueID] = result }
            self.take(command, result, entry.index)
            self.checkClosing(command, result)
            self.checkTables(command.action, result)
            self.checkAccounts(command, result)
        }
        if case .grant(let grant) = command.action {
            for part in grant.parts { self.followSplits(of: part.delivery.message) }
        }
        do {
            try self.takeAbsorptions()
        } catch {
            self.fail(7, "the events of \(entry.index) cannot be read: \(error)")
        }
        self.takeEffects(releasing: takeovers)
        if case .outcome(let outcome) = command.action { self.countUnanswered(outcome) }
        if let former { self.checkErasures(after: former, wasKnown == nil ? result : nil) }
        for queueID in touched { self.settle(queueID, command, result) }
        if case .admin(let admin) = command.action { self.meddle(admin) }
        for queueID in self.alsoTouched() where !touched.contains(queueID) { self.settle(queueID) }
        if self.effects.contains(where: { if case .messageFinished = $0 { true } else { false } }) {
            self.live.removeAll { self.mail[$0].isFinished }
        }
        return result
    }

    private func text(_ command: Command) -> String {
        let origin = command.queueID.map { $0.text + " " } ?? ""
        switch command.action {
        case .enqueue(let message):
            return origin + "enqueue on "
                + message.receipt.holders.map(\.node).joined(separator: ",")
        case .outcome(let outcome):
            let lines = outcome.lines.map { "\($0.recipient) \($0.verdict.kind)" }
            return origin + "outcome \(outcome.delivery.message.text).\(outcome.delivery.index) "
                + "attempt \(outcome.attempt) " + lines.joined(separator: ", ")
        case .grant(let grant):
            return "grant to \(grant.session.raw): "
                + grant.deliveries.map { "\($0.message.text).\($0.index)" }.joined(separator: " ")
                + " reports \(grant.reports.count)"
        case .giveBack(let deliveries, _, _):
            return origin + "release "
                + deliveries.map { "\($0.message.text).\($0.index)" }.joined(separator: " ")
        case .report(let of, _): return origin + "report of \(of.message.text).\(of.number)"
        case .openSession(let open): return "open \(open.node) boot \(open.boot)"
        case .expireSession(let session, let time): return "expire \(session.raw), keeping \(time)"
        case .cancel(let queueID): return origin + "cancel \(queueID.text)"
        case .replies(let report):
            return origin + "answered \(report.answered.map(\.text)), "
                + "unanswered \(report.unanswered.map(\.text))"
        case .copies(let queueID, let notice): return origin + "copies \(queueID.text) \(notice)"
        case .admin(let admin): return origin + "admin \(admin.verb)"
        case .keepTime(_, let deliveries): return "keep the time of \(deliveries.count)"
        case .withdraw(let queueID, _): return origin + "withdraw \(queueID.text)"
        case .closeSession, .suspend, .clearSuspension, .waiveReport, .expire, .bodyLost, .tick,
            .suppress, .change, .settings, .drain, .replicaAdded, .replicasLost, .removeNode,
            .admit,
            .setDesired,
            .raise, .announceKeys, .storePolicy, .moveWebhook, .assignProvider, .setThrottle,
            .announceSources, .lateEvent, .decideSpam, .refusals, .reroute, .reach, .erase,
            .setRule,
            .cancelRule:
            return origin + String("\(command.action)".prefix(60))
        }
    }

    /// The messages that a command speaks of, each once.
    private func touched(by action: Command.Action) -> [QueueID] {
        let all: [QueueID] =
            switch action {
            case .outcome(let outcome): [outcome.delivery.message]
            case .cancel(let queueID), .bodyLost(let queueID), .withdraw(let queueID, _): [queueID]
            case .copies(let queueID, _): [queueID]
            case .admin(let admin): admin.deliveries.map(\.message)
            case .expire(let deliveries), .keepTime(_, let deliveries): deliveries.map(\.message)
            case .report(let of, _), .waiveReport(let of): [of.message]
            case .giveBack(let deliveries, let reports, _):
                deliveries.map(\.message) + reports.map(\.message)
            case .openSession, .closeSession, .expireSession, .enqueue, .grant, .suspend,
                .clearSuspension, .tick, .suppress, .change, .settings, .drain, .replicaAdded,
                .replicasLost,
                .removeNode, .admit, .setDesired, .raise, .announceKeys, .storePolicy, .moveWebhook,
                .assignProvider,
                .setThrottle, .announceSources, .lateEvent, .decideSpam, .refusals, .reroute,
                .reach, .erase, .replies,
                .setRule,
                .cancelRule:
                []
            }
        var once: [QueueID] = []
        for queueID in all where once.last != queueID && !once.contains(queueID) {
            once.append(queueID)
        }
        return once
    }

    /// What is in flight may end in the operator's way from now on.
    private func meddle(_ admin: QueueAction) {
        for id in admin.deliveries {
            guard let place = self.places[id.message] else { continue }
            self.mail[place].isMeddledWith = true
            if admin.verb == .drop { self.mail[place].mayBeDropped = true }
        }
    }

    /// Messages that time has touched: leases that came back, and what ended with that.
    private func alsoTouched() -> [QueueID] {
        self.effects.compactMap { effect in
            switch effect {
            case .recipientsFailed(let queueID, _), .messageFinished(let queueID): queueID
            case .reportLeased(let id, _): id.message
            case .sessionOpened, .sessionClosed, .leased, .leaseEnded, .possibleDuplicates,
                .recalled, .deferredActionApplied, .ended:
                nil
            }
        }
    }

    /// Takes what time has brought as it is.
    func settle(_ queueID: QueueID) {
        guard let place = self.places[queueID] else { return }
        let view = MailListing.view(queueID, in: self.queue)
        var pending = Set<String>()
        for delivery in view?.deliveries ?? [] { pending.formUnion(delivery.recipients) }
        for i in self.mail[place].recipients.indices
        where !pending.contains(self.mail[place].recipients[i].address) {
            self.mail[place].recipients[i].isEnded = true
        }
        self.mail[place].reportsOwed = view?.reportsOwed ?? 0
    }

    /// Invariant 4: sent again, it has its first answer or none, and no effect.
    private func checkRepeat(
        _ command: Command, _ first: CommandResult, _ result: CommandResult, _ wasOpen: Bool,
        _ before: Int
    ) {
        if wasOpen {
            // A cancelled queueID has another answer from then on.
            self.check(
                4,
                result == first || result == .refused(.acknowledged)
                    || result == .refused(.cancelled),
                "\(command.queueID?.text ?? ""): \(first), then \(result)")
        }
        let grows = self.queue.core.counts.messages > before
        self.check(4, !grows, "\(command.queueID?.text ?? "") has a second effect")
    }

    // MARK: What comes.

    private func take(_ command: Command, _ result: CommandResult, _ index: UInt64) {
        switch command.action {
        case .openSession(let open):
            guard result == .sessionOpened(SessionID(raw: index)) else { return }
            let last = self.boots[open.incarnation] ?? 0
            self.check(
                6, open.boot > last, "\(open.node) opens with boot \(open.boot) after \(last)")
            self.boots[open.incarnation] = open.boot
        case .expireSession where result == .done:
            self.count(.expiries)
            for node in self.nodes { self.checkLease(of: node) }
        case .enqueue(let message):
            guard case .enqueued = result, let queueID = command.queueID else { return }
            self.arrive(queueID, message, isReport: false, isDoubleBounce: false)
        case .report(let of, let message):
            guard case .enqueued = result, let queueID = command.queueID else { return }
            if self.places[queueID] != nil { return }
            self.check(
                5, self.cleared.insert(of).inserted,
                "\(of.message.text).\(of.number) is reported twice")
            let isDouble = self.places[of.message].map { self.mail[$0].isReport } ?? false
            self.arrive(queueID, message, isReport: true, isDoubleBounce: isDouble)
        case .cancel(let queueID):
            // A message that has absorbed its retry can no longer be cancelled.
            if result != .done { self.cancelled.insert(queueID) }
            self.givenUp.removeAll { $0.queueID == queueID }
            guard let place = self.places[queueID] else { return }
            if case .late(let count) = result {
                self.mail[place].late += Int(count)
                if !self.queue.roster.isOpen(queueID.session) { self.count(.lateOfClosed) }
            }
        case .replicaAdded(let message, _) where result == .done:
            self.checkCopies(message, "at a copy made again")
        case .copies(let message, _):
            self.count(.copyNotices)
            guard result == .cancelled else { break }
            self.cancelled.insert(message)
            self.count(.disproved)
        case .bodyLost(let message):
            // The world never destroys all copies, but an overlapped message may have had none.
            self.check(
                2, result != .done || self.unanswered.contains(message),
                "\(message.text) is given up")
        case .replies(let report): if result == .done { self.take(report) }
        case .keepTime, .withdraw: self.takeTimes(command.action, result)
        case .admit where result == .done: self.count(.admissions)
        case .removeNode where result == .done: self.count(.removals)
        case .admin, .closeSession, .expireSession, .outcome, .giveBack, .grant, .suspend,
            .clearSuspension, .waiveReport, .expire, .tick, .suppress, .change, .settings, .drain,
            .replicaAdded, .replicasLost, .removeNode, .admit, .setDesired, .raise, .announceKeys,
            .storePolicy, .moveWebhook, .assignProvider, .setThrottle, .announceSources, .lateEvent,
            .decideSpam,
            .refusals,
            .reroute, .reach, .erase,
            .setRule,
            .cancelRule:
            return
        }
    }

    private func arrive(
        _ queueID: QueueID, _ message: Enqueue, isReport: Bool, isDoubleBounce: Bool
    ) {
        // Sent again: known already.
        if self.places[queueID] != nil { return }
        self.check(
            6, !self.cancelled.contains(queueID), "\(queueID.text) is enqueued after its Cancel")
        var known: [String] = []
        var recipients: [MailRecord.Recipient] = []
        for (place, recipient) in message.envelope.recipients.enumerated() {
            let destination = message.destinations[place]
            let delivery = known.firstIndex(of: destination) ?? known.count
            if delivery == known.count { known.append(destination) }
            recipients.append(
                MailRecord.Recipient(
                    address: recipient.address, delivery: UInt16(delivery),
                    notifies: recipient.notify.contains(.failure)))
        }
        if self.lostCancels.contains(queueID) { self.excused.insert(message.receipt.digest.a) }
        self.places[queueID] = self.mail.count
        self.live.append(self.mail.count)
        self.mail.append(
            MailRecord(
                queueID: queueID, content: message.receipt.digest.a, recipients: recipients,
                hasNullSender: message.envelope.sender.isEmpty, isReport: isReport,
                isDoubleBounce: isDoubleBounce, times: MailTimes(message),
                keepsContent: message.envelope.facts.has(.keepsContent),
                hasFingerprint: message.fingerprint != nil))
        let holders = message.receipt.holders
        self.check(
            2, holders.count >= self.scenario.copies && Set(holders).count == holders.count,
            "\(queueID.text) is taken with \(holders.count) copies")
        guard !message.isUnconfirmed else {
            self.unanswered.insert(queueID)
            self.count(.overlapped)
            return
        }
        self.checkCopies(queueID, "at its Enqueue")
        self.checkSpan(of: queueID)
    }

    private func takeEffects(releasing takeovers: [DeliveryID]) {
        var isRepeat = false
        for effect in self.effects {
            switch effect {
            case .possibleDuplicates(.takeover, _): isRepeat = true
            case .leased(let id, _):
                self.checkTime(ofLease: id)
                if let place = self.places[id.message] { self.mail[place].wasLeased = true }
                if isRepeat { self.countRepeat(id) }
                isRepeat = false
            case .messageFinished(let queueID):
                if let place = self.places[queueID] { self.mail[place].isFinished = true }
            case .sessionOpened, .sessionClosed, .reportLeased, .leaseEnded,
                .possibleDuplicates, .recipientsFailed, .recalled, .deferredActionApplied, .ended:
                continue
            }
        }
        for id in takeovers where isRepeat && !self.queue.holdsBack(id.message) {
            self.countRepeat(id)
        }
    }

    private func countUnanswered(_ outcome: Outcome) {
        let isCounted = self.effects.contains(.possibleDuplicates(.finalDot, count: 1))
        guard isCounted, let place = self.places[outcome.delivery.message] else { return }
        for line in outcome.lines where line.verdict.facts.has(.unanswered) {
            self.mail[place].recipients[Int(line.recipient)].repeats += 1
        }
    }

    private func countRepeat(_ id: DeliveryID) {
        guard let place = self.places[id.message] else { return }
        for i in self.mail[place].recipients.indices
        where self.mail[place].recipients[i].delivery == id.index {
            self.mail[place].recipients[i].repeats += 1
        }
    }

    // MARK: What ends.

    /// Compares what is known of a message with what the state says after a command.
    private func settle(_ queueID: QueueID, _ command: Command, _ result: CommandResult) {
        guard let place = self.places[queueID] else { return }
        let view = MailListing.view(queueID, in: self.queue)
        var pending = Set<String>()
        for delivery in view?.deliveries ?? [] { pending.formUnion(delivery.recipients) }
        var failed = false
        for i in self.mail[place].recipients.indices {
            let recipient = self.mail[place].recipients[i]
            let isPending = pending.contains(recipient.address)
            if recipient.isEnded {
                self.check(
                    5, !isPending, "\(queueID.text) \(recipient.address) ends and is pending again")
            } else if !isPending {
                self.mail[place].recipients[i].isEnded = true
                self.count(.recipientsEnded)
                if self.fails(i, of: place, by: command) { failed = true }
            }
        }
        self.followSplits(of: queueID)
        let owed = view?.reportsOwed ?? 0
        self.check(
            5, !failed || owed > 0 || self.mail[place].isMeddledWith,
            "\(queueID.text) owes nothing for what has failed")
        self.checkDebt(place, command, result, owed - self.mail[place].reportsOwed, failed)
        self.mail[place].reportsOwed = owed
    }

    /// An operator's verb or a rate may have given some recipients a delivery of their own.
    private func followSplits(of queueID: QueueID) {
        guard let place = self.places[queueID] else { return }
        for delivery in MailListing.view(queueID, in: self.queue)?.deliveries ?? [] {
            for recipient in delivery.indexes {
                self.mail[place].recipients[Int(recipient)].delivery = delivery.id.index
            }
        }
    }

    /// Whether the recipient ends by a failure of which somebody is to be told.
    private func fails(_ recipient: Int, of place: Int, by command: Command) -> Bool {
        let record = self.mail[place]
        switch command.action {
        case .outcome(let outcome):
            let line = outcome.lines.first { $0.recipient == UInt16(recipient) }
            if line?.verdict.kind == .delivered {
                self.check(
                    1, record.recipients[recipient].arrivals > 0,
                    "\(record.queueID.text) is called delivered and came nowhere")
                self.mail[place].recipients[recipient].isDelivered = true
                return false
            }
        case .cancel, .withdraw, .copies: return false
        case .admin(let admin) where admin.verb == .drop: return false
        case _: break
        }
        if record.isDoubleBounce || record.recipients[recipient].isErased { return false }
        if record.isReport { return true }
        return !record.hasNullSender && record.recipients[recipient].notifies
    }

    /// Invariant 5: a debt by the command that ends recipients, shared with those that ended a
    /// moment before; one message clears it.
    private func checkDebt(
        _ place: Int, _ command: Command, _ result: CommandResult, _ change: Int, _ failed: Bool
    ) {
        let record = self.mail[place]
        let queueID = record.queueID.text
        // When nothing waits any more, notices of delay that nobody has yet are forgotten.
        let hasEnded = record.recipients.allSatisfy(\.isEnded)
        let least = hasEnded ? -record.reportsOwed : 0
        switch command.action {
        case .report:
            var isFirst = false
            if case .enqueued = result { isFirst = self.firstTime(command) }
            self.check(
                5, isFirst ? (min(least, -1)...(-1)).contains(change) : change == 0,
                "\(queueID) owes \(change) by a report that is \(result)")
        case .waiveReport:
            let isFirst = result == .done && self.firstTime(command)
            self.check(
                5, isFirst ? (min(least, -1)...(-1)).contains(change) : change == 0,
                "\(queueID) owes \(change) by a waiver")
            let mayWaive = record.hasNullSender || self.waivesDelayNotice
            self.check(5, !isFirst || mayWaive, "\(queueID) has a sender who is to be told")
        // Failures, and notices of delay.
        case .outcome, .giveBack, .expire:
            guard !record.isMeddledWith else { return }
            let notices = self.scenario.delayNotice > .zero ? record.recipients.count : 0
            let most = (failed ? 1 : 0) + notices
            self.check(
                5, (least...most).contains(change),
                "\(queueID) owes \(change) by \(command.action), expected \(most)")
        case .bodyLost, .admin, .cancel, .keepTime, .withdraw, .copies:
            guard !record.isMeddledWith else { return }
            self.check(
                5, (least...(failed ? 1 : 0)).contains(change),
                "\(queueID) owes \(change) by \(command.action)")
        case .openSession, .closeSession, .expireSession, .enqueue, .grant, .suspend,
            .clearSuspension, .tick, .suppress, .change, .settings, .drain, .replicaAdded,
            .replicasLost,
            .removeNode, .admit, .setDesired, .raise, .announceKeys, .storePolicy, .moveWebhook,
            .assignProvider,
            .setThrottle, .announceSources, .lateEvent, .decideSpam, .refusals, .reroute, .reach,
            .erase, .replies,
            .setRule,
            .cancelRule:
            return
        }
    }

    /// Nodes waive the delay notices of an owner whose new mail they refuse, but no bounce message.
    private func isWaiverOfDelayNotice(_ action: Command.Action) -> Bool {
        guard case .waiveReport(let report) = action else { return false }
        return self.queue.level >= FeatureLevel.owners
            && self.queue.delayedMessage(of: report) != nil
    }

    private func firstTime(_ command: Command) -> Bool {
        guard let queueID = command.queueID else { return true }
        return self.handled.insert(queueID).inserted
    }
}
