// LogReplay.swift - rebuilds a member's log and hard state from journal records.
//
// Takes     the journal's records in the order in which they were written.
// Gives     the member's initial state.
// Order     an entry replaces the log from its index on, unless the log already has that entry.
//           This includes entries that the checkpoint covers, because the suffix they replaced may
//           extend beyond the checkpoint.
// Fails     on a gap or a conflict with the checkpoint: this member has lost durable state.

import Primitives

/// Why the records do not form a valid log.
package enum ReplayError: Error, Hashable, Sendable {
    /// Entries are missing before this index.
    case gap(index: UInt64)
    /// The entry at the checkpoint's index is not the applied one, or the next has a lower term.
    case conflict(index: UInt64)
}

package struct LogReplay: Hashable, Sendable {
    private let applied: LogPosition
    private var hardState = HardState.empty
    /// The position before `entries`; nil until an entry or base is read.
    private var base: LogPosition?
    /// Entries that the checkpoint covers are kept without data.
    private var entries: [Entry] = []

    /// - Parameter applied: the checkpoint's position; `.zero` without a checkpoint.
    package init(applied: LogPosition) { self.applied = applied }

    /// Whether the data of the entry at `index` is needed.
    package func needsData(at index: UInt64) -> Bool { index > self.applied.index }

    /// The latest record wins, but the commit index never decreases.
    package mutating func take(_ state: HardState) {
        let commit = max(self.hardState.commit, state.commit)
        self.hardState = state
        self.hardState.commit = commit
    }

    package mutating func take(_ entry: Entry) {
        var entry = entry
        if !self.needsData(at: entry.index) { entry.data = [] }
        // Restart the log at an entry that follows a gap or precedes all others. Earlier entries
        // may have been freed with their segment, or may still follow. `start` checks for gaps.
        guard let base = self.base, entry.index > base.index,
            entry.index - base.index <= UInt64(self.entries.count) + 1
        else {
            self.base = LogPosition(term: 0, index: entry.index - 1)
            self.entries = [entry]
            return
        }
        let place = Int(entry.index - base.index) - 1
        if place < self.entries.count {
            if self.entries[place].term == entry.term { return }
            self.entries.removeSubrange(place...)
        }
        self.entries.append(entry)
    }

    /// The log starts after `base`. A checkpoint or an installed snapshot covers earlier entries.
    package mutating func take(base: LogPosition) {
        guard base.index > 0 else { return }
        if let own = self.base {
            if base.index <= own.index {
                // Entries with a lower term than their base belong to a superseded log.
                guard let first = self.entries.first, first.term < base.term else { return }
            } else {
                let place = Int(base.index - own.index) - 1
                if place < self.entries.count, self.entries[place].term == base.term { return }
            }
        }
        // This is the first record, or it supersedes the log read so far.
        self.base = base
        self.entries = []
    }

    /// Validates the log and returns the member's initial state.
    package func start(configuration: Configuration) throws(ReplayError) -> Start {
        var hardState = self.hardState
        var kept: [Entry] = []
        if let base = self.base {
            guard base.index <= self.applied.index else { throw .gap(index: base.index + 1) }
            let covered = Int(self.applied.index - base.index)
            if covered > 0, covered <= self.entries.count,
                self.entries[covered - 1].term != self.applied.term
            {
                throw .conflict(index: self.applied.index)
            }
            kept = Array(self.entries.dropFirst(covered))
            // Entries of a superseded log may follow the base; their lower term reveals them.
            if let first = kept.first, first.term < self.applied.term {
                throw .conflict(index: first.index)
            }
        }
        // Keep the commit index so that committed membership changes apply before a campaign. A
        // majority of an older configuration may lack entries that the newest one committed.
        let last = kept.last?.index ?? self.applied.index
        hardState.commit = min(max(hardState.commit, self.applied.index), last)
        // Hard state is written after entries. If a torn write lost it, no response was sent yet.
        let term = max(kept.last?.term ?? 0, self.applied.term)
        if term > hardState.term {
            hardState.term = term
            hardState.vote = .none
        }
        return Start(
            hardState: hardState, configuration: configuration, base: self.applied, entries: kept,
            applied: self.applied.index)
    }
}
