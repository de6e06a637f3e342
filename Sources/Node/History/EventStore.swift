// EventStore.swift - stores this node's events in the folder `history`, and expires them.
//
// Events arrive in any order and may repeat: from newly applied log entries, from the replay after
// a restart, and from peers. So the store tracks ranges of the Raft log. A segment is a file of
// compressed blocks that covers one range, and only the ranges that no segment covers are added. A
// gap is simply an uncovered range. It needs no record, which a full disk could not store.
//
// For example, the segments cover the entries 1 to 100 and 151 to 200. `gaps` reports 101 to 150.
// If a peer sends 90 to 160, only 101 to 150 are stored.
//
// Adding events never fails for the caller, because the history must not stop mail:
//
// - A segment that is damaged, has no index after a crash, or cannot be written is renamed to
//   `*.old`. Its valid blocks are added again, and the rest becomes a gap.
// - After a failed write, up to 64 MiB of events wait in memory, and the store retries every 2
//   seconds. Checkpoints wait for the store only during the first 10 seconds.
// - If the disk is nearly full, old segments are deleted, and then new events are dropped.
//
// All calls block, and only one thread may use the store at a time; see `HistoryThread`. Readers
// are in EventStore+Reading.swift, and Docs/Internals/History.md has the design.

import Glibc
package import Primitives
package import SMTP
package import Storage

package struct HistoryLimits: Equatable, Sendable {
    /// This limits the size of a segment, however large the history is.
    private static let largestSegmentBytes: Int = 4 << 20
    /// Expiry deletes whole segments, so the limits of size and age each span this many segments.
    private static let segmentsPerLimit: Int = 16

    package var keep: Duration
    package var bytes: Int
    /// With less free space, events are deleted.
    package var freeBytesMin: Int
    /// The small owners' events stay until the free space is this far below `freeBytesMin`. From
    /// then on, all owners lose events, and new events are given up.
    package var sparingBytes = 0
    /// While this is false, `keep` and `bytes` may not be the operator's, and delete nothing.
    package var areKnown = true

    package init(keep: Duration, bytes: Int, freeBytesMin: Int) {
        self.keep = keep
        self.bytes = bytes
        self.freeBytesMin = freeBytesMin
    }

    package var lastFreeBytes: Int { self.freeBytesMin - self.sparingBytes }
    var segmentBytes: Int { min(Self.largestSegmentBytes, self.bytes / Self.segmentsPerLimit) }
    var segmentTime: Duration { self.keep / Self.segmentsPerLimit }
}

package struct HistoryStatus: Equatable, Sendable {
    package var bytes = 0
    package var gaps: [Gap] = []
    /// There is space for the events of gaps.
    package var mayFetch = false
    package var isOutOfSpace = false
    /// The largest owners, if events were deleted early in the last ten minutes.
    package var largestOwners: String?
    /// Failures since the last status.
    package var errors: [String] = []

    package init() {}
}

