// FirstCopies.swift - the messages whose clients may send them again, by their fingerprints.
//
// A message is listed from its Enqueue until its node reports that the client has had the reply.
// If that report does not come, the message is in doubt, and stays for some hours. The next message
// with the same fingerprint claims it, as its only repeat.
//
// Limits    without room, a new message is not listed, and the oldest doubt ends early.
// Format    varint count; of each message its queue id, 16 bytes, an optional end of the doubt, a
//           Boolean and an optional queue id; then the list of the messages that have absorbed.
// See       Repeats.swift, which applies the consequences to the queue.

import Primitives
import QueueModel
import SMTP

struct FirstCopies {
    struct Entry {
        fileprivate let digest: Fingerprint.Digest
        fileprivate var doubtEnd: QueueTime?
        /// The message has left the queue, and all its recipients have it.
        fileprivate(set) var isDelivered = false
        fileprivate(set) var claimant: QueueID?
    }

    /// A cluster at its limit accepts about half as many messages before it reports their replies.
    static let entriesMax = 32_768
    static let doubtsMax = Self.entriesMax / 2
    /// A client may try again four hours after it has noticed the failure.
    static let doubtTime = Duration.seconds(4 * 3600 + 600)

    /// These four are only iterated in sorted order.
    private var entries: [QueueID: Entry] = [:]
    private var unclaimed: [Fingerprint.Digest: QueueID] = [:]
    private var claimants: Set<QueueID> = []
    /// The queued messages that have absorbed a repeat.
    private var absorbers: Set<QueueID> = []
    /// The entries in doubt, ordered by the end of the doubt.
    private var doubts: [(end: QueueTime, id: QueueID)] = []
    /// The entries that are in doubt and claimed, in ascending order.
    private(set) var undecided: [QueueID] = []
    /// These two are not state, since each entry of the log ends with both cleared.
    private var released: [QueueID] = []
    private var hasNews = false

    subscript(id: QueueID) -> Entry? { self.entries[id] }

    func hasAbsorbed(_ id: QueueID) -> Bool { self.absorbers.contains(id) }

    /// Whether the message waits for the decision about its first copy.
    func isClaimant(_ id: QueueID) -> Bool { self.claimants.contains(id) }

    var mayAbsorb: Bool { self.absorbers.count < Self.entriesMax }

    /// Whether `takeNews` or `takeReleased` may have something.
    var needsSettling: Bool { !self.undecided.isEmpty || !self.released.isEmpty }

    // MARK: Changes

    /// Notes a new message, and returns whether it has claimed an earlier one.
    mutating func arrive(_ id: QueueID, _ fingerprint: Fingerprint) -> Bool {
        let first = self.unclaimed.removeValue(forKey: fingerprint.digest)
        if let first {
            self.entries[first]?.claimant = id
            self.claimants.insert(id)
            if self.entries[first]?.doubtEnd != nil { self.addUndecided(first) }
        }
        if fingerprint.isFresh, self.entries.count < Self.entriesMax {
            self.entries[id] = Entry(digest: fingerprint.digest)
            self.unclaimed[fingerprint.digest] = id
        }
        return first != nil
    }

    mutating func doubt(_ id: QueueID, at now: QueueTime) {
        guard let entry = self[id], entry.doubtEnd == nil else { return }
        self.entries[id]?.doubtEnd = now + Self.doubtTime
        self.listDoubt(id, until: now + Self.doubtTime, isClaimed: entry.claimant != nil)
        if self.doubts.count > Self.doubtsMax { self.forget(self.doubts[0].id) }
    }

    private mutating func listDoubt(_ id: QueueID, until end: QueueTime, isClaimed: Bool) {
        self.doubts.insert((end, id), at: self.doubts.partitionIndex { $0 >= (end, id) })
        if isClaimed { self.addUndecided(id) }
    }

    private mutating func addUndecided(_ id: QueueID) {
        self.undecided.insert(id, at: self.undecided.partitionIndex { $0 >= id })
        self.hasNews = true
    }

