// ServerAuth.swift - the session's steps for AUTH.
//
// Gives     name and password for PLAIN and LOGIN; for other mechanisms, the decoded responses.
// Standard  RFC 4954 §4, §6; RFC 4616 §2.

import Primitives

package import struct NIOCore.ByteBuffer

extension ServerSession {
    private static let byCertificate = "EXTERNAL"

    /// The client has shown a valid certificate for `name`. It may still use AUTH.
    package mutating func certify(_ name: String) {
        (self.user, self.mechanism) = (name, Self.byCertificate)
    }

    var beginsWithAuth: Bool {
        self.input.readableBytesView.prefix(5).map(Syntax.lower).elementsEqual("auth ".utf8)
    }

    /// The reply that refuses AUTH now; nil if AUTH is allowed.
    private func obstacle(to mechanism: AuthMechanism) -> ServerReply? {
        if !self.authOffer.mechanisms.contains(mechanism.name) { return .mechanismUnknown }
        if self.options.hides("AUTH \(mechanism.name)") { return .mechanismUnknown }
        if self.user != nil && self.mechanism != Self.byCertificate { return .authTwice }
        if self.hasIgnoredLogin { return .authTwice }
        if self.transaction != nil { return .authInTransaction }
        if self.lacksTLS { return self.options.offersTLS ? .authNeedsTLS : .authWithoutTLS }
        return self.options.offersAuth ? nil : .authNotOffered
    }

    mutating func auth(
        _ mechanism: AuthMechanism, initial: [UInt8]?, into out: inout ByteBuffer
    ) -> Action? {
        if let obstacle = self.obstacle(to: mechanism) {
            self.refuse(obstacle, into: &out)
            return nil
        }
        self.attempted = mechanism.name
        let initial = initial == [UInt8(ascii: "=")] ? [] : initial
        if self.authOffer.isDelegated || (mechanism != .plain && mechanism != .login) {
            let response = initial.flatMap { Base64.decode($0) }
            guard initial == nil || response != nil else {
                self.refuse(.badBase64, into: &out)
                return nil
            }
            self.phase = .awaiting(.auth)
            return .beginExchange(mechanism: mechanism.name, response: response)
        }
        self.phase = .exchange(mechanism == .plain ? .plain : .loginUser)
        guard let initial else {
            self.say(mechanism == .plain ? .challengeEmpty : .challengeUser, into: &out)
            return nil
        }
        return self.exchange(initial, into: &out)
    }

    /// One response of the client, in base64.
    mutating func exchange(_ response: [UInt8], into out: inout ByteBuffer) -> Action? {
        guard case .exchange(let step) = self.phase else { return nil }
        self.phase = .commands
        if response == [UInt8(ascii: "*")] {
            self.refuse(.authCancelled, into: &out)
            return nil
        }
        guard let bytes = Base64.decode(response) else {
            self.refuse(.badBase64, into: &out)
            return nil
        }
        switch step {
        case .plain:
            // authzid NUL authcid NUL password. Acting as another user is not supported.
            let parts = bytes.split(separator: 0, omittingEmptySubsequences: false)
            // Some devices send the NUL that ends a string in C.
            guard parts.count == 3 || parts.count == 4 && parts[3].isEmpty,
                parts[0].isEmpty || parts[0].map(Syntax.lower) == parts[1].map(Syntax.lower)
            else {
                self.refuse(.plainMalformed, into: &out)
                return nil
            }
            self.phase = .awaiting(.auth)
            return .authenticate(user: Array(parts[1]), password: Array(parts[2]))
        case .loginUser:
            self.phase = .exchange(.loginPassword(bytes))
            self.say(.challengePassword, into: &out)
            return nil
        case .loginPassword(let user):
            self.phase = .awaiting(.auth)
            return .authenticate(user: user, password: bytes)
        case .delegated:
            self.phase = .awaiting(.auth)
            return .continueExchange(bytes)
        }
    }

    package mutating func answerAuth(_ decision: AuthDecision, into out: inout ByteBuffer) {
        guard self.phase == .awaiting(.auth) else { return }
        self.phase = .commands
        // The driver logs its own refusals, with the user's name.
        if decision.refusal != nil { self.subject = .none }
        switch decision {
        case .user(let name):
            (self.user, self.mechanism) = (name, self.attempted)
            self.say(.authenticated, into: &out)
        case .ignored:
            self.hasIgnoredLogin = true
            self.say(.authIgnored, into: &out)
        case .challenge(let bytes):
            self.phase = .exchange(.delegated)
            self.sayChallenge(Base64.encode(bytes), into: &out)
        case .failed: self.refuse(.authFailed, into: &out)
        case .keyWithoutScram: self.refuse(.keyWithoutScram, into: &out)
        case .unavailable: self.refuse(.authUnavailable, into: &out)
        case .tooMany: self.end(.tooManyAuthFailures, into: &out)
        }
    }
}
