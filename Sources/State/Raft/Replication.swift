// Replication.swift - what a leader does: proposals, appends, commits, transfers.
//
// Standard  thesis 3.5, 3.6.2 (only entries of the current term are committed by counting), 3.10
//           (transfer), 4.1 (one membership change at a time), 10.2.1 (the leader stores while it
//           sends; its own copy counts when it is stored).

import Primitives

extension Raft {
    // MARK: Proposals.

    /// Proposes entries: a leader appends them, a follower forwards them. The outcome is known only
    /// when they, or other entries at their indexes, are applied.
    package mutating func propose(_ entries: [Entry]) throws(StepError) {
        try self.propose(entries, from: self.id)
    }

    mutating func propose(_ entries: [Entry], from: MemberID) throws(StepError) {
        try Self.check(proposal: entries)
        switch self.role {
        case .leader:
            try self.checkProposals()
            guard self.append(self.withoutRefusedChanges(entries)) else { throw .proposalDropped }
            self.noteAwaited(by: nil)
            self.broadcastAppend()
        case .follower:
            guard self.leader != .none, self.options.forwardsProposals else {
                throw .proposalDropped
            }
            self.messages.append(
                Message(from: from, to: self.leader, term: 0, .propose(entries)))
        case .preCandidate, .candidate: throw .proposalDropped
        }
    }

    /// Proposes data computed from the leader's state in `term`. It is accepted only by that leader
    /// and never forwarded.
    ///
    /// - Parameter member: who waits for the result; nil if any member may.
    package mutating func propose(
        _ data: [UInt8], onlyInTerm term: UInt64, awaitedBy member: MemberID? = nil
    ) throws(StepError) {
        guard self.role == .leader, self.term == term else { throw .proposalDropped }
        try self.checkProposals()
        guard self.append(Entry(data: data)) else { throw .proposalDropped }
        self.noteAwaited(by: member)
        self.broadcastAppend()
    }

    /// Throws unless the leader accepts proposals now.
    private func checkProposals() throws(StepError) {
        // A removed leader's copy would not count toward a quorum.
        guard self.membership.place(of: self.id) != nil, self.transferee == .none else {
            throw .proposalDropped
        }
    }

    /// Why a membership change would be refused now; nil if it would be accepted.
    package func refusal(of change: ConfigurationChange) -> ChangeRefusal? {
        guard self.options.validatesChanges else { return nil }
        if self.pendingChange > self.log.applied { return .pending }
        if self.configuration.isJoint && !change.changes.isEmpty { return .joint }
        if !self.configuration.isJoint && change.changes.isEmpty { return .notJoint }
        var outcome = self.membership
        do {
            try outcome.apply(change)
        } catch {
            return .impossible(error)
        }
        return nil
    }

    /// A change that is refused leaves an empty entry in its place.
    private mutating func withoutRefusedChanges(_ entries: [Entry]) -> [Entry] {
        guard entries.contains(where: { $0.kind != .normal }) else { return entries }
        var taken = entries
        for (i, entry) in entries.enumerated() where entry.kind != .normal {
            if self.isRefused(entry) {
                taken[i] = Entry(data: [])
            } else {
                self.pendingChange = self.log.lastIndex + UInt64(i) + 1
            }
        }
        return taken
    }

    private func isRefused(_ entry: Entry) -> Bool {
        do {
            return self.refusal(of: try ConfigurationChange(entry)) != nil
        } catch {
            return true
        }
    }

    /// Appends entries in the current term. Returns false if too much data is uncommitted.
    mutating func append(_ entries: [Entry]) -> Bool {
        var bytes: UInt64 = 0
        for entry in entries { bytes += UInt64(entry.data.count) }
        guard self.takesUncommitted(bytes) else { return false }
        for entry in entries { self.log.append(entry, term: self.term) }
        self.acknowledgeOwn()
        return true
    }

    /// The same for one entry.
    mutating func append(_ entry: Entry) -> Bool {
        guard self.takesUncommitted(UInt64(entry.data.count)) else { return false }
        self.log.append(entry, term: self.term)
        self.acknowledgeOwn()
        return true
    }

    private mutating func takesUncommitted(_ bytes: UInt64) -> Bool {
        if self.uncommittedBytes > 0, bytes > 0,
            self.uncommittedBytes + bytes > self.options.uncommittedBytesMax
        {
            return false
        }
        self.uncommittedBytes += bytes
        return true
    }

    /// The leader's own copy counts only once it is stored.
    private mutating func acknowledgeOwn() {
        self.send(.appended(index: self.log.lastIndex), to: self.id)
    }

    // MARK: Appends.

