// SessionScreening.swift - an `AdmissionSession`'s part in suppression and in test mail.
//
// Gives     early refusals, for clients that expect them; the facts by which the queue decides.
// See       MailQueue/Deliveries/Screening and Simulator; Docs/Internals/Delivery.md#suppression.

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings

/// For a message whose suppressed recipients are skipped instead of refused.
struct Skipping {
    /// Nil: the message is not known yet.
    var mail: SuppressibleMail?
    /// By address. Only looked up.
    var causes: [String: SuppressionCause] = [:]
    /// The account has asked for it, and not the way in.
    var isByAccount = false
}

extension Skipping {
    /// - Parameter reader: has read `firstPiece`. If the header is longer, the queue decides.
    init(
        _ envelope: Envelope, _ reader: ContentReader, firstPiece: ByteBuffer?,
        of principal: Principal, _ policy: AdmissionPolicy
    ) {
        self.init()
        var envelope = envelope
        do {
            if !reader.ownFields.isEmpty { try policy.read(reader.ownFields, into: &envelope) }
        } catch {
            return  // the message is refused at its end
        }
        envelope.facts.classify(
            stated: reader.header.isDone ? principal.stream : .transactional,
            header: reader.header.lists)
        if envelope.facts.bulkEvidence == .guess {
            var fields = RecordedFields()
            fields.begin(keepingSubject: false, keepingReplyTo: false)
            firstPiece?.withUnsafeReadableBytes { fields.scan($0) }
            fields.put(into: &envelope.facts, sender: envelope.sender)
        }
        self.mail = SuppressibleMail(envelope)
        if principal.isTest { self.mail?.sender = "" }
    }
}

extension AdmissionSession {
    private var customer: AccountID? {
        self.principal.account.flatMap { $0.isCustomer ? $0.id : nil }
    }

    /// Call for each message, once its account is known.
    func resetSkipping() {
        guard self.skipping?.isByAccount != false else { return }
        let skips = self.principal.account?.options.suppressed == .skip
        self.skipping = skips ? Skipping(isByAccount: true) : nil
    }

    var looksUpSuppression: Bool {
        (self.customer != nil || self.service.intake.suppresses)
            && self.policy.appliesSuppression(to: self.principal)
    }

    /// - Parameter answer: gets the refusal. A recipient that is skipped has none, and is noted.
    func findSuppression(of address: String, answer: @escaping (Reply?) -> Void) {
        let intake = self.service.intake
        guard let account = self.customer else {
            return intake.findSuppression(of: address, on: self.loop) { reply in
                guard let reply, self.principal.account?.options.suppressed == .skip,
                    max(self.counted.recipients, self.tally.counted.count) < Envelope.skippedMax
                else { return answer(reply) }
                let isBounce = reply.enhanced == SuppressionCause.bounce.reply.enhanced
                self.skipping?.causes[address] = isBounce ? .bounce : .operatorEntry
                answer(nil)
            }
        }
        var mail = self.skipping?.mail ?? SuppressibleMail(account: account)
        mail.account = account
        intake.findSuppression(of: address, for: mail, on: self.loop) { found in
            guard self.skipping != nil else { return answer(found?.reply) }
            let isSimulated = SimulatedResult(address: address) == .suppressed
            self.skipping?.causes[address] = isSimulated ? .bounce : found
            answer(nil)
        }
    }

    /// Mail that is only guessed to be bulk may be a password reset, so it must not vanish after
    /// its `250`. An HTTP client has events instead, and `skip` means that no bounce is wanted.
    func askForSuppressionBounce(in envelope: inout Envelope) {
        guard envelope.facts.bulkEvidence == .guess, envelope.isTrusted,
            self.principal.wayIn != .http, self.skipping == nil
        else { return }
        envelope.facts[number: .bouncesIfSuppressed] = 1
    }

    /// No alias, route or next host has a say about such an address.
    func isSimulator(_ address: String) -> Bool {
        (self.customer != nil || self.principal.keyAccount != nil)
            && SimulatedResult(address: address) != nil
    }

    /// Call after the filters and before the aliases.
    func markSimulation(in envelope: inout Envelope) {
        if self.principal.isTest {
            envelope.simulation = .all
            envelope.facts[number: .countsAsTest] = 1
        } else if envelope.recipients.contains(where: { self.isSimulator($0.address) }) {
            envelope.simulation = .someAddresses
        }
    }
}