    /// The message absorbs nothing, so its claimant is released.
    mutating func forget(_ id: QueueID) {
        guard !self.entries.isEmpty, let entry = self.entries.removeValue(forKey: id) else {
            return
        }
        if let claimant = entry.claimant {
            self.claimants.remove(claimant)
            self.released.append(claimant)
        } else {
            self.unclaimed[entry.digest] = nil
        }
        guard let end = entry.doubtEnd else { return }
        self.doubts.remove(at: self.doubts.partitionIndex { $0 >= (end, id) })
        if entry.claimant != nil {
            self.undecided.remove(at: self.undecided.partitionIndex { $0 >= id })
        }
    }

    mutating func forgetAll() {
        for id in self.entries.keys.sorted() { self.forget(id) }
    }

    mutating func noteAbsorption(by id: QueueID) {
        if self[id]?.isDelivered == false { self.absorbers.insert(id) }
    }

    /// The message has left the queue.
    mutating func finish(_ id: QueueID, isDelivered: Bool) {
        if !self.absorbers.isEmpty { self.absorbers.remove(id) }
        guard isDelivered else { return self.forget(id) }
        guard let index = self.entries.index(forKey: id) else { return }
        self.entries.values[index].isDelivered = true
        if self.entries.values[index].claimant != nil { self.hasNews = true }
    }

    /// The session reports no further replies.
    ///
    /// - Parameter isSudden: its node has not closed it, so the last replies may be lost.
    mutating func close(_ session: SessionID, isSudden: Bool, at now: QueueTime) {
        let open = self.entries.filter { $0.key.session == session && $0.value.doubtEnd == nil }
        for (id, entry) in open.sorted(by: { $0.key < $1.key }) {
            // A repeat that the same node has accepted cannot be due to that node's failure.
            if isSudden, entry.claimant?.session != session {
                self.doubt(id, at: now)
            } else {
                self.forget(id)
            }
        }
    }

    mutating func endDoubts(at now: QueueTime) {
        while let first = self.doubts.first, first.end <= now { self.forget(first.id) }
    }

    /// Whether an undecided entry is new or has been delivered.
    mutating func takeNews() -> Bool {
        defer { self.hasNews = false }
        return self.hasNews
    }

    /// A claimant that need not wait any more.
    mutating func takeReleased() -> QueueID? { self.released.popLast() }

    // MARK: Checkpoints

    /// Writes nothing if no message is listed.
    func encode(into writer: inout ByteWriter) {
        guard !self.entries.isEmpty || !self.absorbers.isEmpty else { return }
        writer.varint(self.entries.count)
        for (id, entry) in self.entries.sorted(by: { $0.key < $1.key }) {
            id.encode(into: &writer)
            entry.digest.encode(into: &writer)
            writer.bool(entry.doubtEnd != nil)
            if let end = entry.doubtEnd { writer.varint(end.milliseconds) }
            writer.bool(entry.isDelivered)
            writer.optional(entry.claimant)
        }
        writer.list(self.absorbers.sorted())
    }

    mutating func restore(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: Self.entriesMax)) {
            let id = try QueueID(from: &reader)
            var entry = Entry(digest: try Fingerprint.Digest(from: &reader))
            if try reader.bool() { entry.doubtEnd = try reader.unboundedTime() }
            entry.isDelivered = try reader.bool()
            entry.claimant = try reader.optional(QueueID.self)
            guard self.entries.updateValue(entry, forKey: id) == nil else {
                throw .outOfRange("first copy")
            }
            if let claimant = entry.claimant {
                self.claimants.insert(claimant)
            } else {
                self.unclaimed[entry.digest] = id
            }
            guard let end = entry.doubtEnd else { continue }
            self.listDoubt(id, until: end, isClaimed: entry.claimant != nil)
        }
        self.absorbers = Set(try reader.list(atMost: Self.entriesMax) as [QueueID])
        self.hasNews = false
    }
}
