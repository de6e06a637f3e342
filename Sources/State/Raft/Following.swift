// Following.swift - a follower's log: appends, refusals with a hint, snapshots.
//
// Standard  thesis 3.5 (consistency check; conflicts), 5 (snapshots), 4.1.
// Durable   a response is sent only after the state it acknowledges is stored.

import Primitives

extension Raft {
    /// Handles an append from the leader.
    mutating func follow(
        _ leader: MemberID, previous: LogPosition, entries: [Entry], commit: UInt64
    ) throws(StepError) {
        try self.checkCommitted(previous, entries)
        if previous.index < self.log.committed {
            // The log matches the leader's up to the commit index.
            self.send(.appended(index: self.log.committed), to: leader)
            return
        }
        guard self.log.matches(previous) else {
            let meeting = self.log.meeting(
                at: min(previous.index, self.log.lastIndex), term: previous.term)
            self.send(.appendRejected(index: previous.index, hint: meeting), to: leader)
            return
        }
        let last = self.log.merge(entries, behind: previous.index)
        let isNotice = entries.isEmpty && min(commit, last) > self.log.committed
        // Commit only what this message covers: later entries may be from another leader.
        self.log.commit(to: min(commit, last))
        // If the leader does need an answer, it asks again after its next heartbeat.
        if isNotice, self.options.batchesAppends { return }
        self.send(.appended(index: last), to: leader)
    }

    /// Rejects entries that conflict with committed ones. Such a conflict means that the sender or
    /// this member has lost durable state.
    private func checkCommitted(
        _ previous: LogPosition, _ entries: [Entry]
    ) throws(StepError) {
        guard previous.index < self.log.committed else { return }
        for position in [previous] + entries.map(\.position) {
            guard position.index <= self.log.committed else { return }
            guard let term = self.log.term(at: position.index) else { continue }
            guard term == position.term else {
                throw .contradiction("entries against what is committed")
            }
        }
    }

    /// - Returns: whether the snapshot replaces the log.
    mutating func restore(_ snapshot: Snapshot) -> Bool {
        guard snapshot.position.index > self.log.committed else { return false }
        // Ignore a snapshot whose configuration lacks this member.
        guard snapshot.configuration.contains(self.id) else { return false }
        if self.log.matches(snapshot.position) {
            // The log already has these entries; only the commit index advances.
            self.log.commit(to: snapshot.position.index)
            return false
        }
        self.log.restore(snapshot)
        self.membership = Membership(
            snapshot.configuration, lastIndex: self.log.lastIndex,
            window: InFlight(
                messagesMax: self.options.inFlightMessagesMax,
                bytesMax: self.options.inFlightBytesMax))
        return true
    }
}
