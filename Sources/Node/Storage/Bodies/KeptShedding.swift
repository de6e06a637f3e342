// KeptShedding.swift - what kept content changes for compaction; above all, when it must go.
//
// Why       the compactor decides alone: mail gets its space without a quorum or a log entry, and
//           one full disk does not cost the other nodes' copies.
// Never     touches a body that the queue needs: only `GarbageAnswer.kept` may go.
// See       Docs/Internals/Storage.md#kept-content.

import Primitives
import Spool
import Synchronization

/// How this disk stands to kept content.
package struct KeptSpace: Equatable, Sendable {
    /// It may take copies from other nodes.
    package var hasRoom = true
    /// It has given up all that it could, and is still short of space.
    package var isExhausted = false
    /// Bodies that this process has given up.
    package var shedBodies = 0
}

/// Confined to the compactor's thread.
struct KeptShedding {
    /// Files that one step visits at most, so that the journal gets its spare segments in time.
    static let filesPerStep = 16
    private static let rescansSkipped = 60

    private let core: StorageCore
    /// Whether kept bodies count as garbage now.
    private var isShedding = false
    /// Files up to this number have been visited.
    private var visited: UInt64 = 0
    private var idleSteps = 0
    private var rescans = 0

    init(_ core: StorageCore) { self.core = core }

    private var hasKeptBodies: Bool { self.core.hasKeptBodies.load(ordering: .relaxed) }

    /// Each file is held open, so weeks of small segments would use up the descriptors.
    func mayAdopt(_ segment: SealedSegment) -> Bool {
        !self.hasKeptBodies || segment.bytes >= self.core.pool.options.bodyFileBytes / 4
    }

    /// Files of kept bodies are many, and hints tell of their garbage, so they are seldom searched.
    /// A search of the file that still grows would end it early.
    mutating func planRescan(of files: [RecordFileID], in old: OldFiles) {
        self.rescans += 1
        if !self.hasKeptBodies {
            old.unseen = files
        } else if self.rescans % Self.rescansSkipped == 0, old.unseen.isEmpty {
            old.unseen = files.filter { $0 != old.current }
        }
    }

    /// The oldest file that may have kept bodies, if space is short.
    mutating func nextFile() throws(FileFault) -> DataFile? {
        self.isShedding = false
        guard self.hasKeptBodies else { return nil }
        let room = try self.core.measureSpace() - self.core.pool.keptWaterBytes
        let visited = self.visited
        self.isShedding = room < 0
        var file: DataFile?
        if room < 0 {
            file = self.core.bodies.withState { s in
                s.files.values.map(\.file).filter { $0.id.isOld && $0.id.number > visited }
                    .min { $0.id.number < $1.id.number }
            }
        }
        let hasRoom = room >= self.core.pool.lowWaterBytes / 2
        self.core.keptSpace.withLock { [isLast = file == nil] in
            $0.hasRoom = hasRoom
            $0.isExhausted = room < 0 && ($0.isExhausted || isLast)
        }
        self.visited = file?.id.number ?? visited
        guard room < 0, file == nil else { return file }
        // Mail in the visited files may have left the queue since.
        if self.idleSteps % max(1, self.core.pool.options.rescanRounds) == 0 { self.visited = 0 }
        self.idleSteps += 1
        return nil
    }

    /// Those of the kept bodies that are to be deleted.
    func victims(among kept: [QueueID]) -> [QueueID] {
        guard self.isShedding else { return [] }
        self.core.keptSpace.withLock { $0.shedBodies += Set(kept).count }
        return kept
    }
}
