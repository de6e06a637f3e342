// KeyCounts.swift - counts each API key's recipients, and reports a key that exceeds its history.
//
// `apply` counts, so all nodes have the same numbers, whichever node has accepted the mail and
// whoever leads. To keep that cheap, a key's row is read once a minute. The count then knows how
// many recipients remain until the key's next threshold, and each recipient costs one lookup.
//
// For example, a key has sent 900 recipients today, and its threshold is 1,000. Its count begins
// with a room of 100. The hundredth recipient writes the row, and reports the key.
//
// Format    nothing without counts; else varint their number, and the members of each `Count`.
// See       Tables/Keys/KeyVolume, which has the rule; Docs/Guides/APIKeys.md#a-stolen-api-key.

package import Primitives
package import QueueModel
import Tables

/// The recipients of each key since its `KeyVolume` was written.
struct KeyCounts: Sendable {
    fileprivate struct Count {
        let id: String
        let day: Int64
        var recipients: UInt64
        /// The number of recipients at which the key reaches a threshold.
        let room: UInt64
    }

    fileprivate var counts: [Count] = []
    /// The keys are hashes of ids, which need no allocation. The dictionary is never iterated.
    fileprivate var places: [UInt64: Int] = [:]
    /// The keys whose accounts this entry pauses. The list is empty between entries.
    var due: [KeySurge] = []

    init() {}

    fileprivate static func hash(_ id: UnsafeRawBufferPointer) -> UInt64 {
        var hash = StableHash()
        hash.add(id)
        return hash.value
    }

    func encode(into writer: inout ByteWriter) {
        guard !self.counts.isEmpty else { return }
        writer.varint(self.counts.count)
        for count in self.counts {
            writer.string(count.id)
            writer.varint(UInt64(clamping: count.day))
            writer.varint(count.recipients)
            writer.varint(count.room)
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        guard reader.remaining > 0 else { return }
        for place in 0..<(try reader.count(atMost: StatisticsBatch.keysMax)) {
            let count = Count(
                id: try reader.string(), day: Int64(try reader.count(atMost: 1 << 50)),
                recipients: try reader.varint(), room: try reader.varint())
            self.counts.append(count)
            self.places[Array(count.id.utf8).withUnsafeBytes(Self.hash)] = place
        }
    }

    fileprivate static func volume(ofKey id: String, on day: Int64, in records: ClusterRecords)
        -> KeyVolume
    {
        var volume =
            records.row(KeyVolume.self, RowKey(id))
            ?? Self.inheritedVolume(ofKey: id, on: day, in: records) ?? KeyVolume(id: id, day: day)
        volume.move(to: day)
        return volume
    }

    /// A key that another key has created begins with the history of its account. Otherwise a
    /// thief could create a new key and send unnoticed. The creator's own history would not do,
    /// because a key that creates keys often sends nothing.
    private static func inheritedVolume(ofKey id: String, on day: Int64, in records: ClusterRecords)
        -> KeyVolume?
    {
        guard let key = records.row(APIKey.self, RowKey(id)),
            Array(key.createdBy.utf8).withUnsafeBytes({ MailTraits.keyIDSpan(inUser: $0) }) != nil
        else { return nil }
        return Self.volume(ofAccountOf: key, on: day, in: records).inherited(by: id)
    }

    /// Returns the volume of all keys of the key's account, or of all keys without an account.
    fileprivate static func volume(
        ofAccountOf key: APIKey, on day: Int64, in records: ClusterRecords
    ) -> KeyVolume {
        // The index tells an account from an earlier account of the same name.
        let index = records.activeAccount(named: key.account)?.id.storedIndex ?? 0
        var hash = StableHash()
        hash.add(key.account)
        hash.add(index)
        let id = "account \(hash.value)"
        var volume =
            records.row(KeyVolume.self, RowKey(id))
            ?? KeyVolume(id: id, day: day)
        volume.move(to: day)
        return volume
    }
}

extension BrakeState {
    /// Returns the active keys that have lately exceeded their history, the largest volume first.
    /// Resuming a key's account ends its report.
    ///
    /// - Parameter limit: the most reports to look at.
    package func surgingKeys(limit: Int, at now: WallTime, in records: ClusterRecords) -> [(
        key: APIKey, surge: KeySurge
    )] {
        var found: [(key: APIKey, surge: KeySurge)] = []
        for surge in records.rows(KeySurge.self).first(limit) {
            guard let key = records.row(APIKey.self, surge.key),
                key.state(at: now) == .active
            else { continue }
            let account = records.activeAccount(named: key.account)
            let resumed = account.flatMap { self.brakeRecord(of: $0.id, in: records).resumedAt }
            if let resumed, resumed >= surge.since { continue }
            found.append((key, surge))
        }
        return found.sorted { ($1.surge.recipients, $0.key.id) < ($0.surge.recipients, $1.key.id) }
    }

