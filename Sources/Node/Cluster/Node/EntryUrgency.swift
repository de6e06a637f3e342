// EntryUrgency.swift - tells the journal which log entries may wait for a shared sync.
//
// Cost      reads only the first bytes of each entry, and allocates nothing.
// See       Storage's SyncSchedule; LogEntry (the format).

import Primitives
import QueueModel
import Raft
import Storage

extension EntryUrgency {
    init(of request: StoreRequest) {
        self.init()
        self.isUrgent = request.hardState != nil
        for entry in request.entries {
            let kind = Self.kind(of: entry)
            if kind == .enqueue {
                self.hasEnqueue = true
            } else if kind == .outcome || kind == .replies {
                self.outcomes += 1
            } else {
                self.isUrgent = true
            }
        }
    }

    /// Returns nil unless the entry holds a command.
    private static func kind(of entry: Entry) -> Command.Kind? {
        guard entry.kind == .normal else { return nil }
        var reader = ByteReader(entry.data)
        do {
            // The queue time, the wall clock and the level precede the command's kind.
            _ = try reader.varint()
            _ = try reader.varint()
            _ = try reader.u8()
            return Command.Kind(rawValue: try reader.u8())
        } catch {
            // A new leader's first entry is empty. `apply` reports an entry that is malformed.
            return nil
        }
    }
}