    mutating func broadcastAppend() {
        if self.deferAppends() { return }
        for i in self.membership.peers.indices where self.membership.peers[i].id != self.id {
            _ = self.sendAppend(i, evenEmpty: true)
        }
    }

    mutating func broadcastHeartbeat(toLearner: (Progress) -> Bool) {
        for i in self.membership.peers.indices where self.membership.peers[i].id != self.id {
            let isLearner = self.membership.peers[i].progress.isLearner
            guard !isLearner || toLearner(self.membership.peers[i].progress) else { continue }
            // Never beyond what the follower is known to have.
            let commit = min(self.membership.peers[i].progress.match, self.log.committed)
            self.send(
                .heartbeat(commit: commit, round: self.reads.round),
                to: self.membership.peers[i].id)
            self.membership.peers[i].progress.sent(commit: commit)
        }
    }

    /// Sends what follower `i` needs next, if its flow allows.
    ///
    /// - Returns: whether something was sent.
    mutating func sendAppend(_ i: Int, evenEmpty: Bool) -> Bool {
        if self.membership.peers[i].progress.isPaused { return false }
        let next = self.membership.peers[i].progress.next
        guard let term = self.log.term(at: next - 1) else {
            // Its next entries are compacted here.
            return self.sendSnapshot(i)
        }
        var entries: [Entry] = []
        var bytes: UInt64 = 0
        // If the window is full, send only an empty append. Its response frees the window even if
        // all appends in flight were lost.
        let isOpen =
            self.membership.peers[i].progress.state != .replicate
            || !self.membership.peers[i].progress.inFlight.isFull
        if isOpen, next <= self.log.lastIndex {
            entries = self.log.slice(
                next...self.log.lastIndex, bytesMax: self.options.appendBytesMax)
            for entry in entries { bytes += UInt64(entry.data.count) }
        }
        if entries.isEmpty && !evenEmpty { return false }
        self.membership.peers[i].progress.sent(count: entries.count, dataBytes: bytes)
        self.membership.peers[i].progress.sent(commit: self.log.committed)
        self.send(
            .append(
                previous: LogPosition(term: term, index: next - 1), entries: entries,
                commit: self.log.committed),
            to: self.membership.peers[i].id)
        return true
    }

    private mutating func sendSnapshot(_ i: Int) -> Bool {
        // Do not waste a snapshot on an unresponsive follower.
        guard self.membership.peers[i].progress.isRecentlyActive else { return false }
        // The follower would reject a snapshot taken before it was added.
        guard let snapshot = self.offered, snapshot.position.index >= self.log.base.index,
            snapshot.configuration.contains(self.membership.peers[i].id)
        else {
            self.wantsSnapshot = true
            return false
        }
        self.membership.peers[i].progress.becomeSnapshot(at: snapshot.position.index)
        self.send(.snapshot(snapshot), to: self.membership.peers[i].id)
        return true
    }

    // MARK: Answers.

    mutating func stepAsLeader(_ message: Message) throws(StepError) {
        guard let i = self.membership.place(of: message.from) else { return }
        switch message.body {
        case .appended(let index):
            guard index <= self.log.lastIndex else { throw .malformed("acknowledged too much") }
            self.membership.peers[i].progress.isRecentlyActive = true
            self.receiveAppended(i, index: index)
        case .appendRejected(let index, let hint):
            self.membership.peers[i].progress.isRecentlyActive = true
            self.receiveRejection(i, index: index, hint: hint)
        case .heartbeatAnswer(let round):
            self.membership.peers[i].progress.isRecentlyActive = true
            self.receiveHeartbeatAnswer(i, round: round)
        case .transferLeader: self.transfer(to: i)
        case .preVote, .preVoteAnswer, .vote, .voteAnswer, .append, .heartbeat, .snapshot,
            .timeoutNow, .propose, .read, .readAnswer:
            return
        }
    }

    private mutating func receiveAppended(_ i: Int, index: UInt64) {
        let isNews = self.membership.peers[i].progress.advance(to: index)
        let match = self.membership.peers[i].progress.match
        let state = self.membership.peers[i].progress.state
        // While probing, even a repeated acknowledgement confirms the match index.
        guard isNews || (match == index && state == .probe) else { return }
        switch state {
        case .probe: self.membership.peers[i].progress.becomeReplicate()
        case .snapshot:
            // The log can serve the follower again, whichever snapshot it installed.
            if match + 1 >= self.log.firstIndex {
                self.membership.peers[i].progress.becomeProbe()
                self.membership.peers[i].progress.becomeReplicate()
            }
        case .replicate: self.membership.peers[i].progress.inFlight.free(upTo: index)
        }
        let id = self.membership.peers[i].id
        if self.advanceCommit() {
            self.releasePostponedReads()
            self.broadcastAppend()
        } else if id != self.id, !self.deferAppends(),
            self.membership.peers[i].progress.canLearn(commit: self.log.committed)
        {
            _ = self.sendAppend(i, evenEmpty: true)
        }
        guard id != self.id else { return }
        while !self.deferAppends(), self.sendAppend(i, evenEmpty: false) {}
        if id == self.transferee,
            self.membership.peers[i].progress.match == self.log.lastIndex
        {
            self.send(.timeoutNow, to: id)
        }
    }

