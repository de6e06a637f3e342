// Folding.swift - moves counts from the batch to the open minute, and on to its hour and its day.
//
// Statistics are stored by minute, hour and day, but an event should be counted only once. Events
// are therefore counted in a small batch (see Statistics.swift), which is added to the current, or
// open, minute. When a period ends, it is stored as a closed row for readers, and added to the next
// longer open period. So each event is in exactly one of these: the batch, the open minute, the
// open hour, the open day and the closed days.
//
// A period ends with the first event of another period, so an idle cluster writes nothing. For
// example, one event occurs at 10:59 and the next at 11:20. The second event adds the batch to the
// minute 10:59, closes that minute and the hour from 10:00, and adds that hour to the open day.
//
// See       Tables/StatisticsRows; Docs/Internals/History.md#statistics.

import Primitives
package import Tables

extension MailQueue {
    /// Makes the batch ready for one more event of this time.
    mutating func prepareBatch(for now: WallTime) {
        let minute = Resolution.minute.start(of: Resolution.minute.period(of: now))
        let open = self.statistics.openMinute
        guard minute != open || self.statistics.batch.keys.count >= StatisticsBatch.keysMax else {
            return
        }
        let buckets = self.statistics.batch.buckets(of: Dimension.allCases)
        for section in StatisticsSection.all {
            self.add(buckets[section.number], to: section, .minute)
        }
        self.statistics.batch = StatisticsBatch()
        self.saveBrakeRecords()
        for resolution in Resolution.allCases
        where resolution.period(of: minute) != resolution.period(of: open) {
            self.close(resolution)
            self.statistics.openedBy[resolution.rawValue] = self.applied
        }
        self.statistics.openMinute = minute
    }

    private func openBuckets(_ section: StatisticsSection, _ resolution: Resolution)
        -> PackedTallies?
    {
        let key = RowKey(number: section.code(resolution))
        return self.tables.row(OpenStatistics.self, key, at: self.time).map {
            PackedTallies(bytes: $0.bytes)
        }
    }

    /// The size of each account's buckets in the open periods. Incoming mail is left out.
    func openStatisticsBytes() -> [String: Int] {
        var sizes: [String: Int] = [:]
        for section in StatisticsSection.all where section.dimension.hasOwners {
            for resolution in Resolution.allCases {
                for (key, bytes) in self.openBuckets(section, resolution)?.sizesByOwner ?? []
                where !BatchKey.isIncoming(key) {
                    let owner = key.withUnsafeBytes { AccountID(batchKey: $0) }
                    sizes[owner.name, default: 0] += bytes
                }
            }
        }
        return sizes
    }

    private mutating func add(
        _ buckets: PackedTallies, to section: StatisticsSection, _ resolution: Resolution
    ) {
        guard !buckets.bytes.isEmpty else { return }
        let sum = (self.openBuckets(section, resolution) ?? PackedTallies()).adding(buckets)
            .limited(toNames: section.namesMax(resolution, isOpen: true))
        self.tables.put(
            OpenStatistics(code: section.code(resolution), bytes: sum.bytes), ignoringLimit: true)
    }

    private mutating func close(_ resolution: Resolution) {
        for section in StatisticsSection.all {
            guard let buckets = self.openBuckets(section, resolution) else { continue }
            let row = ClosedStatistics(
                code: section.code(resolution),
                period: resolution.period(of: self.statistics.openMinute),
                openedBy: self.statistics.openedBy[resolution.rawValue],
                keptUntil: self.time + .seconds(resolution.retentionDays * 86_400),
                buckets: buckets.limited(toNames: section.namesMax(resolution, isOpen: false)))
            self.tables.put(row, ignoringLimit: true)
            self.tables.delete(from: OpenStatistics.table, RowKey(number: row.code))
            if let coarser = resolution.coarser { self.add(buckets, to: section, coarser) }
        }
    }

    // MARK: Backups.

    /// These tables have one additional row, for the statistics that are not in a table yet.
    package var tablesForBackup: TableSet {
        var (tables, writer) = (self.tables, ByteWriter())
        self.statistics.encode(into: &writer)
        guard writer.count > 0 else { return tables }
        tables.put(
            OpenStatistics(code: OpenStatistics.backupCode, bytes: writer.bytes),
            ignoringLimit: true)
        return tables
    }

    /// Call for each row of a backup, in the order of the tables.
    ///
    /// - Returns: false if the row must not enter its table.
    mutating func adoptStatistics(
        table: UInt8, key: RowKey, value: [UInt8]
    ) throws(CodecError) -> Bool {
        if table == OpenStatistics.table.id, key == RowKey(number: OpenStatistics.backupCode) {
            var reader = ByteReader(value)
            self.statistics = try Statistics(from: &reader)
            return false
        }
        guard table == ClosedStatistics.table.id else { return true }
        return !self.statistics.precedes(try ClosedStatistics(key: key, value: value))
    }
}

extension Statistics {
    /// Whether the row was closed after this state. A reader of a large table can find such rows,
    /// and already has their events in the open periods, or must not have them.
    func precedes(_ row: ClosedStatistics) -> Bool {
        let resolution = Int(clamping: row.code >> 8)
        return resolution < self.openedBy.count && row.openedBy >= self.openedBy[resolution]
    }
}
