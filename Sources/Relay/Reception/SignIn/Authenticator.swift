// Authenticator.swift - checks SMTP passwords off the event loops, one at a time.
//
// Password hashes are slow by design: 20 to 100 ms for those of `user add`, and up to about two
// seconds for those of other programs. A password that is not in Unicode NFC can cost two hashes,
// because both forms are tried. One dedicated thread computes all hashes, so a flood of guesses
// uses at most one core and blocks no event loop.
//
// Checks wait in two queues. A user who has logged in from the same network before (a "home") goes
// first. The client gets a temporary failure if its queue has 4,096 checks, or if its check has
// waited 60 seconds.
//
// A correct password is cached for 10 minutes, and `PasswordGuessLimiter` caches wrong ones. The
// cache key covers the stored hash, and a new hash has a new salt, so no cached result outlives a
// change of password. The caches and the limits are consulted again when a check's turn comes.
//
// For example, an application opens 50 connections at once with the same password. The first check
// computes the hash, and the other 49 find the result in the cache.
//
// See RFC 4954 §4 and §6, and RFC 4616.

import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Synchronization

final class Authenticator: Sendable {
    /// The random secret `key` has this size.
    private static let keyBytes: Int = 32
    /// A decoy salt has this size if there is no real salt to imitate.
    private static let decoySaltBytes: Int = 16
    /// The server's part of a SCRAM nonce has this many random bytes.
    private static let scramNonceBytes: Int = 18

    enum Limit {
        /// This many checks from users' homes may wait, and as many from other networks.
        static let waiting = 4096
        static let timeout = Duration.seconds(60)
        /// How long a success is remembered.
        static let memory = Duration.seconds(600)
        /// The cache holds more passwords than can be hashed within `memory`.
        static let remembered = 50_000
    }

    private struct Check: Sendable {
        let name: String
        let password: [UInt8]
        let hash: String
        let isKnown: Bool
        let place: PasswordGuessLimiter.Place
        /// Keyed digests of name, stored hash and password. `guess` is for wrong passwords, and
        /// also covers the client's network.
        let digest: Digest256
        let guess: Digest256
        let since: Instant
        let clock: @Sendable () -> Instant
        let decide: @Sendable (AuthDecision) -> Void
    }

    private struct State {
        /// Both queues have their oldest check first.
        var fromHome: [Check] = []
        var fromElsewhere: [Check] = []
        var isWorking = false
        /// The key is `Check.digest`.
        var successes: [Digest256: Instant] = [:]
    }
    /// A hash may take two seconds, which must hold up neither an event loop nor other tasks.
    static let thread = DedicatedThreads(count: 1)

    private let state = Mutex(State())
    private let guesses: PasswordGuessLimiter
    private let key = Secrets.randomBytes(Authenticator.keyBytes)
    private let verify: @Sendable ([UInt8], String) async -> Bool

    /// - Parameter verify: computes the slow hash.
    init(
        guesses: PasswordGuessLimiter = PasswordGuessLimiter(),
        verify: @escaping @Sendable ([UInt8], String) async -> Bool = { password, hash in
            await Authenticator.thread.run { PasswordHash.verify(password, hash) }
        }
    ) {
        self.guesses = guesses
        self.verify = verify
    }

    /// - Parameter decide: called once, on `loop`.
    func check(
        _ password: [UInt8], against credential: Credential, from address: IPAddress,
        on loop: any EventLoop, clock: @escaping @Sendable () -> Instant,
        decide: @escaping @Sendable (AuthDecision) -> Void
    ) {
        guard credential.stored != .sealed else { return decide(.unavailable) }
        let name = credential.name
        let now = clock()
        // A hash that matches no password would fail at once, and so reveal its user.
        let isUsable =
            credential.standIn == nil || credential.hash.map(PasswordHash.isValid) == true
        let known = isUsable ? credential.hash : nil
        let place = PasswordGuessLimiter.Place(credential.countedName, address)
        // An unknown user is checked against another's hash, so that it takes as long.
        guard let hash = known ?? credential.standIn ?? credential.decoy else {
            return decide(.failed)
        }
        let counted = Array(credential.countedName.utf8)
        let said = counted + [0, known == nil ? 0 : 1] + Array(hash.utf8) + [0] + password
        let check = Check(
            name: name, password: password, hash: hash, isKnown: known != nil, place: place,
            digest: HMACSHA256.authenticate(said, key: self.key),
            // The digest covers the network, so clients elsewhere cannot learn which passwords a
            // user tried. It omits our key, so all nodes recognize a repeated password.
            guess: HMACSHA256.authenticate(said, key: place.network.bytes), since: now,
            clock: clock, decide: { decision in loop.execute { decide(decision) } })
        if let decision = self.quickDecision(check, at: now) { return decide(decision) }
        if !self.add(check, isHome: self.guesses.isHome(place, at: now)) { decide(.unavailable) }
    }

