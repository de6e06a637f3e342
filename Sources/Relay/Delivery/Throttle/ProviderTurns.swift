// ProviderTurns.swift - orders the mail that waits on one node for one provider.
//
// A provider allows only a few connections, so mail waits for them. In order of arrival,
// one sender's backlog would delay all other senders. This file uses start-time fair queueing
// instead. Each "batch", which is the mail for one transaction, gets a turn in virtual time, and
// the lowest turn is sent next. A sender's turns follow each other at a distance that depends on
// the sender's weight. A sender without waiting mail starts at the current virtual time.
//
// Each sender has separate virtual times for transactional and bulk mail, and transactional mail
// wins ties. While a sender's bulk mail waits, up to 90 of its transactional batches borrow earlier
// turns. The sender's later bulk mail pays those turns back, so other senders keep their share.
//
// For example, 100 batches of a shop's newsletter wait when the shop sends a login code. The code
// gets the current turn and passes the newsletter. The shop's later bulk mail moves back by one
// turn.
//
// See       MailQueue's Streams.swift (the order of leases); Docs/Internals/Delivery.md#streams.

import DequeModule
import NodeAPI
import QueueModel
import SMTP

struct ProviderTurns {
    private static let passes = UInt64(MailStream.passesPerBulk)
    /// A batch costs this much virtual time, divided by its sender's weight.
    private static let cost = 16 * passes
    /// So many transactional batches may borrow turns from their sender's bulk.
    private static let burst: UInt64 = 90

    private struct Line {
        /// The next batch of each stream starts at this virtual time.
        var transactional: UInt64 = 0
        var bulk: UInt64 = 0
        /// The sender's bulk mail must still pay back this much virtual time.
        var debt: UInt64 = 0
    }

    /// This is the virtual time of the mail that is being served.
    private var now: UInt64 = 0
    /// The key is the sender. The order of the dictionary never matters.
    private var lines: [UInt32: Line] = [:]

    /// A turn is twice the virtual time, and one more for bulk, which thus loses ties.
    var current: UInt64 { 2 * self.now }

    mutating func take(for throttling: Throttling) -> UInt64 {
        var line = self.lines[throttling.sender] ?? Line()
        var start = max(self.now, throttling.isBulk ? line.bulk : line.transactional)
        let rank: UInt64 = throttling.isBulk ? 1 : 0
        let cost = Self.cost / UInt64(max(1, throttling.weight))
        if throttling.isBulk {
            let paid = min(line.debt, Self.passes * cost)
            line.debt -= paid
            line.bulk = start + cost + paid
        } else {
            line.transactional = start + cost
            if line.bulk > self.now {
                let lead = min(start - self.now, Self.burst * cost)
                start -= lead - lead / Self.passes
                line.debt = min(line.debt + cost, Self.burst * cost)
            }
        }
        self.lines[throttling.sender] = line
        return 2 * start + rank
    }

    mutating func serve(_ turn: UInt64) { self.now = max(self.now, turn / 2) }

    /// Drops the senders that are not ahead, or all if no mail waits.
    mutating func forget(all: Bool) {
        let now = self.now
        self.lines = all ? [:] : self.lines.filter { max($1.transactional, $1.bulk) > now }
    }
}

extension RecipientBatch {
    var isBulk: Bool { self.lease?.delivery.work.throttling.isBulk == true }
}

extension Deque<RecipientBatch> {
    /// Keeps the turns ascending.
    ///
    /// A provider's other destinations may have been served far beyond the turns that wait here. So
    /// other mail also passes the first bulk batches whose turn is over, each only so often.
    mutating func insertByTurn(_ batch: consuming RecipientBatch, current: UInt64) {
        var place = self.count
        while place > 0, self[place - 1].turn > batch.turn { place -= 1 }
        let passes = MailStream.passesPerBulk
        if place > 0, self[0].turn < current, !batch.isBulk,
            let late = (0..<Swift.min(place, 2 * Int(passes))).first(where: {
                self[$0].turn < current && self[$0].isBulk && self[$0].passes < passes
            })
        {
            self[late].passes += 1
            batch.turn = self[late].turn
            place = late
        }
        self.insert(batch, at: place)
    }
}
