// Scrubbing.swift - removes every file that has bytes which were garbage when the scrub began.
//
// Order     spare files, the journal, old bodies, the checkpoint. No file is reused meanwhile.
// Never     decides what is garbage, or overwrites a file: it only makes compaction due.
// See       Docs/Internals/Storage.md#scrubbing.

import Primitives
import Spool

struct Scrub {
    enum Stage {
        case spares
        /// Up to the segment with this number.
        case segments(UInt64)
        /// Descending.
        case oldFiles([RecordFileID])
    }

    var stage = Stage.spares
    let answer: @Sendable (Result<Void, SnapshotError>) -> Void
}

extension Storage {
    /// Removes deleted text from all files. It waits while space is low. Call it again only after
    /// `answer`, which does not come if the storage is closed.
    package func scrub(answer: @escaping @Sendable (Result<Void, SnapshotError>) -> Void) {
        self.core.wantedScrub.withLock { $0 = Scrub(answer: answer) }
    }
}

extension JournalCompactor {
    /// Works on one file, so that the compactor's other duties come in between.
    func continueScrub() throws(FileFault) {
        guard self.core.level == .normal else {
            // The journal reuses its files now, and their old bytes with them.
            self.scrub?.stage = .spares
            return
        }
        if self.scrub == nil { self.scrub = self.core.wantedScrub.withLock { $0.take() } }
        guard let scrub else { return }
        switch scrub.stage {
        case .spares:
            guard try self.core.pool.replaceSpares(),
                self.waitUntilDurable(self.core.beginSegment())
            else { return }
            self.scrub?.stage = .segments(self.core.pool.newestSealed)
        case .segments(let last):
            if let oldest = self.core.pool.oldest, oldest.contents.number <= last {
                guard try self.evacuate(oldest) == .done else { return }
            } else {
                self.scrub?.stage = .oldFiles(self.oldFileIDs)
            }
        case .oldFiles(var ids):
            guard let id = ids.popLast() else {
                self.scrub = nil
                return self.core.checkpointWriter.rebuild(scrub.answer)
            }
            if let file = self.core.bodies.withState({ $0.files[id]?.file }) {
                guard try self.compact(file, leavingNoGarbage: true) == .done else { return }
            }
            self.scrub?.stage = .oldFiles(ids)
        }
        self.signal()
    }

    /// Gives up an emptied segment's file.
    func release(_ file: DataFile) throws(FileFault) {
        if self.scrub != nil, self.core.level == .normal { return try self.core.pool.unlink(file) }
        self.scrub?.stage = .spares
        try self.core.pool.recycle(file)
    }
}