package final class EventStore {
    /// A file that stores a log index has a u64 and its checksum.
    private static let indexFileBytes: Int = 12
    /// The status lists the largest owners for this long after they have lost events.
    private static let thinningReportTime: Duration = .seconds(600)

    /// After a failure, nothing is written for this long.
    private static let restTime = Duration.seconds(2)
    /// A checkpoint does not wait for a failure that has lasted this long.
    private static let gracePeriod = Duration.seconds(10)
    private static let heldBytesMax = 64 << 20
    /// One segment is open for new events, and one for filling a gap.
    private static let openMax = 2

    package var limits: HistoryLimits
    /// Space that will be free again shortly. No event is given up for it.
    package var borrowedBytes: @Sendable () -> Int = { 0 }
    /// Gives an account's platform, or an empty name.
    package var platformOfAccount: @Sendable (String) -> String = { _ in "" }
    /// The bytes of queued mail by owner. The node sets this only while its disk is nearly short.
    package var queuedMail: OwnerLedger?
    let folder: SegmentFolder
    let transcripts: TranscriptStore
    var thinning = ThinningProgress()
    var erasure = ErasureProgress()
    /// The segments are sorted by `last`. Segments of other clusters date from before a recovery.
    private(set) var segments: [Segment] = []
    private var open: [Segment] = []
    /// Files whose valid blocks must be added again.
    private var setAside: [(path: String, cluster: ClusterID)] = []
    /// A reader has met damage, which may be behind a valid crc.
    private var isSuspicious = false
    /// Entries that wait for a failure to pass.
    private var held: [(cluster: ClusterID, block: Block)] = []
    private var heldBytes = 0
    private var failingSince: WallTime?
    package private(set) var cluster = ClusterID(raw: 0)
    /// The last entry that is known to be committed.
    package private(set) var end: UInt64 = 0
    /// Entries up to here were deleted because of `limits`, and are not fetched again.
    private(set) var floor: UInt64 = 0
    private var status = HistoryStatus()
    private var restsUntil = WallTime(milliseconds: 0)
    private(set) var isLoaded = false
    private(set) var now: WallTime

    package init(directory: String, files: any FileSystem, limits: HistoryLimits, now: WallTime) {
        self.folder = SegmentFolder(directory, files)
        self.transcripts = TranscriptStore(self.folder)
        self.limits = limits
        self.now = now
        self.attempt { try self.salvage() }
    }

    private func load() throws {
        (self.segments, self.setAside) = ([], [])
        try self.folder.files.makeDirectory(self.folder.path)
        try self.folder.files.syncDirectory(self.folder.path + "/..")
        let names = try self.folder.files.list(self.folder.path)
        let all = Set(names)
        for name in names {
            let path = "\(self.folder.path)/\(name)"
            if name.hasSuffix(".old"), let cluster = UInt64(name.prefix(16), radix: 16) {
                self.setAside.append((path, ClusterID(raw: cluster)))
            } else if name.hasSuffix(".new")
                || name.hasSuffix(".idx") && !all.contains(name.dropLast(3) + "seg")
            {
                try self.folder.remove(path)
            } else if let segment = Segment(fileName: name, in: self.folder) {
                do {
                    try segment.load()
                    self.segments.append(segment)
                } catch let error where Self.isDamage(error) {
                    try self.putAside(segment)
                }
            }
        }
        self.segments.sort { $0.last < $1.last }
        try self.transcripts.load(names) { self.note($0) }
        self.isLoaded = true
    }

    // MARK: Adding.

    /// Adds entries that this node has applied. `span` is their part of `bytes`.
    package func add(
        _ range: IndexRange, of cluster: ClusterID, _ bytes: [UInt8], span: Range<Int>? = nil
    ) {
        if cluster != self.cluster { self.use(cluster) }
        self.end = max(self.end, range.last)
        if self.attempt({ try self.insert(range, of: cluster, bytes, span) }) { return }
        self.hold(Block(range: range, entries: Array(bytes[span ?? bytes.indices])), of: cluster)
    }

    private func hold(_ block: Block, of cluster: ClusterID) {
        guard block.range.after < block.range.last, self.heldBytes < Self.heldBytesMax else {
            return
        }
        self.held.append((cluster, block))
        self.heldBytes += block.entries.count + Block.headerBytes
    }

    /// No events wait to be stored again, so a gap is real.
    var isSettled: Bool { self.isLoaded && self.setAside.isEmpty && self.held.isEmpty }

    /// Adds blocks from a peer's `export`.
    ///
    /// - Returns: whether any was valid and missing; nil if nothing can be stored now.
    package func add(blocks: [UInt8]) -> Bool? {
        let before = self.gaps
        let isStored = self.attempt {
            try Block.forEach(in: blocks) { block in
                guard block.isWellFormed(thoroughly: true) else { return }
                let last = min(block.range.last, self.end)
                let range = IndexRange(after: block.range.after, last: last)
                try self.insert(range, of: self.cluster, block.entries, nil)
            }
        }
        return isStored && !self.status.isOutOfSpace ? before != self.gaps : nil
    }

    private func use(_ cluster: ClusterID) {
        self.cluster = cluster
        self.floor = self.readIndex("floor")
        self.end = max(self.floor, self.own.last?.last ?? 0)
        self.erasure.done = self.readIndex("erased")
        self.erasure.pass = nil
        do { try self.loadThinning() } catch { self.note(error) }
    }

    /// Returns 0 if the file is missing or damaged. The work that the file recorded is then
    /// repeated.
    private func readIndex(_ suffix: String) -> UInt64 {
        do {
            let path = "\(self.folder.path)/\(hex(self.cluster.raw)).\(suffix)"
            guard let bytes = try self.folder.files.contents(path, limit: Self.indexFileBytes)
            else { return 0 }
            var reader = ByteReader(bytes)
            let index = try reader.u64()
            return try reader.u32() == CRC32C.checksum(Array(bytes[..<8])) ? index : 0
        } catch {
            self.note(error)
            return 0
        }
    }

    func write(_ index: UInt64, as suffix: String) throws(FileFault) {
        var writer = ByteWriter()
        writer.u64(index)
        writer.u32(CRC32C.checksum(writer.bytes))
        try self.folder.files.replace(
            self.folder.path, "\(hex(self.cluster.raw)).\(suffix)", with: writer.bytes)
    }

    private func insert(
        _ range: IndexRange, of cluster: ClusterID, _ bytes: [UInt8], _ span: Range<Int>?,
        isErased: Bool = false
    ) throws {
        guard !self.status.isOutOfSpace else { return }
        for part in self.missing(range, of: cluster) {
            if !isErased {
                try self.reopenErasures(after: cluster == self.cluster ? part.after : 0)
            }
            var entries = EntryReader(bytes, range: span)
            var segment = try self.segment(after: part.after, of: cluster)
            defer { self.sort() }
            while let entry = try entries.next(), entry.index <= part.last {
                guard entry.index > segment.last else { continue }
                if self.isFull(segment) {
                    segment = try self.segment(after: segment.last, of: cluster)
                }
                try segment.add(entry, of: bytes)
            }
            segment.advance(to: part.last)
        }
    }

    private func sort() {
        if zip(self.segments, self.segments.dropFirst()).contains(where: { $0.last > $1.last }) {
            self.segments.sort { $0.last < $1.last }
        }
    }

    private func isFull(_ segment: Segment) -> Bool {
        segment.bytes >= self.limits.segmentBytes || segment.isOutOfBlocks
    }

    /// The open segment that continues after this index.
    private func segment(after: UInt64, of cluster: ClusterID) throws(FileFault) -> Segment {
        if let place = self.open.firstIndex(where: { $0.cluster == cluster && $0.last == after }) {
            let found = self.open.remove(at: place)
            self.open.append(found)
            if !self.isFull(found) { return found }
            try self.seal(found)
        }
        if self.open.count == Self.openMax { try self.seal(self.open[0]) }
        let segment = Segment(cluster, after: after, in: self.folder)
        try segment.create(at: self.now)
        self.open.append(segment)
        self.segments.append(segment)
        return segment
    }

    private func seal(_ segment: Segment) throws(FileFault) {
        try segment.seal()
        self.open.removeAll { $0 === segment }
    }

    /// Makes all that was added durable.
    ///
    /// - Returns: false after a failure that may pass soon. Call again then.
    @discardableResult
    package func sync() -> Bool {
        let isSynced = self.attempt {
            try self.salvage()
            for segment in self.open { try segment.sync() }
        }
        return isSynced || self.status.isOutOfSpace
            || self.now - (self.failingSince ?? self.now) >= Self.gracePeriod
    }

    package func close() {
        self.attempt { for segment in self.open { try self.seal(segment) } }
    }

    // MARK: Gaps.

    var own: [Segment] { self.segments.filter { $0.cluster == self.cluster } }

    private func missing(_ range: IndexRange, of cluster: ClusterID) -> [IndexRange] {
        var after = cluster == self.cluster ? max(range.after, self.floor) : range.after
        var found: [IndexRange] = []
        // Segments overlap only if an operator has copied some.
        let later = self.segments.reversed().prefix { $0.last > after }
        for segment in later.filter({ $0.cluster == cluster }).sorted(by: { $0.after < $1.after })
        where segment.after < range.last {
            if segment.after > after { found.append(IndexRange(after: after, last: segment.after)) }
            after = max(after, segment.last)
        }
        return after < range.last ? found + [IndexRange(after: after, last: range.last)] : found
    }

    package var gaps: [Gap] {
        self.missing(IndexRange(after: self.floor, last: self.end), of: self.cluster).map(self.gap)
    }

    func gap(_ range: IndexRange) -> Gap {
        let own = self.own
        let before = own.last { $0.last <= range.after && $0.index.oldest > 0 }
        let behind = own.first { $0.after >= range.last && $0.index.oldest > 0 }
        return Gap(
            range: range, from: before.map { WallTime(milliseconds: $0.index.newest) },
            until: behind.map { WallTime(milliseconds: $0.index.oldest) },
            isFirst: range.after <= self.floor)
    }

    // MARK: Upkeep.

    /// Call about once a second. Writes the newest events, and deletes what is beyond the limits.
    package func upkeep(at now: WallTime) -> HistoryStatus {
        // A clock that is set back must not lengthen the pause after a failure.
        (self.now, self.restsUntil) = (now, min(self.restsUntil, now + Self.restTime))
        if !self.isLoaded, self.attempt({}) {
            let end = self.end
            self.use(self.cluster)
            self.end = max(end, self.end)
        }
        do { try self.limitTranscripts() } catch { self.note(error) }
        var isThinning = false
        self.attempt { isThinning = try self.thin(isOutOfSpace: self.status.isOutOfSpace) }
        let isRecent = self.thinning.deletedAt.map { now - $0 < Self.thinningReportTime } ?? false
        self.status.largestOwners = isRecent ? self.thinning.summary : nil
        do { try self.makeRoom(isThinning: isThinning) } catch { self.note(error) }
        let isWorking = self.attempt {
            try self.salvage()
            for segment in self.open {
                let isOld = now - (segment.openSince ?? now) >= self.limits.segmentTime
                if isOld { try self.seal(segment) } else { try segment.write(isFinal: false) }
            }
        }
        if isWorking { self.failingSince = nil }
        self.status.bytes = self.storedBytes
        self.status.gaps = self.gaps
        defer { self.status.errors = [] }
        return self.status
    }

    /// - Parameter isThinning: the size is kept by deleting the largest owners' events instead.
    private func makeRoom(isThinning: Bool) throws(FileFault) {
        guard self.isLoaded else { return }
        var free = try self.borrowedBytes() + self.folder.files.space(self.folder.path).free
        var bytes = self.storedBytes
        let (cutoff, floor) = (self.now.milliseconds - self.limits.keep.inMilliseconds, self.floor)
        var keepsOwn = false
        let thinned = self.thinning.last
        for segment in self.segments.filter({ $0.cluster != self.cluster }) + self.own {
            let isOwn = segment.cluster == self.cluster
            let isEmptied = isOwn && segment.index.oldest == 0 && segment.after < thinned
            let isOld = segment.openSince == nil && (segment.index.newest < cutoff || isEmptied)
            let isLarge = bytes > self.limits.bytes && !(isOwn && isThinning)
            let isBeyond = self.limits.areKnown && (isLarge || isOld && !keepsOwn)
            let freeMin = isOwn ? self.limits.lastFreeBytes : self.limits.freeBytesMin
            guard isBeyond || free < freeMin else {
                keepsOwn = isOwn
                continue
            }
            (bytes, free) = (bytes - segment.bytes, free + segment.bytes)
            self.forget(segment)
            try self.folder.remove(segment.path)
            try self.folder.remove(segment.indexPath)
            if isOwn, isBeyond { self.floor = max(self.floor, segment.last) }
        }
        self.status.isOutOfSpace = free < self.limits.lastFreeBytes
        self.status.mayFetch = free >= self.limits.freeBytesMin / 3 * 4
        if self.status.isOutOfSpace { (self.held, self.heldBytes) = ([], 0) }
        while self.status.isOutOfSpace, let file = self.setAside.popLast() {
            try self.folder.remove(file.path)
        }
        if self.floor > floor { try self.write(self.floor, as: "floor") }
    }

    // MARK: Failures.

    static func isDamage(_ error: any Error) -> Bool {
        (error as? FileFault).map { $0.errno == EIO || $0.errno == ENOENT } ?? true
    }

    func note(_ error: any Error) {
        let text = (error as? FileFault).map {
            "\($0.operation) \($0.path): \(errorText($0.errno))"
        }
        self.status.errors.append(text ?? "a file in \(self.folder.path) is damaged")
    }

    /// Returns whether `body` ran to its end. A failure leaves the open files in an unknown state.
    @discardableResult
    func attempt(_ body: () throws -> Void) -> Bool {
        guard self.now >= self.restsUntil else { return false }
        do {
            if !self.isLoaded { try self.load() }
            try body()
            return true
        } catch {
            self.note(error)
            self.restsUntil = self.now + Self.restTime
            self.failingSince = self.failingSince ?? self.now
            for segment in self.open {
                do { try self.putAside(segment) } catch { self.note(error) }
            }
            return false
        }
    }

    /// Replaces a segment that a reader found damaged by its valid blocks.
    func repair(_ segment: Segment, after error: any Error) {
        self.note(error)
        self.isSuspicious = true
        do { try self.putAside(segment) } catch { self.note(error) }
        self.attempt { try self.salvage() }
    }

    /// Replaces a synced segment as `repair` does, with other entries in its blocks.
    func rewrite(_ segment: Segment, _ entries: @escaping (Block) throws -> [UInt8]) throws {
        let wasSealed = segment.openSince == nil
        try self.putAside(segment)
        try self.salvage(erasing: entries)
        if wasSealed, let new = self.open.last { try self.seal(new) }
    }

    private func forget(_ segment: Segment) {
        segment.abandon()
        self.segments.removeAll { $0 === segment }
        self.open.removeAll { $0 === segment }
    }

    private func putAside(_ segment: Segment) throws(FileFault) {
        if let tail = segment.tail { self.hold(tail, of: segment.cluster) }
        self.forget(segment)
        try self.folder.remove(segment.indexPath)
        guard self.folder.files.exists(segment.path) else { return }
        var number = 1
        while self.folder.files.exists("\(segment.path).\(number).old") { number += 1 }
        let path = "\(segment.path).\(number).old"
        try self.folder.files.rename(segment.path, to: path)
        self.setAside.append((path, segment.cluster))
        // The rename must be durable before a new segment takes the old name.
        try self.folder.files.syncDirectory(self.folder.path)
    }

    /// Adds what is set aside or held. A file is removed only when its blocks are durable again.
    private func salvage(erasing: ((Block) throws -> [UInt8])? = nil) throws {
        while self.isLoaded, !self.status.isOutOfSpace, let (path, cluster) = self.setAside.first {
            var bytes: [UInt8] = []
            do {
                bytes = try self.folder.files.contents(path, limit: 2 * Block.contentBytesMax) ?? []
            } catch {
                guard Self.isDamage(error) || error.isTooLarge else { throw error }
                self.note(error)
            }
            try Block.forEach(in: bytes) { block in
                guard block.isWellFormed(thoroughly: self.isSuspicious) else { return }
                let entries = try erasing?(block) ?? block.entries
                try self.insert(block.range, of: cluster, entries, nil, isErased: erasing != nil)
            }
            for segment in self.open { try segment.sync() }
            try self.folder.remove(path)
            self.setAside.removeFirst()
        }
        self.isSuspicious = false
        while let (cluster, block) = self.held.first {
            if block.isWellFormed(thoroughly: false) {
                try self.insert(block.range, of: cluster, block.entries, nil)
            }
            self.held.removeFirst()
            self.heldBytes -= block.entries.count + Block.headerBytes
        }
    }

    func encode(_ block: Block) -> [UInt8] { self.folder.encoder.encode(block) }
}