    /// Returns nil if the decision needs the slow hash.
    private func quickDecision(_ check: Check, at now: Instant) -> AuthDecision? {
        if let refusal = self.obstacle(check.place, at: now) { return refusal }
        if self.isRemembered(check.digest, at: now) {
            self.guesses.noteSuccess(check.place, at: now)
            return .user(check.name)
        }
        if self.guesses.isKnownWrong(check.guess, at: now) { return .failed }
        return now - check.since < Limit.timeout ? nil : .unavailable
    }

    /// Returns false if there is no room.
    private func add(_ check: Check, isHome: Bool) -> Bool {
        self.state.withLock { state in
            guard (isHome ? state.fromHome : state.fromElsewhere).count < Limit.waiting else {
                return false
            }
            if isHome { state.fromHome.append(check) } else { state.fromElsewhere.append(check) }
            if !state.isWorking { Task.detached { await self.work() } }
            state.isWorking = true
            return true
        }
    }

    /// Returns nil if no check waits. The worker must then exit.
    private func next() -> Check? {
        self.state.withLock { state in
            if !state.fromHome.isEmpty { return state.fromHome.removeFirst() }
            state.isWorking = !state.fromElsewhere.isEmpty
            return state.isWorking ? state.fromElsewhere.removeFirst() : nil
        }
    }

    /// Computes one slow hash at a time, so that guessing takes one core at most.
    private func work() async {
        while let check = self.next() {
            if let decision = self.quickDecision(check, at: check.clock()) {
                check.decide(decision)
                continue
            }
            let isRight = await self.verify(check.password, check.hash) && check.isKnown
            let now = check.clock()
            if isRight {
                self.remember(check.digest, at: now)
                self.guesses.noteSuccess(check.place, at: now)
            } else {
                self.guesses.noteFailure(check.guess, check.place, at: now)
            }
            check.decide(isRight ? .user(check.name) : .failed)
            await Task.yield()
        }
    }

    private func obstacle(_ place: PasswordGuessLimiter.Place, at now: Instant) -> AuthDecision? {
        switch self.guesses.obstacle(place, at: now) {
        case .network: .tooMany
        case .user: .unavailable
        case nil: nil
        }
    }

    /// Answers the client's first SCRAM message. In SCRAM, the client computes the slow hash.
    func begin(
        _ scram: inout ScramExchange, against credential: Credential, from address: IPAddress,
        at now: Instant
    ) -> AuthDecision {
        guard credential.stored != .sealed else { return .unavailable }
        let place = PasswordGuessLimiter.Place(credential.countedName, address)
        if let refusal = self.obstacle(place, at: now) { return refusal }
        if credential.key != nil, credential.stored == .none { return .keyWithoutScram }
        // An unknown user gets the same salt each time and on every node, like a known one.
        let other = credential.decoy ?? ""
        let model = ScramVerifier(text: other)
        let name = Credential.folded(scram.user)
        let salt = HMACSHA256.authenticate(Array(name.utf8), key: Array(other.utf8) + [0])
        let decoy = (
            Array(salt.bytes.prefix(model?.salt.count ?? Self.decoySaltBytes)),
            model?.iterations ?? ScramVerifier.newIterations
        )
        let verifier = credential.hash.flatMap(ScramVerifier.init(text:))
        return .challenge(
            scram.challenge(
                verifier, decoy: decoy, random: Secrets.randomBytes(Self.scramNonceBytes)))
    }

    /// A challenge means success: it is the server's last message.
    func finish(
        _ scram: ScramExchange, _ response: [UInt8], against credential: Credential,
        from address: IPAddress, at now: Instant
    ) -> AuthDecision {
        let place = PasswordGuessLimiter.Place(credential.countedName, address)
        // The limits are checked again, since many exchanges may have begun at once.
        if let refusal = self.obstacle(place, at: now) { return refusal }
        guard let last = scram.finish(response) else {
            // A proof does not show whether the same wrong password was tried before.
            self.guesses.noteFailure(SHA256.digest(Secrets.randomBytes(16)), place, at: now)
            return .failed
        }
        self.guesses.noteSuccess(place, at: now)
        return .challenge(last)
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