    private mutating func receiveRejection(_ i: Int, index: UInt64, hint: LogPosition) {
        var probe = hint.index
        if hint.term > 0 {
            // Whole terms are skipped, not single entries (thesis 3.5).
            probe = self.log.meeting(at: hint.index, term: hint.term).index
        }
        guard self.membership.peers[i].progress.retreat(rejected: index, hint: probe) else {
            return
        }
        if self.membership.peers[i].progress.state == .replicate {
            self.membership.peers[i].progress.becomeProbe()
        }
        _ = self.sendAppend(i, evenEmpty: true)
    }

    private mutating func receiveHeartbeatAnswer(_ i: Int, round: UInt64) {
        self.membership.peers[i].progress.isFlowPaused = false
        // A probed follower may be up to date; an empty append confirms that.
        if self.mayHaveLostAppends(i) || self.membership.peers[i].progress.state == .probe {
            _ = self.sendAppend(i, evenEmpty: true)
        }
        self.receiveRound(i, round)
    }

    /// Commits what a majority has stored, if it is from the current term (thesis 3.6.2).
    ///
    /// - Returns: whether the commit index has advanced.
    mutating func advanceCommit() -> Bool {
        let index = self.configuration.committed { id in
            self.membership.place(of: id).map { self.membership.peers[$0].progress.match }
        }
        guard index > self.log.committed, self.log.term(at: index) == self.term else {
            return false
        }
        self.log.commit(to: index)
        return true
    }

    // MARK: Transfer.

    /// Hands the leadership to `id` (thesis 3.10); a follower asks its leader to.
    package mutating func transferLeadership(to id: MemberID) {
        switch self.role {
        case .leader:
            if let i = self.membership.place(of: id) { self.transfer(to: i) }
        case .follower:
            guard self.leader != .none else { return }
            self.messages.append(
                Message(from: id, to: self.leader, term: self.term, .transferLeader))
        case .preCandidate, .candidate: return
        }
    }

    private mutating func transfer(to i: Int) {
        let peer = self.membership.peers[i]
        guard !peer.progress.isLearner, peer.id != self.transferee else { return }
        self.transferee = .none
        guard peer.id != self.id else { return }
        // The transfer must finish within one election timeout.
        self.electionElapsed = 0
        self.transferee = peer.id
        if peer.progress.match == self.log.lastIndex {
            self.send(.timeoutNow, to: peer.id)
        } else {
            _ = self.sendAppend(i, evenEmpty: true)
        }
    }

    // MARK: News of the links.

    /// Reports that messages to `id` may have been lost.
    package mutating func reportUnreachable(_ id: MemberID) {
        guard self.role == .leader, let i = self.membership.place(of: id),
            self.membership.peers[i].progress.state == .replicate
        else { return }
        self.membership.peers[i].progress.becomeProbe()
    }

    /// Reports whether the snapshot transfer to `id` succeeded.
    package mutating func reportSnapshot(_ id: MemberID, isInstalled: Bool) {
        guard self.role == .leader, let i = self.membership.place(of: id),
            self.membership.peers[i].progress.state == .snapshot
        else { return }
        if !isInstalled { self.membership.peers[i].progress.pendingSnapshot = 0 }
        self.membership.peers[i].progress.becomeProbe()
        // The follower's response or the next heartbeat resumes replication.
        self.membership.peers[i].progress.isFlowPaused = true
    }

    /// Sets the newest snapshot that the driver can send, replacing the previous one.
    package mutating func offer(_ snapshot: Snapshot) {
        self.offered = snapshot
        self.wantsSnapshot = false
    }

    /// Drops applied and stored entries up to `index`.
    package mutating func compact(to index: UInt64) { self.log.compact(to: index) }
}

/// Why a membership change is refused.
package enum ChangeRefusal: Error, Hashable, Sendable {
    /// An earlier change is not applied yet.
    case pending
    /// The joint configuration must be left first.
    case joint
    case notJoint
    case impossible(ChangeError)
}
