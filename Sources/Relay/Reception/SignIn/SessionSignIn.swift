// SessionSignIn.swift - authenticates an SMTP client by password, SASL or certificate.
//
// `SignInPolicy` finds the stored password, and `Authenticator` or Dovecot checks the login. This
// file runs the exchange and chooses the reply. Many clients give up a message after 535, so a node
// must not send 535 merely because it has not yet applied a change of password.
//
// After a failed check, the session therefore waits for a read barrier, which ensures that the node
// has applied all committed changes. The reply then depends on the user's stored hash:
//
// - If the hash is unchanged, the reply is 535.
// - If the hash has changed, PLAIN and LOGIN are checked again. SCRAM gets 454, because the
//   client's proof is valid only for the old salt.
// - If the barrier fails, or the node cannot decrypt the hash, the reply is 454.
//
// For example, an operator changes Ann's password on node 1, and Ann uses it on node 2 at once. The
// first check fails, node 2 catches up, and the second check succeeds.
//
// A session stores the hash with which it authenticated. At each MAIL and at the end of each
// message, it compares that hash with the current one. If they differ, it replies 421 and closes.
// This also catches a login that was in progress during the change. A change of the node's file of
// users ends a session only at its `relay.session_timeout`.
//
// See Docs/Internals/Reception.md#smtp-auth.

import MailPolicy
import Metrics
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization

/// The step that the client's next response belongs to.
enum SignInExchange {
    case scramFirst
    case scramLast(ScramExchange, Credential)
    case dovecot(DovecotLink, DovecotRequest)
    /// The client has the server's last message, and confirms it with an empty line (RFC 4954 §4).
    case confirming(user: String, Credential?)
}

extension SessionHandler {
    /// The reply is temporary, so that the client keeps its message and logs in again.
    private static let revoked = Reply(
        421, EnhancedCode(4, 7, 0), "Credentials changed, sign in again")

    private static let untrusted = Reply(
        421, EnhancedCode(4, 7, 0), "Access has changed, connect again")

    /// The reply that ends the session if its user was removed or has a new password, its API key
    /// is no longer valid, or its network may no longer relay.
    var revocation: Reply? {
        let current = self.shared.currentRules
        if let credential, current.signIn.revokes(credential) { return Self.revoked }
        guard current !== self.rules, self.session.isTrusted else { return nil }
        return current.trusts(self.caller) ? nil : Self.untrusted
    }

    /// Whether this client could relay in the same way if it connected again. That cannot be
    /// checked for a certificate, or for a client that Dovecot or a front has vouched for.
    var mayStillRelay: Bool {
        let rules = self.shared.currentRules
        guard !self.shared.isRetired.load(ordering: .relaxed), !self.isNamedByFront,
            rules.listener.settings == self.rules.listener.settings
        else { return false }
        if let credential { return !rules.signIn.hasChanged(credential) }
        return self.session.user == nil && rules.trusts(self.caller)
    }

    /// Call this once TLS is established. The next EHLO offers AUTH, and a certificate applies now.
    func secured(_ info: TLSInfo) {
        let rules = self.shared.currentRules
        self.session.authOffer = rules.authOffer
        // STARTTLS ends a sign-in that came before it.
        self.credential = nil
        // A resumed session may outlast its certificate.
        guard let certificate = info.clientCertificate, !self.isNamedByFront,
            rules.listener.settings.offersSignIn,
            SystemClock.wallTime() < certificate.notAfter,
            let name = rules.signIn.user(of: certificate)
        else { return }
        self.session.certify(name)
    }

    func authenticate(_ user: [UInt8], _ password: [UInt8], _ context: ChannelHandlerContext) {
        let rules = self.shared.currentRules
        guard rules.dovecot == nil else {
            // A reload has brought Dovecot since this session's EHLO.
            return self.beginExchange("PLAIN", [0] + user + [0] + password, context)
        }
        guard let name = String(validating: user, as: UTF8.self) else {
            return self.decide(.failed, for: user)
        }
        let credential = rules.signIn.credential(of: name)
        if let key = credential.key {
            // A secret cannot be guessed, so it needs neither a slow hash nor a limit.
            let isRight = Secrets.equal(SHA256.digest(password).bytes, key.hash)
            return self.decide(isRight ? .user(credential.name) : .failed, for: user, credential)
        }
        if self.session.isTrusted, rules.listener.acceptsAnyLogin,
            rules.signIn.mayIgnore(credential, password: password)
        {
            return self.refuse(credential, as: .ignored) { $0.authenticate(user, password, $1) }
        }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.shared.authenticator.check(
            password, against: credential, from: self.client, on: context.eventLoop,
            clock: { SystemClock.bootTime() }
        ) { decision in
            let handler = bound.value
            guard decision == .failed else {
                return handler.decide(decision, for: user, credential)
            }
            handler.refuse(credential) { $0.authenticate(user, password, $1) }
        }
    }

