// Batching.swift - fewer and larger appends and answers, with `Options.batchesAppends`.
//
// Gives     one append for each member and Ready, however many proposals and commits it covers. A
//           busy leader also holds back appends that nobody waits for, for a tick or two.
// Never     changes what a message says or when an answer may leave. Messages are only delayed or
//           left out, which Raft must survive anyway.
// See       Docs/Internals/Consensus.md, "Batches".

import Primitives

struct Batching: Hashable {
    /// The next Ready must look for members that are due an append.
    var isOwed = false
    var isBusy = false
    /// A tick has passed, so the next Ready sends what was held back.
    var isReleased = false
}

extension Raft {
    /// Sends what was held back. Call it on every tick.
    ///
    /// - Parameter isBusy: whether to hold appends back until the next call.
    package mutating func releaseAppends(isBusy: Bool) {
        guard self.options.batchesAppends, self.role == .leader else { return }
        if self.batching.isBusy { (self.batching.isOwed, self.batching.isReleased) = (true, true) }
        self.batching.isBusy = isBusy
    }

    /// Returns whether the next Ready takes care of the appends.
    mutating func deferAppends() -> Bool {
        if self.options.batchesAppends { self.batching.isOwed = true }
        return self.options.batchesAppends
    }

    /// `member`, or else every member, waits for the last entry to commit.
    mutating func noteAwaited(by member: MemberID?) {
        guard self.options.batchesAppends, member != self.id else { return }
        for i in self.membership.peers.indices {
            let id = self.membership.peers[i].id
            guard id != self.id, id == member ?? id else { continue }
            self.membership.peers[i].progress.awaited.append(self.log.lastIndex)
        }
    }

    mutating func sendDeferredAppends() {
        let batching = self.batching
        (self.batching.isOwed, self.batching.isReleased) = (false, false)
        let (last, commit) = (self.log.lastIndex, self.log.committed)
        for i in self.membership.peers.indices where self.membership.peers[i].id != self.id {
            guard self.membership.peers[i].progress.takeTurn(last, commit, batching),
                self.sendAppend(i, evenEmpty: true)
            else { continue }
            while self.sendAppend(i, evenEmpty: false) {}
        }
    }
}

extension Progress {
    /// Whether the member is due an append now.
    fileprivate mutating func takeTurn(_ last: UInt64, _ commit: UInt64, _ now: Batching) -> Bool {
        let results = self.awaited.firstIndex { $0 > commit } ?? self.awaited.count
        if results > 0 { self.awaited.removeFirst(results) }
        let isReleased = now.isReleased && !self.isServed
        if now.isReleased { self.isServed = false }
        let lacksEntries = self.next <= last
        guard lacksEntries || self.canLearn(commit: commit) else { return false }
        if !now.isBusy || isReleased || self.state != .replicate { return true }
        if results > 0 {
            self.isServed = self.isLearner
            return true
        }
        // A voter that has not answered is syncing, and could not store more before it is done.
        return lacksEntries && self.inFlight.count == 0 && !self.isLearner
    }
}

extension [Message] {
    /// - Parameter merging: an acknowledgement replaces the one before it, which it implies.
    mutating func append(_ message: Message, merging: Bool) {
        guard merging, case .appended(let index) = message.body, let last = self.last,
            case .appended(let earlier) = last.body, earlier <= index, last.to == message.to,
            last.term == message.term
        else { return self.append(message) }
        self[self.count - 1] = message
    }
}
