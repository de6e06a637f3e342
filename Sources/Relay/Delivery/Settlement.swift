// Settlement.swift - turns a batch's result into outcomes, leases given back and log lines.
//
// Takes     transaction results, and batches for which a destination has no usable host.
// Gives     one DeliveryOutcome per transaction, and one log line per recipient result. The last
//           batch of a lease ends the lease.
// Given back, to be leased again:
//           mail that an operator recalls; mail without a
//           connection for one node session timeout; mail rerouted by a reload; all mail of an
//           unreachable destination; mail that a second node should try;
//           mail whose node session has ended, whose body is lost or whose
//           connection was cut before the final dot; all mail at shutdown.
//           A lease that spans several next hosts is given back after its last outcome.
// Standard  RFC 5321 §4.5.4.1; RFC 3464 §2.3.5 (the host that decided).

import Charges
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

extension DeliveryLoop {
    /// Connection details for verdicts and the log.
    struct Circumstances {
        var contact: HostContact
        var tls: String?
        var facts: Facts<AttemptFact>
        var seconds: Double
    }

    /// Settles a transaction. Requeues recipients that another host or transaction may still
    /// deliver.
    ///
    /// - Returns: whether a refusal has a cause that does not lie with the host.
    @discardableResult
    func settle(_ batch: RecipientBatch, _ result: ClientResult, on connection: ClientConnection)
        -> Bool
    {
        let contact = connection.contact
        let destination = contact.destination
        guard case .mail(let lease) = batch.work else {
            self.answer(batch, result, on: connection)
            return false
        }
        let circumstances = Circumstances(
            contact: contact, tls: connection.record.tlsVersion,
            facts: connection.record.facts(connection.session),
            seconds: Double((self.now - contact.begunAt).nanoseconds) / 1e9)
        connection.record.transcribe(result, of: batch, lease, connection.session)
        var batch = batch
        if connection.isChunked, connection.session.refusals[0] == .finalDot {
            batch.bodiesSent += 1
        }
        if destination.host.hop?.fallback != nil {
            batch.noteAnswers(result, at: connection.session.refusals[0])
        }
        if self.resendsReport(batch, after: result[0], on: connection) { return true }
        var classifier = RefusalClassifier(connection, batch)
        self.noteAnswer(result[0], of: destination) { classifier.masked($0, of: 0) }
        connection.blame.reportSuccess(result, of: lease)
        var steps = self.nextSteps(batch, of: lease, result, &classifier, on: connection)
        // The lease's other transactions must wait for the pause that the probe has prolonged.
        if classifier.movesThrottledMail != nil { lease.probedCharge = nil }
        if result.isTaken {
            if !contact.isForeign {
                contact.countResult(of: lease, isRefused: false)
                contact.sendingIP.accepted(lease, begunAt: contact.beginning, self.now)
            }
            if let reply = batch.doubtedRefusal {
                connection.reactions.shortenConnections(after: reply)
            }
            self.noteAccepted(batch, result, on: contact)
            self.learnRecipients(of: batch, result, at: destination)
            steps.carry(contact.tellJudge(accepted: lease))
        } else if destination.host.hop?.fallback != nil,
            steps.verdicts.count == batch.positions.count,
            self.fallBack(batch, after: steps.verdicts.map(\.verdict), from: destination)
        {
            return classifier.excusesHost
        }
        self.requeue(batch, steps, after: contact)
        if steps.verdicts.contains(where: { $0.verdict.kind == .deferred }) {
            destination.filing.fileDeferred(batch)
        }
        if result.isTaken {
            self.conclude(lease, steps.verdicts, circumstances)
        } else {
            self.checkKeyRecord(of: lease, steps.verdicts, on: contact) {
                self.conclude(lease, $0, circumstances)
            }
        }
        return classifier.excusesHost
    }