    /// Answers a wrong password with `decision` once the node knows that `credential` was current.
    ///
    /// - Parameter ifChanged: runs instead if it was not.
    private func refuse(
        _ credential: Credential, as decision: AuthDecision = .failed,
        ifChanged: @escaping @Sendable (SessionHandler, ChannelHandlerContext) -> Void
    ) {
        let (policy, user) = (self.shared.currentRules.signIn, Array(credential.name.utf8))
        guard let cluster = policy.cluster, policy.mayBeOutdated(credential),
            let loop = self.context?.eventLoop
        else { return self.decide(decision, for: user, credential) }
        let bound = NIOLoopBound(self, eventLoop: loop)
        cluster.readBarrier { isCurrent in
            loop.execute {
                let handler = bound.value
                guard isCurrent, policy.hasChanged(credential), let context = handler.context
                else {
                    return handler.decide(
                        isCurrent ? decision : .unavailable, for: user, credential)
                }
                ifChanged(handler, context)
            }
        }
    }

    func beginExchange(_ mechanism: String, _ response: [UInt8]?, _ context: ChannelHandlerContext)
    {
        self.endExchange()
        if let link = self.shared.currentRules.dovecot?.link(on: context.eventLoop) {
            let request = DovecotRequest(
                mechanism: mechanism, response: response, client: self.clientPlace(context),
                server: self.serverPlace(context),
                acceptsProxied: self.shared.currentRules.signIn.acceptsProxiedUsers)
            self.exchange = .dovecot(link, request)
            return link.begin(request, answer: self.takeFromDovecot)
        }
        // Otherwise a reload has removed Dovecot.
        guard mechanism == ScramExchange.mechanism else {
            return self.decide(.unavailable, for: [])
        }
        self.exchange = .scramFirst
        if let response {
            self.continueExchange(response)
        } else {
            self.decide(.challenge([]), for: [])
        }
    }

    func continueExchange(_ response: [UInt8]) {
        let (authenticator, now) = (self.shared.authenticator, SystemClock.bootTime())
        switch self.exchange {
        case .dovecot(let link, let request):
            link.respond(request, response, answer: self.takeFromDovecot)
        case .scramFirst:
            guard var scram = ScramExchange(response) else { return self.decide(.failed, for: []) }
            let policy = self.shared.currentRules.signIn
            let credential = policy.credential(of: scram.user)
            let decision = authenticator.begin(
                &scram, against: policy.forScram(credential), from: self.client, at: now)
            self.exchange = .scramLast(scram, credential)
            self.decide(decision, for: Array(scram.user.utf8))
        case .scramLast(let scram, let credential):
            self.exchange = .confirming(user: credential.name, credential)
            let user = Array(scram.user.utf8)
            let decision = authenticator.finish(
                scram, response, against: credential, from: self.client, at: now)
            guard decision == .failed else { return self.decide(decision, for: user) }
            // The client's proof is for the old salt, so it cannot be checked again.
            self.refuse(credential) { handler, _ in handler.decide(.unavailable, for: user) }
        case .confirming(let user, let credential):
            self.decide(response.isEmpty ? .user(user) : .failed, for: Array(user.utf8), credential)
        case nil: unreachable("a response without a challenge")
        }
    }

    private func takeFromDovecot(_ decision: AuthDecision, _ user: String?, _ last: [UInt8]?) {
        guard case .user(let name) = decision, let last else {
            return self.decide(decision, for: Array((user ?? "").utf8))
        }
        self.exchange = .confirming(user: name, nil)
        self.decide(.challenge(last), for: [])
    }

    func endExchange() {
        if case .dovecot(let link, let request)? = self.exchange.take() { link.cancel(request) }
    }

    private func decide(
        _ decision: AuthDecision, for user: [UInt8], _ credential: Credential? = nil
    ) {
        var decision = decision
        var reason = decision == .failed ? credential?.objection : nil
        if case .user = decision, let key = credential?.key,
            !key.networks.permit(self.caller.mayBeTrusted ? self.client : nil)
        {
            decision = .failed
            reason = "the secret is right, but the client is outside the key's networks"
        }
        if case .user = decision {
            self.credential = credential
            if let credential, credential.key != nil {
                self.shared.currentRules.signIn.cluster?.noteUse(ofKey: credential.name)
            }
        }
        if case .dovecot(_, let request)? = self.exchange { reason = request.objection }
        if case .challenge = decision {} else { self.endExchange() }
        if let refusal = decision.refusal {
            self.shared.meters.authFailures.increment()
            if let context = self.context {
                // Some services take the token as the name, and it must not reach the log.
                let isSecret = self.shared.currentRules.signIn.isOfKey(user)
                let name = isSecret ? Array("(an API key)".utf8) : user
                self.logLoginRefusal(name, refusal, reason: reason, context)
            }
        }
        self.session.answerAuth(decision, into: &self.out)
        if case .user = decision, let context = self.context, !self.claimShare(context) {
            return self.giveWay(context)
        }
        self.goOn()
    }
}
