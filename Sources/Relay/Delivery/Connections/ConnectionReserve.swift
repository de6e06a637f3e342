// ConnectionReserve.swift - stops one sender from using all connections of a node.
//
// A host that stalls holds a connection for minutes, and a sender can name any number of such
// hosts. Connections are therefore counted by owner, which is a sender or its platform. No owner
// is limited until only 9 % of the connections are free. From then on, each owner's limit falls
// with the number of free connections, so the largest owners have to wait first.
//
// For example, a shop writes to 2,000 domains whose hosts never answer RCPT. The shop gets
// 91 % of the connections. A bank's message then takes a connection from the remaining 9 %.
//
// See       FairShare (the rule), ConnectionBudget (its user), MailQueue's LeaseShares.swift.

import DequeModule
import NodeAPI
import Primitives
import QueueModel

struct ConnectionReserve {
    /// This bit of a party's number marks the party's bulk mail. `Sender.party` leaves it clear.
    static let bulkBit: UInt64 = 1
    /// The bits of a party's number above this many hold `Throttling.platform`.
    static let platformShift: UInt64 = 32

    /// The connections of each party and stream.
    private var holdings: [UInt64: Int] = [:]
    /// The sums of `holdings` by platform.
    private var platforms: [UInt64: Int] = [:]

    /// `FairShare` reserves nothing of fewer than 12 units. But one of 10 or 11 connections can be
    /// reserved, since a lone sender then still has 90 %.
    static func share(of capacity: Int, used: Int) -> FairShare {
        let padding = capacity < 10 ? 0 : max(0, 12 - capacity)
        return FairShare(capacity: capacity + padding, used: used + padding)
    }

    mutating func add(_ change: Int, to party: UInt64) {
        func add(to counts: inout [UInt64: Int], _ key: UInt64) {
            let sum = counts[key, default: 0] + change
            counts[key] = sum == 0 ? nil : sum
        }
        add(to: &self.holdings, party)
        let platform = party >> Self.platformShift
        if platform != 0 { add(to: &self.platforms, platform) }
    }

    /// A party's transactional mail is like a small member of that party. It may therefore use half
    /// of the reserve while the party's bulk mail stalls, and other parties keep the other half.
    /// The accounts of a platform are the members of one party in the same way.
    func holding(of party: UInt64) -> FairShare.Holding {
        let transactional = self.holdings[party & ~Self.bulkBit] ?? 0
        let all = transactional + (self.holdings[party | Self.bulkBit] ?? 0)
        let isBulk = party & Self.bulkBit != 0
        let whole = self.platforms[party >> Self.platformShift] ?? all
        return FairShare.Holding(party: whole, member: isBulk ? all : transactional)
    }
}

extension Destination {
    /// The parties of all waiting mail, because a large owner's message may be first in the line.
    var waitingParties: some Collection<UInt64> {
        let (moved, fresh) = (self.moved, self.fresh)
        return (0..<self.waiting).lazy.map {
            $0 < moved.count ? moved[$0].party : fresh[$0 - moved.count].party
        }
    }
}

extension RecipientBatch {
    /// An account and the reports about its mail are one party. So is all incoming mail, and so are
    /// all probes.
    fileprivate var party: UInt64 {
        let sender: UInt32 = self.lease?.delivery.work.throttling.sender ?? 0
        let platform = UInt64(self.lease?.delivery.work.throttling.platform ?? 0)
        let party =
            platform << ConnectionReserve.platformShift | UInt64(Sender.party(ofNumber: sender))
        return self.isBulk ? party | ConnectionReserve.bulkBit : party
    }
}