    /// Returns the recipients without a verdict to their destination.
    private func requeue(_ batch: RecipientBatch, _ steps: Steps, after contact: HostContact) {
        let destination = contact.destination
        if let moving = steps.moving {
            var rest = batch.rest(moving.positions)
            rest.bodiesSent = batch.bodiesSent
            destination.move(rest, from: contact.host, moving.verdict)
        }
        // `putBack` inserts at the front, so iterate in reverse.
        for position in steps.ownTransaction.reversed() {
            destination.putBack(batch.rest([position]))
        }
        if !steps.nextTransaction.isEmpty { destination.putBack(batch.rest(steps.nextTransaction)) }
        if !steps.newConnection.isEmpty {
            var rest = batch.rest(steps.newConnection)
            rest.restarts = batch.restarts + 1
            rest.doubtedRefusal = steps.doubtedRefusal
            rest.lastVerdict = steps.binding ?? rest.lastVerdict
            destination.putBack(rest)
        }
    }

    /// The recipients of a transaction, by their `NextStep`.
    private struct Steps {
        var verdicts: [(index: UInt16, verdict: Verdict)] = []
        var moving: (positions: [Int], verdict: Verdict)?
        var nextTransaction: [Int] = []
        var newConnection: [Int] = []
        /// See `NextStep.newConnection`.
        var binding: Verdict?
        var doubtedRefusal: Reply?
        var ownTransaction: [Int] = []

        /// Adds the rulings to the verdict of the first recipient that the host has accepted.
        mutating func carry(_ rulings: [SpamRuling]) {
            guard !rulings.isEmpty,
                let index = self.verdicts.firstIndex(where: {
                    $0.verdict.kind != .failed && $0.verdict.kind != .deferred
                })
            else { return }
            self.verdicts[index].verdict.carry(rulings)
        }
    }

    private func nextSteps(
        _ batch: RecipientBatch, of lease: Lease, _ result: ClientResult,
        _ classifier: inout RefusalClassifier,
        on connection: ClientConnection
    ) -> Steps {
        let stepRules = NextStepRules(
            host: connection.host.name,
            canMove: batch.bodiesSent < Destination.Limit.wholeMessages
                && connection.destination.hosts.hasAlternative(
                    to: connection.host, for: batch, self.now),
            canRestart: batch.restarts < Destination.Limit.restarts, earlier: batch.lastVerdict)
        var steps = Steps()
        steps.verdicts.reserveCapacity(batch.positions.count)
        for i in 0..<batch.positions.count {
            let position = batch.positions[i]
            let judgement = classifier.judge(result[i], of: i)
            switch stepRules.nextStep(
                result[i], judgement, movesThrottledMail: classifier.movesThrottledMail == true,
                awaitsBetterHost: batch.bodiesSent < Destination.Limit.wholeMessages
                    && connection.destination.standsIn(
                        connection.host, forAnyCause: judgement?.replyClass == .relayDenied),
                from: connection.contact.origin)
            {
            case .settle(var said):
                if let refusal = classifier.smartHostRefusal(in: result, of: i, judgement) {
                    said = self.reviewed(said, refusal, of: batch, at: position, on: connection)
                }
                said = connection.blame.directed(said, after: result[i], of: batch)
                said = connection.contact.judged(said, judgement, of: lease, at: position)
                if said.kind == .deferred, said.reply.isAboutSystem,
                    !connection.session.options.isRouted, said.remoteHost == connection.host.name
                {
                    said.facts[text: .byMX] = ""
                }
                if said.kind == .delivered, lease.reportsSuccess(at: position) {
                    said.kind = .relayed
                }
                let verdict = self.spared(said, lease, position, isRefusal: true)
                steps.verdicts.append((lease.delivery.recipients[position].index, verdict))
            case .move(let verdict):
                if steps.moving == nil {
                    steps.moving = ([], connection.contact.bound(verdict, of: lease))
                }
                steps.moving?.positions.append(position)
            case .nextTransaction: steps.nextTransaction.append(position)
            case .newConnection(let binding):
                steps.newConnection.append(position)
                steps.binding = binding ?? steps.binding
                if judgement == .unconfirmed { steps.doubtedRefusal = result[i].refusal }
            case .ownTransaction: steps.ownTransaction.append(position)
            }
        }
        return steps
    }

