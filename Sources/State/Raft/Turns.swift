// Turns.swift - produces each Ready and handles its store and apply completions.
//
// See       Ready (the order of things), Docs/Internals/Architecture.md, invariant 8.

import Primitives

extension Raft {
    /// Whether there is anything to do.
    package var hasReady: Bool {
        !self.messages.isEmpty || !self.answers.isEmpty || self.log.hasUnhanded
            || self.log.hasUnhandedSnapshot || !self.readStates.isEmpty || self.batching.isOwed
            || self.hardState != self.toldHardState || self.softState != self.toldSoftState
            || self.log.hasAppliable(unstored: !self.options.storesAsynchronously)
    }

    /// Takes all pending work.
    package mutating func takeReady() -> Ready {
        var ready = Ready()
        self.takeReady(&ready)
        return ready
    }

    /// Like `takeReady()`, but overwrites `ready` and reuses its memory.
    mutating func takeReady(_ ready: inout Ready) {
        ready.clear()
        if self.batching.isOwed { self.sendDeferredAppends() }
        if self.softState != self.toldSoftState {
            self.toldSoftState = self.softState
            ready.softState = self.softState
        }
        let hardState = self.hardState
        if hardState != self.toldHardState {
            ready.mustSync =
                hardState.term != self.toldHardState.term
                || hardState.vote != self.toldHardState.vote
            self.toldHardState = hardState
            ready.hardState = hardState
        }
        // Once this Ready is stored, all currently unstored entries are durable.
        let hasUnstored = self.log.hasUnstored
        self.log.handOut(into: &ready.entries)
        ready.snapshot = self.log.handOutSnapshot()
        ready.mustSync = ready.mustSync || !ready.entries.isEmpty
        swap(&ready.reads, &self.readStates)
        swap(&ready.messages, &self.messages)
        swap(&ready.answers, &self.answers)
        ready.applied = self.log.takeAppliable(
            unstored: !self.options.storesAsynchronously, into: &ready.committed)
        let stores = ready.needsStore || !self.options.storesAsynchronously
        if stores && (hasUnstored || ready.snapshot != nil) {
            ready.stored = Stored(
                term: self.term, last: hasUnstored ? self.log.last : nil,
                snapshot: ready.snapshot?.position)
        }
    }

    /// Reports that a Ready has been stored.
    package mutating func stored(_ stored: Stored) {
        // Only a completion from the current term confirms entries:
        // 1. A later leader may have replaced the entries meanwhile.
        // 2. The same entries may then have been sent again.
        // 3. Their new write may still be queued after the write that removed them.
        if stored.term == self.term, let last = stored.last { self.log.stored(upTo: last) }
        // An installed snapshot is committed, regardless of the term.
        if let snapshot = stored.snapshot {
            self.log.installed(snapshot)
            self.applied(to: snapshot.index, sizeBytes: 0)
        }
    }

    /// Reports that a Ready's committed entries have been applied.
    package mutating func applied(_ applied: Applied) {
        self.applied(to: applied.index, sizeBytes: applied.sizeBytes)
        self.uncommittedBytes -= min(self.uncommittedBytes, applied.dataBytes)
    }

    private mutating func applied(to index: UInt64, sizeBytes: UInt64) {
        self.log.applied(to: max(index, self.log.applied), sizeBytes: sizeBytes)
        self.leaveJointIfDue()
    }

    /// The leader leaves a joint configuration automatically if `autoLeave` is set.
    mutating func leaveJointIfDue() {
        guard self.configuration.autoLeave, self.role == .leader,
            self.log.applied >= self.pendingChange
        else { return }
        // The proposal is dropped during a leadership transfer. The next apply or tick retries it.
        try? self.propose([ConfigurationChange.leaveJoint.entry()])
    }

    /// Applies a committed membership change.
    ///
    /// - Returns: the configuration from now on.
    /// - Throws: if the change is invalid. Every member gets the same error.
    package mutating func apply(
        _ change: ConfigurationChange
    ) throws(ChangeError) -> Configuration {
        self.membership.lastIndex = self.log.lastIndex
        try self.membership.apply(change)
        let own = self.membership.place(of: self.id)
        let isVoter = own.map { !self.membership.peers[$0].progress.isLearner } ?? false
        guard isVoter else {
            if self.role == .leader, self.options.stepsDownOnRemoval {
                self.becomeFollower(self.term, leader: .none)
            }
            return self.configuration
        }
        guard self.role == .leader else { return self.configuration }
        self.releaseProvenReads()
        if self.advanceCommit() {
            // The new quorum has already stored more entries.
            self.releasePostponedReads()
            self.broadcastAppend()
        } else {
            // New members need not wait for a heartbeat.
            for i in self.membership.peers.indices where self.membership.peers[i].id != self.id {
                _ = self.sendAppend(i, evenEmpty: false)
            }
        }
        if self.transferee != .none, !self.configuration.isVoter(self.transferee) {
            self.transferee = .none
        }
        return self.configuration
    }
}
