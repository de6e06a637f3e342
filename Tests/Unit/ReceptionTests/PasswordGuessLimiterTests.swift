import OpenSSL
import Primitives
import Testing

@testable import Reception

@Suite("Wrong passwords")
struct PasswordGuessLimiterTests {
    private typealias Limit = PasswordGuessLimiter.Limit
    private let limiter = PasswordGuessLimiter()
    private let now = Instant(nanoseconds: 1_000_000_000_000)

    private func place(_ user: String, _ address: UInt32) -> PasswordGuessLimiter.Place {
        PasswordGuessLimiter.Place(user, IPAddress(v4: address))
    }

    private func fail(_ user: String, _ password: Int, from address: UInt32) {
        let guess = HMACSHA256.authenticate(
            Array("\(user) \(password) \(address)".utf8), key: [1])
        self.limiter.noteFailure(guess, self.place(user, address), at: self.now)
    }

    @Test func `one address may guess so often, at whomever, until the window is over`() {
        for i in 0..<Limit.perNetwork {
            #expect(self.limiter.obstacle(self.place("anna", 7), at: self.now) == nil)
            self.fail("user\(i)", 1, from: 7)
        }
        let anna = self.place("anna", 7)
        #expect(self.limiter.obstacle(anna, at: self.now) == .network)
        let end = self.now + Limit.window
        #expect(self.limiter.obstacle(anna, at: end - .nanoseconds(1)) == .network)
        #expect(self.limiter.obstacle(anna, at: end) == nil)
        #expect(self.limiter.obstacle(self.place("anna", 8), at: self.now) == nil)
    }

    @Test func `guesses and homes at other nodes count here, and a repeated guess once`() {
        let (here, now) = (self.limiter, self.now)
        let peer = PasswordGuessLimiter { here.take($0, at: now) }
        peer.noteSuccess(self.place("anna", 1), at: now)
        for i in 0..<Limit.perUser {
            #expect(here.obstacle(self.place("anna", 2), at: now) == nil)
            let (guess, place) = (SHA256.digest([UInt8(i)]), self.place("anna", UInt32(100 + i)))
            peer.noteFailure(guess, place, at: now)
            if i % 2 == 0 { here.noteFailure(guess, place, at: now) }
        }
        #expect(here.obstacle(self.place("anna", 2), at: now) == .user)
        #expect(here.obstacle(self.place("anna", 1), at: now) == nil)
    }

    @Test func `one user may be guessed at so often, from wherever`() {
        for i in 0..<Limit.perUser {
            #expect(self.limiter.obstacle(self.place("anna", 7), at: self.now) == nil)
            self.fail("anna", 1, from: UInt32(100 + i))
        }
        #expect(self.limiter.obstacle(self.place("anna", 7), at: self.now) == .user)
        #expect(self.limiter.obstacle(self.place("bert", 7), at: self.now) == nil)
    }

    @Test func `the same wrong password again counts once`() {
        for _ in 0..<100 { self.fail("carl", 1, from: 7) }
        #expect(self.limiter.obstacle(self.place("bert", 7), at: self.now) == nil)
        for i in 2...Limit.perNetwork { self.fail("carl", i, from: 7) }
        #expect(self.limiter.obstacle(self.place("bert", 7), at: self.now) == .network)
    }

    @Test func `nobody shuts a user out where she has logged in, but she herself`() {
        let home = self.place("anna", 7)
        self.limiter.noteSuccess(home, at: self.now)
        for i in 0..<Limit.perUser { self.fail("anna", 1, from: UInt32(100 + i)) }
        for i in 0..<Limit.perNetwork { self.fail("carl", i, from: 7) }
        #expect(self.limiter.obstacle(home, at: self.now) == nil)
        #expect(self.limiter.obstacle(self.place("anna", 8), at: self.now) == .user)
        #expect(self.limiter.obstacle(self.place("bert", 7), at: self.now) == .network)
        for i in 0..<Limit.perNetwork {
            #expect(self.limiter.obstacle(home, at: self.now) == nil)
            self.fail("anna", i, from: 7)
        }
        #expect(self.limiter.obstacle(home, at: self.now) == .network)
        #expect(self.limiter.isHome(home, at: self.now + Limit.home - .nanoseconds(1)))
        #expect(!self.limiter.isHome(home, at: self.now + Limit.home))
    }

    @Test func `names beyond the rows are not counted until others are over`() {
        var tallies = WindowedCounters<Int>(window: .seconds(10), rows: 2)
        for name in 1...3 { tallies.add(name, at: self.now) }
        #expect((1...3).map { tallies.count($0, at: self.now) } == [1, 1, 0])
        tallies.add(2, at: self.now)
        #expect(tallies.count(2, at: self.now) == 2)
        let later = self.now + .seconds(10)
        tallies.add(3, at: later)
        #expect((1...3).map { tallies.count($0, at: later) } == [0, 0, 1])
    }
}