    /// Finishes one batch of the lease: counts, logs and submits its verdicts.
    private func conclude(
        _ lease: Lease, _ verdicts: [(index: UInt16, verdict: Verdict)],
        _ circumstances: Circumstances?
    ) {
        lease.batches -= 1
        let isLast = lease.batches == 0
        if isLast { lease.body = nil }
        for (_, verdict) in verdicts where !verdict.facts.has(.discarded) && !verdict.isUntried {
            self.meters.count(verdict.kind)
        }
        if lease.signatures != nil, verdicts.contains(where: { $0.verdict.kind == .deferred }) {
            self.signer?.keepForRetry(lease.delivery.id.message)
        }
        self.tell(lease, verdicts, circumstances)
        // Race: 1 a transaction begins; 2 the lease's other batches are given back; 3 the
        // transaction ends. An outcome that ended the lease would cost those batches an attempt.
        // A deferral counts in any case, and only its outcome can ask for a time to wait.
        let returnsRest =
            lease.hasReturnedBatch && !verdicts.isEmpty
            && verdicts.allSatisfy { $0.verdict.kind != .deferred }
        // Other destinations may still submit outcomes for a shared lease.
        let endsLease = isLast && !lease.isShared && !returnsRest
        if endsLease || !verdicts.isEmpty {
            var outcome = DeliveryOutcome(
                delivery: lease.delivery.id, session: lease.delivery.session,
                attempt: lease.delivery.attempt, verdicts: verdicts, endsLease: endsLease)
            if let circumstances {
                outcome.facts = circumstances.facts
                outcome.facts[number: .milliseconds] = UInt64(circumstances.seconds * 1000)
                outcome.facts[text: .dkim] = lease.dkim
                if !lease.providers.isEmpty {
                    for place in verdicts.indices {
                        let provider = lease.providers[verdicts[place].index]
                        outcome.verdicts[place].verdict.facts[text: .provider] = provider
                    }
                }
            } else if let facts = lease.failedConnection {
                outcome.facts = facts
            }
            self.leaseSource.settle(outcome)
        }
        guard isLast, !endsLease else { return }
        if lease.isShared { self.leave(lease) } else { self.leaseSource.giveBack([lease.delivery]) }
    }

    /// One verdict for all recipients of a batch; nothing was sent for it.
    func conclude(_ batch: RecipientBatch, _ verdict: Verdict) {
        guard case .mail(let lease) = batch.work else {
            if case .probe(let probe) = batch.work { probe.answer(.unreachable(verdict.reply)) }
            return
        }
        self.conclude(lease, Self.verdicts(verdict, batch, lease), nil)
    }

    private func answer(
        _ batch: RecipientBatch, _ result: ClientResult, on connection: ClientConnection
    ) {
        let (destination, host) = (connection.destination, connection.host)
        guard case .probe(let probe) = batch.work else { return }
        let stepRules = NextStepRules(
            host: host.name,
            canMove: destination.hosts.hasAlternative(to: host, for: batch, self.now),
            canRestart: batch.restarts < Destination.Limit.restarts, earlier: nil)
        var ending = result[0]
        if case .failed(let reply, by: .host) = ending, connection.contact.mayBeSessionLimit(reply)
        {
            connection.contact.isStopping = true
            ending = .newConnection(reply)
        }
        switch stepRules.nextStep(ending) {
        case .settle(let verdict):
            switch verdict.kind {
            case .delivered, .relayed, .stored: probe.answer(.valid)
            case .failed where verdict.remoteHost != nil:
                let text = SenderText(sender: "", recipients: [Recipient(address: probe.address)])
                let reply = MaskedReply(verdict.reply, hiding: text)
                let judgement = self.routing.providers.judge(
                    reply, at: .recipient, provider: destination.provider.name, role: .routed)
                // An unclear refusal may concern this node. A trial shows every refusal.
                let isClear =
                    RefusalCause(of: reply, judgement, at: .recipient, role: .routed) == .plain
                    || connection.contact.hostRole == .exchanger || self.trial != nil
                probe.answer(isClear ? .invalid(verdict.reply.passedOn) : .unknown)
            case .failed, .deferred:
                let isOnlyHost =
                    destination.hosts.all.count == 1
                    && self.routing.table.deliversOnlyToCheckedHost(
                        Recipient(address: probe.address))
                probe.answer(Self.answer(withoutVerdict: result[0], isOnlyHost: isOnlyHost))
            }
        case .move(let verdict):
            // The status may show this verdict, so it must not repeat the address.
            let reply = Reply(verdict.reply.code, verdict.reply.enhanced, "no host gave an answer")
            destination.move(batch, from: host, Verdict(verdict.kind, reply))
        case .newConnection:
            var batch = batch
            batch.restarts += 1
            destination.putBack(batch)
        case .nextTransaction, .ownTransaction: probe.answer(.unknown)
        }
    }

