// SessionVerification.swift - checks at RCPT whether a recipient's mailbox exists.
//
// If the relay accepted mail for unknown mailboxes, it would later send bounces to forged senders.
// So the session first asks `RecipientProber`, which has a cached answer or asks the mailbox
// server. This file turns the answer into an SMTP reply. If the answer is "try later" and the route
// has `unverified = "defer"`, a client that may not relay usually gets 450.
//
// For example, an outside client writes to info@example.com, an alias of ann@example.com. The
// server replies "550 ann@example.com unknown". The client gets that code with a neutral text, so
// it does not learn the alias's target.
//
// Each domain must have a postmaster (RFC 5321 §4.5.1). If the postmaster of one of our domains is
// rejected, the mail goes to the relay's own postmaster instead.
//
// See Docs/Guides/Incoming.md#recipient-checks.

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings

extension AdmissionSession {
    private static let unverified = Reply(
        450, EnhancedCode(4, 4, 3), "The recipient cannot be verified now; try again later")
    private static let full = Reply(452, EnhancedCode(4, 2, 2), "The mailbox is full")

    /// A server's text often repeats the address, and a stranger must not learn an alias's target.
    private static func withoutText(_ reply: Reply) -> Reply {
        Reply(reply.code, reply.enhanced, "The mailbox server does not accept this recipient")
    }

    /// - Parameter target: what is asked for instead of the recipient's own address.
    func verify(_ recipient: Recipient, as target: String? = nil, if mustVerify: Bool) {
        // Without a check, a missing postmaster would only show when the mail bounces.
        let hasStandIn =
            target == nil && self.hasStandIn(recipient) && !self.policy.postmaster.isEmpty
            && self.principal.wayIn == .smtp
        guard mustVerify || hasStandIn, !self.principal.isTest, !self.isSimulator(recipient.address)
        else { return self.answer(recipient, nil) }
        // The verifier asks by a stranger's route, which need not be this message's.
        let client = self.policy.routeClient(self.principal, self.acceptedSender)
        let asked = Recipient(address: target ?? recipient.address)
        guard let verifier = self.service.verifier,
            let route = self.policy.routes.verifier(of: asked, from: client)
        else { return self.answer(recipient, nil) }
        // A client that may relay gets a bounce instead, since many such clients never try again.
        let defers =
            route.unverified == .defer && !self.principal.mayRelay
            && !self.isPostmasterOfOwnDomain(recipient) && !self.policy.access.names(recipient)
        let isOutsider = !self.principal.mayRelay || self.principal.account != nil
        let hidesTarget = isOutsider && asked.address != recipient.address
        let session = NIOLoopBound(self, eventLoop: self.loop)
        verifier.verify(self.question(about: asked), on: self.loop) { answer in
            let refusal: Reply? =
                switch answer {
                case .valid: nil
                case .invalid(let reply): hidesTarget ? Self.withoutText(reply) : reply
                case .full: hasStandIn ? Self.unverified : defers ? Self.full : nil
                case .later: defers || hasStandIn ? Self.unverified : nil
                case .unknown: hasStandIn ? Self.unverified : nil
                }
            session.value.answer(recipient, refusal.map { .unknownRecipient($0) })
        }
    }

    func question(about recipient: Recipient) -> RecipientQuestion {
        RecipientQuestion(
            recipient.address,
            domain: self.policy.relay.pattern(of: recipient.domain.lowercased()) ?? "",
            network: self.principal.mayRelay ? nil : IncomingNetwork(self.principal.address))
    }

    /// Every recipient passes here, so the first test allocates nothing.
    func isPostmasterOfOwnDomain(_ recipient: Recipient) -> Bool {
        recipient.address.utf8.starts(with: "postmaster@".utf8, by: { $0 | 0x20 == $1 | 0x20 })
            && recipient.local.utf8.count == "postmaster".utf8.count
            && self.policy.relay.pattern(of: recipient.domain.lowercased()) != nil
    }

    /// Whether the relay's own postmaster takes this recipient's mail if nobody else does.
    private func hasStandIn(_ recipient: Recipient) -> Bool {
        self.isPostmasterOfOwnDomain(recipient)
            && recipient.address.lowercased() != self.policy.postmaster.lowercased()
    }

    /// Tries the relay's postmaster in place of a domain's postmaster that was refused. This
    /// bypasses no rule, because the client could have named that recipient itself.
    ///
    /// - Returns: whether the client gets its answer that way.
    func redirectsToPostmaster(_ recipient: Recipient, after refusal: AdmissionRefusal) -> Bool {
        guard self.hasStandIn(recipient),
            !refusal.isTemporary || refusal == .unknownRecipient(Self.unverified)
        else { return false }
        if case .suppressed = refusal { return false }
        var postmaster = recipient
        postmaster.address = "postmaster"
        self.recipient(postmaster)
        return true
    }
}
