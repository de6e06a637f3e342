// ScenarioLimits.swift - small limits, so that segments, checkpoints, snapshots and repairs all
// happen within a simulated minute.

import Cluster
import Primitives
import QueueModel
import Raft
import Replication
import Storage

extension StorageOptions {
    /// A segment must hold two records, and a record of a large message has 64 KiB.
    static let largeMailSegmentBytes = 256 << 10

    init(segmentBytes: Int, youngSegments: Int) {
        self.init()
        self.segmentBytes = segmentBytes
        self.bodyFileBytes = segmentBytes
        self.youngSegments = youngSegments
        // Little mail waits here, so only a low share lets any segment be adopted.
        if youngSegments == 0 { self.adoptedPercentLeast = 1 }
        self.rescanRounds = 4
        self.batchBytesMax = segmentBytes / 4
        self.reserveBytes = max(segmentBytes, 128 << 10)
        self.lowWaterBytes = 2 * self.reserveBytes
    }

    init(_ generator: inout Generator) {
        self.init(
            segmentBytes: generator.pick([32 << 10, 32 << 10, 64 << 10, Self.largeMailSegmentBytes]
            ),
            youngSegments: generator.pick([0, 1, 2]))
    }
}

extension NodeLimits {
    init(_ generator: inout Generator) {
        self.init()
        var log = LogLimits()
        log.tailBytes = generator.pick([0, 2000, 50_000])
        log.keptBytesMax = log.tailBytes + generator.pick([1000, 20_000, 500_000])
        log.snapshotBytesMax = log.keptBytesMax + generator.pick([5000, 100_000])
        self.snapshots.log = log
        self.snapshots.checkpointBytes = generator.pick([2000, 20_000, 1_000_000])
        self.snapshots.pieceBytes = generator.pick([4096, SnapshotLimits.pieceBytes])
        self.checkpointSliceRows = generator.pick([1, 8, 1024])
        self.repairAfter = .seconds(generator.pick([1, 5, 300]))
        self.suspensionFirst = .seconds(1)
        self.suspensionMax = .seconds(8)
        // With 0 the leader is always busy, and with 1 it changes often.
        self.busyEntries = UInt64(log.keptBytesMax / 1000 % 3)
        // Some clusters begin at an earlier level, and TableUsers raise it under the faults.
        self.firstLevel = generator.pick([FeatureLevel.oldestServed, FeatureLevel.newest])
        self.tableStepBytes = generator.pick([200, 1 << 20])
        self.tableRowsMax = generator.pick([4, .max])
    }
}

extension Generator {
    mutating func pick<T>(_ values: [T]) -> T { values[self.below(values.count)] }
}
