// Ready.swift - a batch of work for the driver, and the completions it reports.
//
// Order     1 store `hardState`, `entries` and `snapshot` (one write, in this order of Readys);
//           `messages` may leave meanwhile. 2 When they are stored: send `answers`, step those
//           to the own member, give `stored` back. 3 Apply `committed` in order; when applied,
//           give `applied` back. Stores and applies may run side by side, each in order.
// See       Docs/Internals/Architecture.md, invariant 8.

/// One batch of work.
package struct Ready: Hashable, Sendable {
    /// Set if it has changed.
    package var softState: SoftState?
    /// Set if it has changed. `commit` alone needs no store.
    package var hardState: HardState?
    /// Reads that may be answered once their index is applied.
    package var reads: [ReadState] = []
    /// Entries to store. They replace the log from their first index on.
    package var entries: [Entry] = []
    /// To be stored and installed in place of log and state.
    package var snapshot: Snapshot?
    /// To be applied. With `Options.storesAsynchronously` all of them are stored already.
    package var committed: [Entry] = []
    /// Messages that can be sent immediately.
    package var messages: [Message] = []
    /// Responses to send once this Ready is stored. Those addressed to this member are stepped
    /// then, so its own vote and log also count only when durable.
    package var answers: [Message] = []
    /// Pass this back once the Ready is stored; nil if no completion is needed.
    package var stored: Stored?
    /// Give it back when `committed` is applied.
    package var applied: Applied?
    /// Term, vote or entries have changed, so the write must be synced.
    package var mustSync = false

    package init() {}

    package var isEmpty: Bool { self == Ready() }

    /// Resets all fields and keeps the arrays' capacity.
    mutating func clear() {
        self.softState = nil
        self.hardState = nil
        self.reads.removeAll(keepingCapacity: true)
        self.entries.removeAll(keepingCapacity: true)
        self.snapshot = nil
        self.committed.removeAll(keepingCapacity: true)
        self.messages.removeAll(keepingCapacity: true)
        self.answers.removeAll(keepingCapacity: true)
        self.stored = nil
        self.applied = nil
        self.mustSync = false
    }

    /// Whether this Ready must pass through the store.
    package var needsStore: Bool {
        self.hardState != nil || !self.entries.isEmpty || self.snapshot != nil
            || !self.answers.isEmpty
    }
}

/// Completion of a store. It carries the term of the request, so that overwritten entries are never
/// mistaken for those of a later term.
package struct Stored: Hashable, Sendable {
    package var term: UInt64
    /// The end of the log at the time of the request; nil if the log was already stored.
    package var last: LogPosition?
    /// A snapshot that is installed with it.
    package var snapshot: LogPosition?

    package init(term: UInt64, last: LogPosition?, snapshot: LogPosition?) {
        self.term = term
        self.last = last
        self.snapshot = snapshot
    }
}

/// Completion of an apply.
package struct Applied: Hashable, Sendable {
    package var index: UInt64
    /// Total `Entry.sizeBytes` of the entries.
    package var sizeBytes: UInt64
    /// Total size of the entries' data.
    package var dataBytes: UInt64

    package init(index: UInt64, sizeBytes: UInt64, dataBytes: UInt64) {
        self.index = index
        self.sizeBytes = sizeBytes
        self.dataBytes = dataBytes
    }
}
