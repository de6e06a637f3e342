// MemoryNeed.swift - how much memory the replicated state may come to need on each node.
//
// Every node holds the queue's state in memory, so mail must be refused before the smallest node
// runs out. The size of the process is a poor guide, because accepted mail grows later, when
// deferrals add replies. This file estimates the future need from counts that the queue maintains
// anyway, multiplied by the sizes in `Cost`.
//
// The state is counted twice, because a node that installs a snapshot holds the old state and the
// new one. At other times, the second half is room for a start, for attempts and for reports. For
// example, a message with one recipient and an encoded row of 400 bytes (450 as allocated) counts
// as 2 * (450 + 256 + 80 + 16) + 64 = 1,668 bytes.
//
// `apply` never reads the estimate. It only affects what nodes propose, so any release may correct
// it.
//
// See       Docs/Internals/Storage.md#memory.

package import QueueModel
import Tables

/// How many more recipients the messages of leased reports may have. Small messages have room of
/// their own, so that a large one does not hold up their reports.
struct ReportRoom {
    private static let smallMax = 100

    private var small = QueueCore.unpackedRecipientsMax
    private var large = QueueCore.unpackedRecipientsMax

    func admits(_ recipients: Int) -> Bool {
        (recipients <= Self.smallMax ? self.small : self.large) > 0
    }

    mutating func take(_ recipients: Int) {
        if recipients <= Self.smallMax {
            self.small -= recipients
        } else {
            self.large -= recipients
        }
    }
}

/// Each constant is the size of one item in bytes, with its indexes but without its texts.
private enum Cost {
    static let message = 256
    static let delivery = 80
    /// A group is a destination, a sender, or a lane between them.
    static let group = 256
    static let report = 160
    static let copy = 200
    static let body = 44
    /// A body of several chunks also needs a list, and an element for each chunk.
    static let chunkList = 256
    static let chunk = 16
    /// A recipient takes this much more during an attempt.
    static let attempt = 64
}

/// A node that installs a snapshot holds the state twice. At other times, the second half is
/// room for a start, for attempts and for reports.
private let copiesInMemory = 2

extension MailQueue {
    /// The bytes that the queued mail needs, even if all of it is deferred.
    package var memoryForMail: Int {
        let sums = self.core.sums
        let waiting = sums.queued + sums.deferred + sums.held + sums.scheduled
        let groups =
            self.core.destinations.count + self.core.turns.lanes.count
            + self.core.turns.senders.count
        // The allocator rounds sizes up, by an eighth on average.
        var bytes = (self.core.messages.blobBytes + self.core.reportBytes) / 8 * 9
        bytes += self.core.messages.count * Cost.message + (waiting + sums.leased) * Cost.delivery
        bytes +=
            groups * Cost.group + sums.reports * Cost.report + self.core.copies.count * Cost.copy
        bytes += self.core.verdicts.otherBytes + sums.recipients * KeptReplies.recipientBytes
        return copiesInMemory * bytes + sums.recipients * Cost.attempt
    }

    /// The part of `memoryForMail` that is charged to a sender. Destinations, replies and waiting
    /// reports are shared, and so belong to nobody.
    func memory(for use: SenderUse) -> Int {
        var bytes = (max(0, use.staticBytes) + use.recipients * MessageRow.recipientBytes) / 8 * 9
        bytes += use.messages * Cost.message + use.deliveries * Cost.delivery
        bytes += use.lanes * Cost.group + use.recipients * KeptReplies.recipientBytes
        return copiesInMemory * bytes + use.recipients * Cost.attempt
    }
}

extension QueueCore {
    /// An unpacked recipient takes several times its memory. So one command that ends recipients
    /// names about this many, and a grant stops when the leased reports have this many.
    static let unpackedRecipientsMax = 8000

    func roomForReports(in roster: NodeRoster) -> ReportRoom {
        var room = ReportRoom()
        for id in roster.sessions.flatMap(\.reports) {
            let slot = self.find(id.message)
            if slot != Slot.none { room.take(self.messages[slot].recipientCount) }
        }
        return room
    }
}

extension ClusterRecords {
    /// The bytes that the tables need. Reading this property visits each table.
    package var memoryForTables: Int {
        copiesInMemory * self.tables.memoryBytes + self.memoryForKeptBodies
    }

    /// The part of `memoryForTables` that these rows take.
    func memory(for use: RowUse, in table: Table) -> Int {
        copiesInMemory * self.tables.memoryBytes(for: use, in: table)
    }

    /// The part of `memoryForTables` that would go with all kept content.
    package var memoryForKept: Int {
        copiesInMemory * self.tables.memoryBytes(of: KeptMessage.table)
            + self.memoryForKeptBodies
    }

    /// Storage has an entry for each body, and one for each chunk of a large body.
    private var memoryForKeptBodies: Int { Self.memory(forBodies: self.keptUsage) }

    static func memory(forBodies usage: KeptUsage) -> Int {
        let chunksMax = usage.bytes / KeptMessage.chunkBytesMin
        return usage.messages * Cost.body + chunksMax * Cost.chunk
            + min(usage.messages, chunksMax) * Cost.chunkList
    }

    /// How many more bytes of pages fit. Tables may take half of the budget, so mail keeps room.
    package func roomForLookupPages(budget: Int) -> Int {
        let unit = 1 << 20
        let cost = self.memory(for: RowUse(bytes: unit), in: LookupPage.table) / unit
        let pages = self.memory(for: self.tables.use(of: LookupPage.table), in: LookupPage.table)
        let free = budget / 8 * 7 - (self.memoryForTables - self.memoryForKept)
        return max(0, min(budget / 2 - pages, free)) / max(1, cost)
    }
}
