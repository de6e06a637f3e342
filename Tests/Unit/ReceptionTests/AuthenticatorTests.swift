import MailPolicy
import NIOCore
import NIOPosix
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Reception

@Suite("Authenticator", .timeLimit(.minutes(1)))
struct AuthenticatorTests {
    private let guesses = PasswordGuessLimiter()
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let home = IPAddress(v4: 0xC000_0207)
    private let now = Instant(nanoseconds: 1_000_000_000_000)

    private func users(_ hash: String) -> UserFile {
        var file = UserFile()
        file.set("joe", hash: hash)
        return file
    }

    private func check(
        _ authenticator: Authenticator, _ user: String, _ password: String, _ users: UserFile,
        from address: IPAddress? = nil
    ) async -> AuthDecision {
        let now = self.now
        let credential = SignInPolicy(Settings(), users: users).credential(of: user)
        return await withCheckedContinuation { continuation in
            authenticator.check(
                Array(password.utf8), against: credential, from: address ?? self.home,
                on: self.loop, clock: { now }
            ) { continuation.resume(returning: $0) }
        }
    }

    @Test func `the right password of a known user, and nothing else`() async throws {
        let authenticator = Authenticator(guesses: self.guesses)
        let users = self.users(try #require(PasswordHash.make(Array("pw".utf8))))
        #expect(await self.check(authenticator, "joe", "pw", users) == .user("joe"))
        #expect(await self.check(authenticator, "joe", "pW", users) == .failed)
        #expect(await self.check(authenticator, "jim", "pw", users) == .failed)
        #expect(await self.check(authenticator, "joe", "", users) == .failed)
    }

    @Test func `a success is remembered for this hash only`() async throws {
        let authenticator = Authenticator(guesses: self.guesses)
        let users = self.users(try #require(PasswordHash.make(Array("pw".utf8))))
        #expect(await self.check(authenticator, "joe", "pw", users) == .user("joe"))
        #expect(await self.check(authenticator, "joe", "pw", users) == .user("joe"))
        // The password was changed: what is remembered does not open the intake.
        let changed = self.users(try #require(PasswordHash.make(Array("new".utf8))))
        #expect(await self.check(authenticator, "joe", "pw", changed) == .failed)
        #expect(await self.check(authenticator, "joe", "pw", UserFile()) == .failed)
    }

    @Test func `after the last guess that is allowed not even the right password helps`()
        async throws
    {
        let authenticator = Authenticator(guesses: self.guesses)
        let users = self.users(try #require(PasswordHash.make(Array("pw".utf8))))
        // A device with an old password.
        for _ in 0..<3 { #expect(await self.check(authenticator, "joe", "old", users) == .failed) }
        for i in 2..<PasswordGuessLimiter.Limit.perNetwork {
            self.fail("x", "\(i)", from: self.home)
        }
        #expect(await self.check(authenticator, "joe", "no", users) == .failed)
        #expect(await self.check(authenticator, "joe", "pw", users) == .tooMany)
        let elsewhere = IPAddress(v4: 1)
        #expect(
            await self.check(authenticator, "joe", "pw", users, from: elsewhere) == .user("joe"))
        for i in 0..<PasswordGuessLimiter.Limit.perUser {
            self.fail("joe", "", from: IPAddress(v4: UInt32(100 + i)))
        }
        #expect(
            await self.check(authenticator, "joe", "pw", users, from: elsewhere) == .user("joe"))
        #expect(
            await self.check(authenticator, "joe", "pw", users, from: IPAddress(v4: 2))
                == .unavailable)
    }

    /// Submits all sign-ins before the first hash ends. Passwords that begin with "pw" are right.
    ///
    /// - Returns: the decisions in the order given, and the passwords in the order of their hashes.
    private func together(
        _ attempts: [(user: String, password: String, address: IPAddress)],
        taking time: Duration = .zero
    ) async throws -> (decisions: [AuthDecision], hashed: [String]) {
        var users = UserFile()
        for name in Set(attempts.map(\.user)) { users.set(name, hash: "stored") }
        let (gate, start) = (self.loop.makePromise(of: Void.self), self.now)
        let (seen, policy) = (Seen(), SignInPolicy(Settings(), users: users))
        let authenticator = Authenticator(guesses: self.guesses) { password, _ in
            try? await gate.futureResult.get()
            seen.hashed.withLock { $0.append(String(decoding: password, as: UTF8.self)) }
            return password.starts(with: "pw".utf8)
        }
        let decisions = attempts.map { attempt in
            let decision = self.loop.makePromise(of: AuthDecision.self)
            authenticator.check(
                Array(attempt.password.utf8), against: policy.credential(of: attempt.user),
                from: attempt.address, on: self.loop,
                clock: { seen.hashed.withLock { $0.isEmpty } ? start : start + time },
                decide: { decision.succeed($0) })
            return decision.futureResult
        }
        gate.succeed()
        let all = try await EventLoopFuture.whenAllSucceed(decisions, on: self.loop).get()
        return (all, seen.hashed.withLock { $0 })
    }

    private final class Seen: Sendable { let hashed = Mutex<[String]>([]) }

    @Test(arguments: [1, 200])
    func `a crowd with right passwords signs in, for one hash a user`(users: Int) async throws {
        let attempts = (0..<200).map { ("user\($0 % users)", "pw", self.home) }
        let (decisions, hashed) = try await self.together(attempts)
        #expect(decisions == attempts.map { .user($0.0) })
        #expect(hashed.count == users)
    }

    @Test func `guesses that arrive together get no more hashes than the limit`() async throws {
        let guesses = (0..<100).map { ("joe", "guess \($0)", self.home) }
        let (decisions, hashed) = try await self.together(guesses + [("joe", "pw", self.home)])
        #expect(hashed.count == PasswordGuessLimiter.Limit.perNetwork && decisions.last == .tooMany)
    }

    @Test func `strangers fill only their own queue, and users at home go first`() async throws {
        self.guesses.noteSuccess(PasswordGuessLimiter.Place("joe", self.home), at: self.now)
        let limit = Authenticator.Limit.waiting
        let crowd = (0..<limit + 2).map { _ in ("jim", "pw", IPAddress(v4: 1)) }
        let (decisions, hashed) = try await self.together(
            [("ann", "pw ann", IPAddress(v4: 2))] + crowd + [("joe", "pw joe", self.home)])
        // The first check may have left the queue already.
        #expect((limit...limit + 1).contains(decisions.dropLast().count { $0 != .unavailable }))
        #expect(decisions.last == .user("joe") && hashed.last == "pw")
    }

    @Test(arguments: [false, true])
    func `a check waits only so long`(isLate: Bool) async throws {
        let time = Authenticator.Limit.timeout - (isLate ? .zero : .nanoseconds(1))
        let (decisions, _) = try await self.together(
            [("ann", "pw", self.home), ("joe", "pw", self.home)], taking: time)
        #expect(decisions == [.user("ann"), isLate ? .unavailable : .user("joe")])
    }

    private func fail(_ user: String, _ password: String, from address: IPAddress) {
        self.guesses.noteFailure(
            HMACSHA256.authenticate(Array("\(user) \(password) \(address)".utf8), key: [1]),
            PasswordGuessLimiter.Place(user, address), at: self.now)
    }
}