    private static func answer(withoutVerdict ending: RecipientEnding, isOnlyHost: Bool)
        -> ProbeAnswer
    {
        if case .unfit = ending {
            guard isOnlyHost else { return .declined }
            let text = "The mailbox server takes no addresses outside ASCII"
            return .invalid(Reply(553, EnhancedCode(5, 6, 7), text))
        }
        guard let refusal = ending.refusal else { return .unknown }
        if refusal.enhanced == EnhancedCode(4, 2, 2) { return .full }
        return refusal.isPermanent ? .declined : .deferred
    }

    /// Fails these batches permanently because they have no host.
    func fail(_ batches: [RecipientBatch], _ reply: Reply) {
        let failed = Verdict(.failed, reply)
        for batch in batches {
            guard let lease = batch.lease else {
                self.conclude(batch, failed)
                continue
            }
            let verdicts = (0..<batch.positions.count).map { i in
                let position = batch.positions[i]
                return (
                    index: lease.delivery.recipients[position].index,
                    verdict: self.spared(failed, lease, position, isRefusal: false)
                )
            }
            self.conclude(lease, verdicts, nil)
        }
    }

    /// Settles a batch after all usable hosts have been tried.
    func putOff(_ batch: RecipientBatch) {
        let unreached = Reply(451, EnhancedCode(4, 4, 1), "no host could be reached")
        self.conclude(batch, batch.lastVerdict ?? Verdict(.deferred, unreached))
    }

    /// The body cannot be read: not the host's fault and not the sender's.
    func bodyMissing(_ batch: RecipientBatch, _ error: BodyReadError) {
        switch error {
        case .unavailable:
            let reply = Reply(451, EnhancedCode(4, 3, 0), "the message cannot be read now")
            self.conclude(batch, Verdict(.deferred, reply))
        case .lost, .gone: self.giveBack(batch)
        }
    }

    /// - Returns: whether the sender's time limit has passed, and the batch is settled.
    func concludeIfLate(_ batch: RecipientBatch) -> Bool {
        guard batch.lease?.delivery.isPastLimit(at: SystemClock.wallTime()) == true else {
            return false
        }
        self.conclude(batch, LeasedDelivery.pastLimit)
        return true
    }

    /// Defers a batch that may have been delivered, and so counts a possible duplicate.
    func abandon(_ batch: RecipientBatch) {
        var verdict = Verdict(.deferred, Reply(451, EnhancedCode(4, 4, 2), Self.noLongerWaits))
        verdict.facts[number: .unanswered] = 1
        self.conclude(batch, verdict)
    }

    /// Mail that must be signed waits for its key.
    func keyMissing(_ batch: RecipientBatch, _ why: String) {
        let reply = Reply(451, EnhancedCode(4, 3, 0), why)
        self.conclude(batch, Verdict(.deferred, reply))
    }

    /// Gives back unattempted mail. Leases for which the same connection has failed, or none,
    /// share one command.
    func giveBack(_ batches: [RecipientBatch]) {
        var groups: [(facts: Facts<AttemptFact>, deliveries: [LeasedDelivery])] = []
        for batch in batches {
            guard let lease = batch.lease, self.finishBatch(of: lease) else { continue }
            let facts = lease.failedConnection ?? Facts()
            let place = groups.firstIndex { $0.facts == facts } ?? groups.count
            if place == groups.count { groups.append((facts, [])) }
            groups[place].deliveries.append(lease.delivery)
        }
        for group in groups { self.leaseSource.giveBack(group.deliveries, after: group.facts) }
    }

