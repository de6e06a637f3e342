// Authenticator.swift - checks passwords away from the event loops, one at a time.
//
// Takes     a name and a password; the hash comes from the policy that is in force.
// Gives     a decision on the SMTP session's loop.
// Limits    `waiting` pending checks; further ones get a temporary failure. Of these,
//           `waitingAtHome` are reserved for users who have logged in from the same network before.
//           Successes are cached for `memory`, and failures by `GuessLimiter`. So repeating a
//           password costs only one slow hash.
// Standard  RFC 4954 §4, §6; RFC 4616.

import NIOCore
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization

final class Authenticator: Sendable {
    enum Limit {
        /// Checks that wait or run.
        static let waiting = 64
        static let waitingAtHome = 16
        /// How long a success is remembered.
        static let memory = Duration.seconds(600)
        static let remembered = 1000
    }

    private struct State {
        var waiting = 0
        /// By keyed digest of name, stored hash and password.
        var successes: [Digest256: Instant] = [:]
    }
    private let state = Mutex(State())
    private let guesses: GuessLimiter
    private let key = Secrets.randomBytes(32)
    private let worker = Worker()

    /// Computes one slow hash at a time. Waiting checks do not block a thread.
    private actor Worker {
        func verify(_ password: [UInt8], _ hash: String) -> Bool {
            PasswordHash.verify(password, hash)
        }
    }

    init(guesses: GuessLimiter = GuessLimiter()) { self.guesses = guesses }

    /// - Parameter decide: called once, on `loop`.
    func check(
        user: [UInt8], password: [UInt8], from address: IPAddress, users: UserFile,
        on loop: any EventLoop, clock: @escaping @Sendable () -> Instant,
        decide: @escaping @Sendable (AuthDecision) -> Void
    ) {
        guard let name = String(validating: user, as: UTF8.self) else {
            return decide(.failed)
        }
        let now = clock()
        let place = GuessLimiter.Place(name, address)
        if let refusal = self.obstacle(place, at: now) { return decide(refusal) }
        let known = users.hash(of: name)
        // An unknown user is checked against another's hash, so that it takes as long.
        guard let hash = known ?? users.firstHash else { return decide(.failed) }
        let said = user + [0] + Array(hash.utf8) + [0] + password
        let digest = HMACSHA256.authenticate(said, key: self.key)
        if self.isRemembered(digest, at: now) {
            self.guesses.noteSuccess(place, at: now)
            return decide(.user(name))
        }
        // Include the network, so clients elsewhere cannot learn which passwords a user tried.
        let guess = HMACSHA256.authenticate(said + [0] + place.network.bytes, key: self.key)
        if self.guesses.isKnownWrong(guess, at: now) { return decide(.failed) }
        guard self.mayWait(isHome: self.guesses.isHome(place, at: now)) else {
            return decide(.unavailable)
        }
        Task.detached {
            let isRight = await self.worker.verify(password, hash) && known != nil
            let now = clock()
            self.state.withLock { $0.waiting -= 1 }
            if isRight {
                self.remember(digest, at: now)
                self.guesses.noteSuccess(place, at: now)
            } else {
                self.guesses.noteFailure(guess, place, at: now)
            }
            loop.execute { decide(isRight ? .user(name) : .failed) }
        }
    }

    private func obstacle(_ place: GuessLimiter.Place, at now: Instant) -> AuthDecision? {
        switch self.guesses.obstacle(place, at: now) {
        case .network: .tooMany
        case .user: .unavailable
        case nil: nil
        }
    }

    /// The answer to the client's first SCRAM message. The slow hash is the client's work.
    func begin(
        _ scram: inout ScramExchange, from address: IPAddress, users: UserFile, at now: Instant
    ) -> AuthDecision {
        if let refusal = self.obstacle(.init(scram.user, address), at: now) { return refusal }
        // An unknown user gets the same salt each time and on every node, like a known one.
        let other = users.firstHash ?? ""
        let model = ScramVerifier(text: other)
        let salt = HMACSHA256.authenticate(Array(scram.user.utf8), key: Array(other.utf8) + [0])
        let decoy = (
            Array(salt.bytes.prefix(model?.salt.count ?? 16)),
            model?.iterations ?? ScramVerifier.newIterations
        )
        let verifier = users.hash(of: scram.user).flatMap(ScramVerifier.init(text:))
        return .challenge(scram.challenge(verifier, decoy: decoy, random: Secrets.randomBytes(18)))
    }

    /// A challenge means success: it is the server's last message.
    func finish(
        _ scram: ScramExchange, _ response: [UInt8], from address: IPAddress, at now: Instant
    ) -> AuthDecision {
        let place = GuessLimiter.Place(scram.user, address)
        // Again, since many exchanges may have begun at once.
        if let refusal = self.obstacle(place, at: now) { return refusal }
        guard let last = scram.finish(response) else {
            // A proof does not show whether the same wrong password was tried before.
            self.guesses.noteFailure(SHA256.digest(Secrets.randomBytes(16)), place, at: now)
            return .failed
        }
        self.guesses.noteSuccess(place, at: now)
        return .challenge(last)
    }

    private func mayWait(isHome: Bool) -> Bool {
        self.state.withLock { state in
            let places = isHome ? Limit.waiting : Limit.waiting - Limit.waitingAtHome
            guard state.waiting < places else { return false }
            state.waiting += 1
            return true
        }
    }

    private func isRemembered(_ digest: Digest256, at now: Instant) -> Bool {
        self.state.withLock { state in
            guard let since = state.successes[digest] else { return false }
            return now - since < Limit.memory
        }
    }

    private func remember(_ digest: Digest256, at now: Instant) {
        self.state.withLock { state in
            if state.successes.count >= Limit.remembered {
                state.successes = state.successes.filter { now - $0.value < Limit.memory }
            }
            if state.successes.count < Limit.remembered { state.successes[digest] = now }
        }
    }
}
