// Options.swift - a member's limits, options and initial state.

import Primitives

/// How a member behaves. All members of a group have the same.
package struct Options: Hashable, Sendable {
    /// This member.
    package var id: MemberID
    /// Ticks without a leader's message before an election; more than `heartbeatTicks`.
    package var electionTicks = 25
    /// Random addition to the election timeout: 0 ..< this many ticks (thesis 3.4, 9.3).
    package var electionSpreadTicks = 25
    /// Ticks between two heartbeats of the leader.
    package var heartbeatTicks = 5
    /// Entries of one append: bytes by `Entry.sizeBytes`; one entry may be larger.
    package var appendBytesMax: UInt64 = 1 << 20
    /// Entries handed out and not applied yet: bytes.
    package var applyingBytesMax: UInt64 = 16 << 20
    /// Data proposed and not committed yet: bytes. One proposal may go above it.
    package var uncommittedBytesMax: UInt64 = 64 << 20
    /// Appends sent to one follower and not answered yet.
    package var inFlightMessagesMax = 256
    /// Data bytes in those appends; 0 means no limit.
    package var inFlightBytesMax: UInt64 = 32 << 20
    /// A leader steps down after an election timeout without contact with a majority. Members grant
    /// no votes while their leader is active (thesis 6.2, 4.2.3).
    package var checksQuorum = true
    /// Candidates run a pre-vote first (thesis 9.6).
    package var preVotes = true
    package var readMode = ReadMode.safe
    /// A follower forwards proposals to the leader.
    package var forwardsProposals = true
    /// A leader refuses a membership change while one is unapplied (thesis 4.1).
    package var validatesChanges = true
    /// A leader that is removed or made a learner steps down when it has applied that.
    package var stepsDownOnRemoval = true
    /// Committed entries are handed out only when they are stored here.
    package var storesAsynchronously = true
    /// Appends and their answers are combined (see Batching), and a read asks only the voters.
    /// Without it, a member sends exactly what etcd's core sends.
    package var batchesAppends = false
    /// Reads that wait for a quorum, or for the first commit of a term.
    package var readsMax = 4096

    package init(id: MemberID) { self.id = id }
}

package enum ReadMode: Hashable, Sendable {
    /// A round of heartbeats begun after the request proves the leadership.
    case safe
    /// The leader relies on its quorum check and on clocks (thesis 6.4.1). Unused in Posthouse.
    case leaseBased
}

/// What a member starts from: its log, and the state machine at `applied`.
package struct Start: Sendable {
    package var hardState: HardState
    /// The configuration at `applied`, from the snapshot or checkpoint. Before the first entry it
    /// is the bootstrap configuration, which no entry contains. Members that join later need it
    /// too, or they would mistake the first change for the whole group.
    package var configuration: Configuration
    /// The position before the first of `entries`; `.zero` at the start of the log.
    package var base: LogPosition
    /// Consecutive entries after `base`.
    package var entries: [Entry]
    /// Entries up to here are applied; between `base` and the last entry.
    package var applied: UInt64

    package init(
        hardState: HardState = .empty, configuration: Configuration, base: LogPosition = .zero,
        entries: [Entry] = [], applied: UInt64 = 0
    ) {
        self.hardState = hardState
        self.configuration = configuration
        self.base = base
        self.entries = entries
        self.applied = applied
    }
}