    /// Gives up an unattempted batch. The lease is given back with its last batch.
    func giveBack(_ batch: RecipientBatch) {
        guard case .mail(let lease) = batch.work else {
            if case .probe(let probe) = batch.work { probe.answer(.unknown) }
            return
        }
        if self.finishBatch(of: lease) { self.leaseSource.giveBack([lease.delivery]) }
    }

    /// Logs the mail of a suspended group as deferred and gives it back in one command.
    func giveBack(unreached batches: [RecipientBatch], _ reply: Reply) {
        let verdict = Verdict(.deferred, reply)
        for batch in batches {
            guard let lease = batch.lease else { continue }
            for _ in 0..<batch.positions.count { self.meters.count(.deferred) }
            self.tell(lease, Self.verdicts(verdict, batch, lease), nil)
        }
        self.giveBack(batches)
    }

    /// Finishes one batch of the lease without an outcome.
    ///
    /// - Returns: whether the caller must give back the lease.
    private func finishBatch(of lease: Lease) -> Bool {
        lease.hasReturnedBatch = true
        lease.batches -= 1
        guard lease.batches == 0 else { return false }
        lease.body = nil
        guard lease.isShared else { return true }
        self.leave(lease)
        return false
    }

    /// The last destination to finish gives back a shared lease.
    private func leave(_ lease: Lease) {
        guard lease.leave() else { return }
        // Race: 1 another loop sends an outcome to the node's loop; 2 this code runs on the node's
        // loop, where a direct call would overtake that outcome.
        let delivery = lease.delivery
        self.loop.execute { self.leaseSource.giveBack([delivery]) }
    }

    private static func verdicts(
        _ verdict: Verdict, _ batch: RecipientBatch, _ lease: Lease
    ) -> [(index: UInt16, verdict: Verdict)] {
        (0..<batch.positions.count).map {
            (index: lease.delivery.recipients[batch.positions[$0]].index, verdict: verdict)
        }
    }

    // MARK: - Log

    /// The reply, truncated as in the queue, because the remote host controls its length.
    static func text(_ reply: Reply) -> String { Verdict(.deferred, reply).asKept.reply.summary }

    /// One line for each recipient, unless the mail only waits for a pause.
    ///
    /// - Parameter verdicts: ascending by recipient.
    private func tell(
        _ lease: Lease, _ verdicts: [(index: UInt16, verdict: Verdict)],
        _ circumstances: Circumstances?
    ) {
        var place = 0
        for (index, verdict) in verdicts where !verdict.isUntried {
            while lease.delivery.recipients[place].index != index { place += 1 }
            self.messageLog.info("delivery attempt") { fields in
                fields.add("id", lease.delivery.id.message.text)
                fields.add("to", lease.delivery.recipients[place].recipient.address)
                fields.add("original_to", lease.delivery.recipients[place].recipient.original)
                let isDiscarded = verdict.facts.has(.discarded)
                fields.add("account", lease.delivery.envelope.facts[text: .account])
                fields.add("message_id", lease.delivery.envelope.facts[text: .messageID])
                fields.add("result", isDiscarded ? "discarded" : verdict.kind.label)
                fields.add("reply", Self.text(verdict.reply))
                fields.add("class", verdict.replyClass?.label)
                fields.add("attempt", number: Int(lease.delivery.attempt))
                fields.add("destination", lease.nextHost)
                guard let circumstances else { return }
                fields.add("host", circumstances.contact.host.name)
                fields.add("ip", circumstances.facts[text: .address])
                fields.add("source", circumstances.facts.sourceAddress)
                fields.add("tls", circumstances.tls ?? "none")
                fields.add("tls_policy", circumstances.contact.host.tls?.label)
                fields.add("tls_fallback", circumstances.facts[text: .tlsFallback])
                fields.add("dkim", lease.dkim)
                fields.add("seconds", seconds: circumstances.seconds)
            }
        }
    }
}
