// WebhookScheduler.swift - decides which webhook may make a request next.
//
// An endpoint that hangs occupies a connection until its request times out. With a single pool,
// enough such endpoints would stop all webhooks. So webhooks wait in three "lanes": healthy,
// untried, and unhealthy (failing or slow). Each lane is a FIFO queue with its own limit of
// concurrent "turns". A turn covers reading the events, the DNS lookup and the request. The
// operator's webhooks have a fourth lane, so they never wait for a customer's endpoint.
//
// An account has at most `AccountWebhook.slotsMax` turns at once, and at most four in the unhealthy
// lane. For example, if ten endpoints of one account are known to hang, four are retried at a time.
// The other six are parked, and rejoin the lane when one of the account's turns ends. Healthy
// endpoints do not wait for any of them.

import NIOCore
import QueueModel
import Tables

struct WebhookScheduler {
    static let unhealthyPerAccount = 4

    /// Each lane has connections of its own, so that endpoints which hang cannot take all.
    enum Lane: Int, CaseIterable, Sendable {
        /// The last request was confirmed quickly.
        case healthy
        case untried
        /// The last request has failed, or was slow.
        case unhealthy
        case operators
    }

    struct Turn: Equatable, Sendable {
        let key: RowKey
        let account: String
        let lane: Lane
    }

    private struct Share {
        var open = 0
        var unhealthy = 0
        /// These turns became due while the account was at a limit.
        var parked: [Turn] = []
    }

    private let perLane: Int
    private var lines = Lane.allCases.map { _ in CircularBuffer<Turn>() }
    private var open = Lane.allCases.map { _ in 0 }
    /// The share of each account that has an open turn. It is never iterated.
    private var shares: [String: Share] = [:]

    init(perLane: Int) { self.perLane = perLane }

    mutating func add(_ turn: Turn) { self.lines[turn.lane.rawValue].append(turn) }

    /// Each turn must be given to `end`.
    mutating func next() -> Turn? {
        for lane in self.lines.indices {
            while self.open[lane] < self.perLane, let turn = self.lines[lane].popFirst() {
                var share = self.shares[turn.account] ?? Share()
                defer { self.shares[turn.account] = share }
                let isUnhealthy = turn.lane == .unhealthy
                guard share.open < AccountWebhook.slotsMax,
                    !isUnhealthy || share.unhealthy < Self.unhealthyPerAccount
                else {
                    share.parked.append(turn)
                    continue
                }
                share.open += 1
                share.unhealthy += isUnhealthy ? 1 : 0
                self.open[lane] += 1
                return turn
            }
        }
        return nil
    }

    mutating func end(_ turn: Turn) {
        guard var share = self.shares.removeValue(forKey: turn.account) else { return }
        self.open[turn.lane.rawValue] -= 1
        share.open -= 1
        share.unhealthy -= turn.lane == .unhealthy ? 1 : 0
        for parked in share.parked { self.add(parked) }
        share.parked = []
        if share.open > 0 { self.shares[turn.account] = share }
    }
}