    /// Counts one accepted recipient of real mail. Call this after `prepareBatch`.
    ///
    /// - Parameter user: the envelope's user, which may name a key.
    mutating func countRecipient(
        ofUser user: UnsafeRawBufferPointer, at now: WallTime, in records: inout ClusterRecords
    ) {
        guard records.entryLevel >= FeatureLevel.stolenKeys,
            let span = MailTraits.keyIDSpan(inUser: user)
        else { return }
        let id = UnsafeRawBufferPointer(rebasing: user[span])
        let hash = KeyCounts.hash(id)
        let place =
            self.keys.places[hash]
            ?? self.addCount(
                for: String(decoding: id, as: UTF8.self), hash: hash, at: now, in: &records)
        self.keys.counts[place].recipients += 1
        let count = self.keys.counts[place]
        guard count.recipients >= count.room else { return }
        self.save(count, testingAt: now, in: &records)
        self.keys.counts[place] = self.newCount(for: count.id, day: count.day, in: records)
    }

    /// Call when the batch is folded.
    mutating func saveKeyCounts(in records: inout ClusterRecords) {
        for count in self.keys.counts { self.save(count, testingAt: nil, in: &records) }
        self.keys.counts = []
        self.keys.places = [:]
    }

    private mutating func addCount(
        for id: String, hash: UInt64, at now: WallTime, in records: inout ClusterRecords
    ) -> Int {
        if self.keys.counts.count >= StatisticsBatch.keysMax {
            self.saveKeyCounts(in: &records)
        }
        let count = self.newCount(for: id, day: Resolution.day.period(of: now), in: records)
        let place = self.keys.counts.count
        self.keys.counts.append(count)
        self.keys.places[hash] = place
        return place
    }

    /// Returns the thresholds that the key can still reach today. The others are `max`.
    private mutating func thresholds(of volume: KeyVolume, in records: ClusterRecords) -> (
        report: UInt64, pause: UInt64
    ) {
        let limits = self.cachedBrakePolicy(in: records).abuse
        let report = volume.isReportedToday ? 0 : limits.reportVolume
        let pause = volume.hasPausedToday ? 0 : limits.pauseVolume
        return (
            volume.threshold(factor: report, minimum: limits.minKeyRecipients),
            volume.threshold(factor: pause, minimum: limits.minKeyRecipients)
        )
    }

    private mutating func newCount(for id: String, day: Int64, in records: ClusterRecords)
        -> KeyCounts.Count
    {
        let volume = KeyCounts.volume(ofKey: id, on: day, in: records)
        let thresholds = self.thresholds(of: volume, in: records)
        let next = min(thresholds.report, thresholds.pause)
        return KeyCounts.Count(
            id: id, day: day, recipients: 0, room: next - min(next, volume.today.recipients))
    }

    /// Adds the count to the rows of its key and of the key's account.
    ///
    /// - Parameter now: if it is given, the key is reported for a threshold that it has reached.
    private mutating func save(
        _ count: KeyCounts.Count, testingAt now: WallTime?, in records: inout ClusterRecords
    ) {
        var volume = KeyCounts.volume(ofKey: count.id, on: count.day, in: records)
        volume.today.recipients &+= count.recipients
        volume.keep(from: records.time)
        let recipients = volume.today.recipients
        let thresholds = self.thresholds(of: volume, in: records)
        if let now, recipients >= min(thresholds.report, thresholds.pause) {
            let surge = KeySurge(
                id: count.id, since: now, recipients: recipients, busiestDay: volume.busiestDay,
                keptUntil: records.time + KeySurge.lifetime)
            records.tables.put(surge)
            volume.isReportedToday = true
            if recipients >= thresholds.pause {
                volume.hasPausedToday = true
                self.keys.due.append(surge)
            }
        } else if volume.isReportedToday,
            var surge = records.row(KeySurge.self, volume.key)
        {
            surge.recipients = recipients
            records.tables.put(surge)
        }
        records.tables.put(volume)
        guard let key = records.row(APIKey.self, volume.key) else { return }
        var total = KeyCounts.volume(ofAccountOf: key, on: count.day, in: records)
        total.today.recipients &+= count.recipients
        total.keep(from: records.time)
        records.tables.put(total)
    }
}
