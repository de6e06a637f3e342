// GuessLimiter.swift - limits password guessing per user and per network.
//
// Rule      1 The same wrong password for a user from one network counts once, because a device
//           with an outdated password is not guessing.
//           2 A network is blocked after `perNetwork` guesses. A user is blocked after `perUser`
//           guesses from all networks together.
//           3 A network from which a user has logged in is a *home* of that user. There, only
//           guesses for that user from that network count.
// Limits    `Limit`. A full table drops expired rows. If it stays full, new homes evict old ones,
//           and guesses from further networks count only against the user.

import OpenSSL
import Primitives
import Synchronization

final class GuessLimiter: Sendable {
    enum Limit {
        /// Wrong passwords from one network within `window`.
        static let perNetwork = 10
        /// Wrong passwords of one user within `window`, from all networks.
        static let perUser = 20
        static let window = Duration.seconds(600)
        /// How long a network remains a user's home after a login.
        static let home = Duration.seconds(7 * 86_400)
        /// Rows of each table.
        static let rows = 50_000
    }

    enum Obstacle {
        case network
        case user
    }

    /// A user and a client network (`RateLimiter.network`).
    struct Place: Hashable {
        var user: String
        var network: IPAddress

        init(_ user: String, _ address: IPAddress) {
            self.user = user
            self.network = RateLimiter.network(address)
        }
    }

    private struct State {
        var homes: [Place: Instant] = [:]
        var wrong: [Digest256: Instant] = [:]
        var byHome = Tallies<Place>(window: Limit.window, rows: Limit.rows)
        var byNetwork = Tallies<IPAddress>(window: Limit.window, rows: Limit.rows)
        var byUser = Tallies<String>(window: Limit.window, rows: Limit.rows)

        func isHome(_ place: Place, at now: Instant) -> Bool {
            self.homes[place].map { now - $0 < Limit.home } ?? false
        }
    }
    private let state = Mutex(State())

    init() {}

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
            state.wrong[guess].map { now - $0 < Limit.window } ?? false
        }
    }

    func noteSuccess(_ place: Place, at now: Instant) {
        self.state.withLock { state in
            if state.homes[place] == nil, state.homes.count >= Limit.rows {
                Self.makeRoom(in: &state.homes, at: now, for: Limit.home)
            }
            state.homes[place] = now
        }
    }

    /// Records a wrong password. Repeats of the same one do not count.
    func noteFailure(_ guess: Digest256, _ place: Place, at now: Instant) {
        self.state.withLock { state in
            if let last = state.wrong[guess], now - last < Limit.window { return }
            if state.wrong.count >= Limit.rows {
                Self.makeRoom(in: &state.wrong, at: now, for: Limit.window)
            }
            state.wrong[guess] = now
            if state.isHome(place, at: now) { return state.byHome.add(place, at: now) }
            state.byNetwork.add(place.network, at: now)
            state.byUser.add(place.user, at: now)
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
