// FailedAttempts.swift - counts each client's refused credentials, for one minute at a time.
//
// Gives     whether to log a refusal, and whether a client's unknown keys are still searched for.
// Never     keeps out a key that this node knows: many clients may share a balancer's address, and
//           a key is too long to be guessed.

import Primitives

struct FailedAttempts {
    static let window = Duration.seconds(60)
    static let searchesPerClient = 100
    static let linesPerClient = 10
    static let linesInAll = 100
    /// Further clients share one count.
    static let clientsMax = 10_000

    /// Never iterated.
    private var counts: [IPAddress?: (searches: Int, lines: Int)] = [:]
    private var lines = 0
    private var endsAt = Instant.zero

    mutating func mayLog(_ address: IPAddress?, now: Instant) -> Bool {
        let client = self.client(address, now)
        guard self.lines < Self.linesInAll, self.counts[client]?.lines ?? 0 < Self.linesPerClient
        else { return false }
        self.lines += 1
        self.counts[client, default: (0, 0)].lines += 1
        return true
    }

    /// Counts a search for an unknown key.
    ///
    /// - Returns: how long the client must wait instead; nil if the search may begin.
    mutating func search(by address: IPAddress?, now: Instant) -> Duration? {
        let client = self.client(address, now)
        guard self.counts[client]?.searches ?? 0 < Self.searchesPerClient else {
            return self.endsAt - now
        }
        self.counts[client, default: (0, 0)].searches += 1
        return nil
    }

    /// Also begins a new window if it is time.
    private mutating func client(_ address: IPAddress?, _ now: Instant) -> IPAddress? {
        if now >= self.endsAt { self = Self(endsAt: now + Self.window) }
        let network = address?.clientNetwork
        return self.counts.count < Self.clientsMax || self.counts[network] != nil ? network : nil
    }

    init(endsAt: Instant = .zero) { self.endsAt = endsAt }
}
