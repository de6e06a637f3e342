// EventStore+Thinning.swift - makes room in the history at the cost of its largest owners.
//
// If a full history deleted its oldest files, one sender's flood would push out everybody's events.
// So the oldest files are rewritten without the events of the largest owners. For example, a shop's
// newsletter fills `history.size` in a day. The shop then has one day of events, while a bank that
// sends a few invoices still has all events of `history.keep`. On a disk that is short of space, an
// owner's queued mail counts too, so the shop's backlog does not cost the bank any event either.
//
// An owner is the party to which mail is charged, such as an account. A sample of 64 blocks
// estimates the owners' sizes, so nothing is counted while there is room. `OwnerLedger` decides how
// much each owner must give up. One call processes about 8 MiB, since new events wait meanwhile. A
// log entry is retained or deleted as a whole, because cursors count its events.
//
// The file CLUSTER.thinned lists the accounts that have lost events, and is written before the
// events are deleted. A reader of such an account gets a `too_old` gap, and also the events that
// remain within that gap. See Docs/Internals/History.md#a-full-history.

import Primitives
import QueueModel
import SMTP
import Storage

struct ThinningProgress {
    /// The newest entry that an account has lost.
    struct Loss {
        var index: UInt64
        var time: Int64
    }

    /// The bytes that each owner must still give up in this pass.
    var owed: [ResourceOwner: Int] = [:]
    /// This pass frees disk space, while the history is within its size.
    var isForDisk = false
    /// The pass has visited the segments up to this log index.
    var position: UInt64 = 0
    var hasDeleted = false
    /// When a pass last found nothing that would free disk space.
    var failedAt: WallTime?
    /// The largest owners when the pass began, as the status names them.
    var summary = ""
    var deletedAt: WallTime?
    /// The keys are the accounts' names in lower case.
    var losses: [String: Loss] = [:]

    var last: UInt64 { self.losses.values.map(\.index).max() ?? 0 }

    /// Returns the part of `range` in which these accounts may lack events. If `names` is nil, all
    /// accounts are considered.
    func gap(in range: IndexRange, of names: Set<String>?) -> Gap? {
        let lost = self.losses.filter { $0.value.index > range.after }
        guard !lost.isEmpty, range.after < range.last else { return nil }
        let wanted = names.map { Set($0.map { $0.lowercased() }) }
        let own = lost.filter { wanted?.contains($0.key) != false }
        guard let newest = own.values.max(by: { $0.index < $1.index }) else { return nil }
        return Gap(
            range: IndexRange(after: range.after, last: min(range.last, newest.index)), from: nil,
            until: WallTime(milliseconds: newest.time), isFirst: true, accounts: Set(own.keys))
    }
}

extension Block {
    /// The bytes of the entries whose log index passes the test.
    func bytes(keeping isKept: (UInt64) -> Bool) throws -> [UInt8] {
        var reader = EntryReader(self.entries)
        var kept: [UInt8] = []
        while let entry = try reader.next() {
            if isKept(entry.index) { kept += self.entries[entry.whole] }
        }
        return kept
    }
}

extension EventStore {
    /// The file that records which owners have lost events is read up to this size.
    private static let lossFileBytesMax: Int = 64 << 20
    /// Even a small segment uses this many bytes of the budget for rewriting.
    private static let segmentCostMin: Int = 16 << 10
    /// Thinning aims to free at least the size of the events divided by this number.
    private static let thinningDivisor: Int = 16

    private static let sampleBlocks = 64
    private static let thinnedBytesPerCall = 8 << 20
    /// A disk can be short of space for days, while the history has nothing more to give.
    private static let pauseAfterFailure = Duration.seconds(10)

    private struct OwnedEntry {
        var index: UInt64
        var time: Int64
        var bytes: Int
        var owners: [ResourceOwner] = []
        var accounts: [String] = []
    }

    private var thinnedName: String { "\(hex(self.cluster.raw)).thinned" }
    var storedBytes: Int { self.segments.reduce(self.transcripts.bytes) { $0 + $1.bytes } }

