// PasswordGuessLimiter.swift - limits password guessing per user and per network.
//
// A limit per network alone does not stop an attacker who has many addresses. A limit per user
// alone lets anybody lock that user out. So these rules apply, over a window of 10 minutes:
//
// - A network is blocked after 10 wrong passwords. A user is blocked after 20 from all networks.
// - A network from which a user has logged in within 7 days is a "home" of that user. At a home,
//   only the wrong passwords for that user from that network are counted, up to 10.
// - The same wrong password for a user from one network is counted once, because a device with an
//   outdated password is not guessing.
//
// For example, a botnet tries 20 passwords for Ann. Her name is then blocked on new networks, but
// she can still log in from her office, where she logged in yesterday.
//
// Each node reports wrong passwords and homes to its peers, so the limits apply across the cluster.
// Nothing is stored on disk. A full table drops its expired rows. If it is still full, new homes
// evict old ones, and guesses from further networks count only against the user.

import MailPolicy
import NodeAPI
import OpenSSL
import Primitives
import Synchronization

final class PasswordGuessLimiter: Sendable {
    enum Limit {
        /// One network may send this many wrong passwords within `window`.
        static let perNetwork = 10
        /// All networks together may send this many wrong passwords for one user within `window`.
        static let perUser = 20
        static let window = Duration.seconds(600)
        /// How long a network remains a user's home after a login.
        static let home = Duration.seconds(7 * 86_400)
        /// A home is renewed, and told to the peers again, after this time.
        static let homeRenewal = Duration.seconds(600)
        /// Each table has at most this many rows.
        static let rows = 50_000
    }

    enum Obstacle {
        case network
        case user
    }

    /// A user and a client network (`clientNetwork`).
    struct Place: Hashable {
        /// The name is hashed, because the client chooses the name and its length.
        var user: UInt64
        var network: IPAddress

        init(_ user: String, _ address: IPAddress) {
            self.user = SHA256.digest(Array(user.utf8)).a
            self.network = address.clientNetwork
        }

        init(_ note: SignInNote) { (self.user, self.network) = (note.user, note.network) }
    }

    private struct State {
        var homes: [Place: Instant] = [:]
        var wrong: [UInt64: Instant] = [:]
        var byHome = WindowedCounters<Place>(window: Limit.window, rows: Limit.rows)
        var byNetwork = WindowedCounters<IPAddress>(window: Limit.window, rows: Limit.rows)
        var byUser = WindowedCounters<UInt64>(window: Limit.window, rows: Limit.rows)

        func isHome(_ place: Place, at now: Instant) -> Bool {
            self.homes[place].map { now - $0 < Limit.home } ?? false
        }
    }
    private let state = Mutex(State())
    private let share: @Sendable (SignInNote) -> Void

    /// - Parameter share: tells the peers.
    init(share: @escaping @Sendable (SignInNote) -> Void = { _ in }) { self.share = share }

    /// The limit that blocks a password check, if any.
    func obstacle(_ place: Place, at now: Instant) -> Obstacle? {
        self.state.withLock { state in
            if state.isHome(place, at: now) {
                return state.byHome.count(place, at: now) >= Limit.perNetwork ? .network : nil
            }
            if state.byNetwork.count(place.network, at: now) >= Limit.perNetwork { return .network }
            return state.byUser.count(place.user, at: now) >= Limit.perUser ? .user : nil
        }
    }

    /// Whether the user has recently logged in from this network.
    func isHome(_ place: Place, at now: Instant) -> Bool {
        self.state.withLock { $0.isHome(place, at: now) }
    }

    /// Whether this password was wrong within `window`.
    ///
    /// - Parameter guess: a digest of the user, the stored hash, the password and the network.
    func isKnownWrong(_ guess: Digest256, at now: Instant) -> Bool {
        self.state.withLock { state in
            state.wrong[guess.a].map { now - $0 < Limit.window } ?? false
        }
    }

    func noteSuccess(_ place: Place, at now: Instant) {
        let note = SignInNote(user: place.user, network: place.network, guess: nil)
        if self.take(note, at: now) { self.share(note) }
    }

    /// Records a wrong password. Repeats of the same one do not count.
    func noteFailure(_ guess: Digest256, _ place: Place, at now: Instant) {
        let note = SignInNote(user: place.user, network: place.network, guess: guess.a)
        if self.take(note, at: now) { self.share(note) }
    }

    /// Records a sign-in at this node or a peer. Returns whether it was news.
    @discardableResult
    func take(_ note: SignInNote, at now: Instant) -> Bool {
        let place = Place(note)
        return self.state.withLock { state in
            guard let guess = note.guess else {
                if let last = state.homes[place], now - last < Limit.homeRenewal { return false }
                if state.homes[place] == nil, state.homes.count >= Limit.rows {
                    Self.makeRoom(in: &state.homes, at: now, for: Limit.home)
                }
                state.homes[place] = now
                return true
            }
            if let last = state.wrong[guess], now - last < Limit.window { return false }
            if state.wrong.count >= Limit.rows {
                Self.makeRoom(in: &state.wrong, at: now, for: Limit.window)
            }
            state.wrong[guess] = now
            if state.isHome(place, at: now) {
                state.byHome.add(place, at: now)
            } else {
                state.byNetwork.add(place.network, at: now)
                state.byUser.add(place.user, at: now)
            }
            return true
        }
    }

    /// Removes expired rows, then the older half if the table is still over half full. The cost is
    /// amortized over many insertions.
    private static func makeRoom<Key>(
        in rows: inout [Key: Instant], at now: Instant, for time: Duration
    ) {
        rows = rows.filter { now - $0.value < time }
        guard rows.count > Limit.rows / 2 else { return }
        let middle = rows.values.sorted()[rows.count / 2]
        rows = rows.filter { $0.value > middle }
    }
}
