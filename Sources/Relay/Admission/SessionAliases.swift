// SessionAliases.swift - applies aliases and copies while a message is being admitted.
//
// The reply to RCPT depends on an alias's targets, but a filter may still add recipients later, and
// those must pass the aliases too. So an alias is expanded twice:
//
// - At RCPT, the targets are checked against the recipient limit and the suppression list. If only
//   one target is left, its mailbox server may be asked whether it exists.
// - After the last filter, `rewriteRecipients` replaces the recipients in the envelope.
//
// In between, the client, the filters and the Received field see only the original address. A
// reload in between applies to the message, so a new catch-all takes effect at once. The check for
// targets in outside domains is not repeated.
//
// For example, an application writes to team@example.com, an alias of Ann and Bob, and Bob is
// suppressed. RCPT succeeds, the filters see team@example.com, and only Ann's copy is queued.
//
// A message whose recipients are all discarded is never queued, and no idempotency key is stored
// for it. The client still gets a queue id, which is reserved and released, as for a filter's
// discard. See `RecipientRewriting` and Docs/Internals/Reception.md#aliases.

import MailPolicy
import NodeAPI
import Primitives
import SMTP

/// The tally has the targets of one message's recipients so far. Its sets are never iterated.
struct TargetTally {
    var counted: Set<String> = []
    /// The current recipient has added these targets to `counted`.
    var newest: Set<String> = []
    var suppressed: Set<String> = []
}

extension AdmissionSession {
    /// Keeps the message within `relay.max_recipients`.
    func count(_ targets: [String]) throws(AdmissionRefusal) {
        let new = Set(targets.map(RecipientRewriting.key)).subtracting(self.tally.counted)
        guard self.tally.counted.count + new.count <= self.policy.limits.recipients else {
            throw .recipientCount(limit: self.policy.limits.recipients)
        }
        self.tally.counted.formUnion(new)
        self.tally.newest = new
    }

    /// Checks an alias and its targets. If the alias itself is suppressed, so are all its targets.
    func judge(_ recipient: Recipient, by targets: [String]) {
        guard self.looksUpSuppression, !targets.isEmpty else {
            return self.verify(recipient, by: targets)
        }
        self.findSuppression(of: recipient.address) { reply in
            if let reply { return self.answer(recipient, .suppressed(reply)) }
            guard let cause = self.skipping?.causes[recipient.address] else {
                return self.judgeTargets(targets, of: recipient)
            }
            for target in targets { self.skipping?.causes[target] = cause }
            self.answer(recipient, nil)
        }
    }

    /// The recipient is refused only if none of its targets can get the message.
    private func judgeTargets(_ targets: [String], of recipient: Recipient) {
        var (awaited, usable) = (targets.count, [String]())
        for target in targets {
            self.findSuppression(of: target) { reply in
                if reply == nil {
                    usable.append(target)
                } else {
                    self.tally.suppressed.insert(target)
                }
                awaited -= 1
                guard awaited == 0 else { return }
                guard let reply, usable.isEmpty else { return self.verify(recipient, by: usable) }
                self.answer(recipient, .suppressed(reply))
            }
        }
    }

    /// One client's command must not cause a callout for each member of a list.
    private func verify(_ recipient: Recipient, by targets: [String]) {
        guard targets.count == 1 else { return self.answer(recipient, nil) }
        let mustVerify = self.policy.mustVerify(
            target: targets[0], from: self.acceptedSender, of: self.principal)
        self.verify(recipient, as: targets[0], if: mustVerify)
    }

    /// Applies aliases and copies. Returns false if the message was refused or discarded instead.
    func rewriteRecipients(of pending: inout PendingMessage, in sink: any MessageSink) -> Bool {
        self.markSimulation(in: &pending.envelope)
        if pending.filtering != nil, pending.envelope.isScreened {
            // Filters append their recipients.
            let given = Set(pending.givenRecipients.map(\.address))
            pending.ownCount = pending.envelope.recipients.firstIndex {
                !given.contains($0.address)
            }
        }
        guard let rewriting = self.policy.recipients else { return true }
        var (envelope, refusal) = (pending.envelope, AdmissionRefusal?.none)
        do {
            pending.aliasing = try rewriting.apply(
                to: &envelope, hasCopies: !self.principal.isRelay, ownCount: pending.ownCount,
                suppressed: self.tally.suppressed)
            pending.ownCount = pending.aliasing?.ownCount
        } catch {
            refusal = error
        }
        guard refusal != nil || envelope.recipients.isEmpty else {
            pending.envelope = envelope
            return true
        }
        // The id that the filters were told goes back, since the queue never gets the message.
        self.reservedID = sink.filtered?.queueID
        sink.filtered = nil
        if let refusal { self.refuse(refusal) } else { self.discard(pending, in: sink) }
        return false
    }

    /// An account must not learn of the recipients that the operator's rules have made, and its
    /// suppression list must not stop them. Copies of any mail are held if they fail.
    func markRoles(in pending: inout PendingMessage) {
        guard pending.envelope.recipients != pending.givenRecipients else { return }
        let isScreened = pending.envelope.isScreened
        // Copies are recognized by position, since a copy may have the address of a recipient.
        let (given, own) = (Set(pending.givenRecipients.map(\.address)), pending.ownCount ?? .max)
        let roles = pending.envelope.recipients.enumerated().map {
            index, recipient -> RecipientRoles.Role in
            index >= own
                ? .copy : isScreened && !given.contains(recipient.address) ? .alias : .given
        }
        let bytes = RecipientRoles(roles).bytes
        if !bytes.isEmpty { pending.envelope.facts[bytes: .recipientRoles] = bytes }
    }

    /// The client still gets a queue id, which identifies the message in the log.
    private func discard(_ pending: PendingMessage, in sink: any MessageSink) {
        guard let queueID = self.reservedID else {
            return self.service.intake.reserve(on: self.loop) { queueID in
                guard self.sink === sink else {
                    if let queueID { self.service.intake.release(queueID) }
                    return
                }
                guard queueID != nil else { return self.refuse(.queue(.unavailable)) }
                self.reservedID = queueID
                self.discard(pending, in: sink)
            }
        }
        self.service.messageLog.info("discarded") { fields in
            pending.describe(id: queueID.text, of: self.principal, in: &fields)
        }
        self.abandon()
        self.client?.answerFinish(.success(queueID))
    }
}

extension RecipientRewriting.Result {
    func describe(in fields: inout LogFields) {
        fields.add("aliased", AcceptedMessage.names(self.aliased))
        fields.add("discarded", AcceptedMessage.names(self.discarded))
        fields.add("suppressed", AcceptedMessage.names(self.suppressed))
    }
}