    func loadThinning() throws(FileFault) {
        self.thinning = ThinningProgress()
        let path = "\(self.folder.path)/\(self.thinnedName)"
        let bytes = try self.folder.files.contents(path, limit: Self.lossFileBytesMax) ?? []
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let fields = line.split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, let index = UInt64(fields[0]), let time = Int64(fields[1])
            else { continue }
            self.thinning.losses[String(fields[2])] = .init(index: index, time: time)
        }
    }

    /// Deletes the oldest events of the largest owners while the size or the disk requires that.
    ///
    /// - Returns: false if that does not keep the size, so that whole segments must go.
    func thin(isOutOfSpace: Bool) throws -> Bool {
        guard self.limits.areKnown, self.isSettled, !isOutOfSpace else {
            return false
        }
        // The segments from before a recovery go first.
        guard self.segments.allSatisfy({ $0.cluster == self.cluster }) else { return true }
        var budget = Self.thinnedBytesPerCall
        while budget > 0 {
            let beyond = self.storedBytes - self.limits.bytes
            let isForDisk = beyond <= 0
            let missing = isForDisk ? try self.missingDiskBytes() : beyond
            guard missing > 0 else { return true }
            if self.thinning.owed.isEmpty || isForDisk != self.thinning.isForDisk {
                self.thinning.isForDisk = isForDisk
                try self.planThinning(freeing: missing)
            }
            let position = self.thinning.position
            guard !self.thinning.owed.isEmpty,
                let segment = self.segments.first(where: {
                    $0.last > position && $0.openSince == nil
                })
            else {
                self.thinning.owed = [:]
                if self.thinning.hasDeleted { continue }
                if isForDisk { self.thinning.failedAt = self.now }
                return isForDisk
            }
            budget -= max(segment.bytes, Self.segmentCostMin)
            self.thinning.position = segment.last
            try self.thin(segment)
        }
        return true
    }

    /// Nothing is missing before the node has said whose mail is on the disk.
    private func missingDiskBytes() throws(FileFault) -> Int {
        guard self.queuedMail != nil else { return 0 }
        if let failedAt = self.thinning.failedAt, failedAt <= self.now,
            self.now - failedAt < Self.pauseAfterFailure
        {
            return 0
        }
        let free = try self.borrowedBytes() + self.folder.files.space(self.folder.path).free
        return self.limits.freeBytesMin - free
    }

    /// One pass frees at least a sixteenth of the history, so that samples are seldom needed.
    private func planThinning(freeing missing: Int) throws {
        let sizes = try self.sampleOwners()
        let mail = self.thinning.isForDisk ? self.queuedMail ?? OwnerLedger() : OwnerLedger()
        var ledger = mail
        var keepers: [ResourceOwner: OwnerLedger] = [:]
        for (owner, bytes) in sizes {
            ledger.add(bytes, to: owner)
            keepers[owner.keeper, default: OwnerLedger()].add(bytes, to: owner)
        }
        let freed = max(missing, (ledger.total - mail.total) / Self.thinningDivisor)
        self.thinning.owed = [:]
        for (keeper, excess) in ledger.excessOfKeepers(over: ledger.total - freed) {
            guard let own = keepers[keeper] else { continue }
            self.thinning.owed.merge(own.excess(over: own.total - excess), uniquingKeysWith: +)
        }
        self.thinning.summary = ledger.summary(of: ledger.total)
        self.thinning.position = 0
        self.thinning.hasDeleted = false
    }

    /// Estimates the bytes that each owner has in the sealed segments.
    private func sampleOwners() throws -> [ResourceOwner: Int] {
        var estimates: [ResourceOwner: Int] = [:]
        let sealed = self.segments.filter { $0.openSince == nil }
        let step = max(1, sealed.reduce(0) { $0 + $1.bytes } / Self.sampleBlocks)
        var offset = step / 2
        for segment in sealed {
            defer { offset -= segment.bytes }
            guard offset < segment.bytes else { continue }
            let blocks = try self.checked(segment) { try segment.table().count }
            var weights: [Int: Int] = [:]
            while offset < segment.bytes {
                weights[offset * blocks / segment.bytes, default: 0] += step
                offset += step
            }
            for (number, weight) in weights where number < blocks {
                let entries = try self.entries(of: segment, blocks: number..<number + 1)
                let total = entries.reduce(0) { $0 + $1.bytes }
                var sizes: [ResourceOwner: Int] = [:]
                for entry in entries { sizes[entry.owners[0], default: 0] += entry.bytes }
                for (owner, bytes) in sizes {
                    estimates[owner, default: 0] += bytes * weight / total
                }
            }
        }
        return estimates
    }

    private func thin(_ segment: Segment) throws {
        let entries = try self.entries(of: segment, blocks: 0..<SegmentIndex.blocksMax)
        let total = entries.reduce(0) { $0 + $1.bytes }
        // Credit is kept in uncompressed bytes, because one entry takes only a few on the disk.
        var credit = self.thinning.owed.mapValues { $0 * total / max(1, segment.bytes) + 1 }
        var deleted: Set<UInt64> = []
        var losses: [String: ThinningProgress.Loss] = [:]
        for entry in entries where entry.owners.allSatisfy({ credit[$0] ?? 0 > 0 }) {
            credit[entry.owners[0], default: 0] -= entry.bytes
            deleted.insert(entry.index)
            for name in entry.accounts {
                losses[name] = .init(index: entry.index, time: entry.time)
            }
        }
        guard !deleted.isEmpty else { return }
        self.thinning.owed = credit.mapValues { $0 * segment.bytes / total }.filter { $1 > 0 }
        self.thinning.hasDeleted = true
        self.thinning.deletedAt = self.now
        try self.store(losses)
        let (after, last) = (segment.after, segment.last)
        try self.rewrite(segment) { [deleted] block in try block.bytes { !deleted.contains($0) } }
        // An erasure that is under way must visit the new files too.
        let rewritten = self.segments.filter { $0.last > after && $0.after < last }
        self.erasure.pass?.segments += rewritten
    }

    private func store(_ new: [String: ThinningProgress.Loss]) throws(FileFault) {
        let losses = self.thinning.losses.filter { $0.value.index > self.floor }
            .merging(new) { $0.index > $1.index ? $0 : $1 }
        let text = losses.map { "\($0.value.index) \($0.value.time) \($0.key)\n" }.sorted().joined()
        try self.folder.files.replace(self.folder.path, self.thinnedName, with: Array(text.utf8))
        self.thinning.losses = losses
    }

    /// A damaged segment is repaired, so that it cannot stop every later pass.
    private func checked<R>(_ segment: Segment, _ read: () throws -> R) throws -> R {
        do {
            return try read()
        } catch let error where Self.isDamage(error) {
            self.repair(segment, after: error)
            throw error
        }
    }

    /// Each entry of the result has at least one owner.
    private func entries(of segment: Segment, blocks: Range<Int>) throws -> [OwnedEntry] {
        try self.checked(segment) {
            let table = try segment.table()
            var found: [OwnedEntry] = []
            for number in blocks.clamped(to: table.indices) {
                let bytes = try segment.block(number, of: table).entries
                var reader = EntryReader(bytes)
                while let entry = try reader.next() {
                    let owned = try self.owners(of: entry, in: bytes)
                    if !owned.owners.isEmpty { found.append(owned) }
                }
            }
            return found
        }
    }

    private func owners(of entry: EntrySpan, in bytes: [UInt8]) throws -> OwnedEntry {
        var owned = OwnedEntry(index: entry.index, time: entry.time, bytes: entry.whole.count)
        var records = RecordReader(entry, in: bytes)
        while try records.next() {
            guard records.isNewMessage else { continue }
            var reader = ByteReader(bytes, range: records.message)
            let details = try MessageDetails(from: &reader)
            let name = details.account.name
            owned.accounts.append(name.lowercased())
            if details.isIncoming {
                let network = IncomingNetwork(receivedFrom: details.client)
                owned.owners.append(ResourceOwner(party: .incoming, member: network.description))
            } else if name.isEmpty {
                owned.owners.append(
                    ResourceOwner(party: .noAccount, member: details.user, stream: details.stream))
            } else {
                let platform = self.platformOfAccount(name)
                owned.owners.append(
                    ResourceOwner(account: name, platform: platform, stream: details.stream))
            }
        }
        return owned
    }
}
