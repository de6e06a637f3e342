import Primitives
import Testing

@testable import Raft

@Suite("Batches of appends and answers")
struct BatchingTests {
    /// Member 1 leads the voters 2 and 3 and the learner 4. All have its first entry.
    private func leader(isBusy: Bool) throws -> Solo {
        var solo = Solo(1, voters: [1, 2, 3], learners: [4]) { $0.batchesAppends = true }
        try solo.lead(helpers: 2)
        for id: MemberID in [2, 3, 4] { try solo.receive(id, term: 1, .appended(index: 1)) }
        _ = solo.settle()
        solo.replica.releaseAppends(isBusy: isBusy)
        return solo
    }

    private func propose(_ text: String, of member: MemberID?, at solo: inout Solo) throws {
        try solo.replica.propose(Array(text.utf8), onlyInTerm: 1, awaitedBy: member)
    }

    /// Each append as `receiver:entries:commit`.
    private func appends(_ actions: [Replica.Action]) -> [String] {
        actions.sent.compactMap { message in
            guard case .append(_, _, let commit) = message.body else { return nil }
            return "\(message.to.raw):\(message.texts.joined()):\(commit)"
        }
    }

    private func append(_ indexes: [UInt64], after: UInt64, commit: UInt64) -> Message.Body {
        .append(
            previous: LogPosition(term: after == 0 ? 0 : 1, index: after),
            entries: indexes.map { Entry(term: 1, index: $0, data: [1]) }, commit: commit)
    }

    @Test func `the proposals and commits of one turn share an append`() throws {
        var solo = try self.leader(isBusy: false)
        for text in ["a", "b"] { try self.propose(text, of: 1, at: &solo) }
        #expect(self.appends(solo.settle()) == ["2:ab:1", "3:ab:1", "4:ab:1"])
        for index: UInt64 in [2, 3] { try solo.receive(2, term: 1, .appended(index: index)) }
        #expect(self.appends(solo.settle()) == ["2::3", "3::3", "4::3"])
    }

    @Test func `a busy leader sends a voter more when it has answered`() throws {
        var solo = try self.leader(isBusy: true)
        try self.propose("a", of: 1, at: &solo)
        #expect(self.appends(solo.settle()) == ["2:a:1", "3:a:1"])
        for text in ["b", "c"] { try self.propose(text, of: 1, at: &solo) }
        #expect(self.appends(solo.settle()) == [])
        try solo.receive(2, term: 1, .appended(index: 2))
        #expect(self.appends(solo.settle()) == ["2:bc:2"])
        solo.replica.releaseAppends(isBusy: true)
        #expect(self.appends(solo.settle()) == ["3:bc:2", "4:abc:2"])
    }

    @Test func `who waits for a result hears at once, and the others with the tick`() throws {
        var solo = try self.leader(isBusy: true)
        try self.propose("a", of: 4, at: &solo)
        #expect(self.appends(solo.settle()) == ["2:a:1", "3:a:1"])
        try solo.receive(2, term: 1, .appended(index: 2))
        #expect(self.appends(solo.settle()) == ["4:a:2"])
        solo.replica.releaseAppends(isBusy: true)
        #expect(self.appends(solo.settle()) == ["2::2", "3::2"])
        solo.replica.releaseAppends(isBusy: true)
        #expect(self.appends(solo.settle()) == [])
    }

    @Test func `a learner that has just had a result waits one more tick for the rest`() throws {
        var solo = try self.leader(isBusy: true)
        try self.propose("a", of: 4, at: &solo)
        _ = solo.settle()
        try solo.receive(2, term: 1, .appended(index: 2))
        #expect(self.appends(solo.settle()) == ["4:a:2"])
        try self.propose("b", of: 1, at: &solo)
        _ = solo.settle()
        solo.replica.releaseAppends(isBusy: true)
        #expect(self.appends(solo.settle()) == ["3:b:2"])
        solo.replica.releaseAppends(isBusy: true)
        #expect(self.appends(solo.settle()) == ["4:b:2"])
    }

    @Test func `only voters are asked to confirm the leader`() throws {
        var solo = try self.leader(isBusy: false)
        try solo.replica.requestRead(7)
        #expect(solo.settle().sent.map(\.to) == [2, 3])
    }

    @Test func `an entry for all is not held back`() throws {
        var solo = try self.leader(isBusy: true)
        try self.propose("a", of: nil, at: &solo)
        _ = solo.settle()
        try solo.receive(2, term: 1, .appended(index: 2))
        #expect(self.appends(solo.settle()) == ["2::2", "3::2", "4:a:2"])
        #expect(solo.raft.membership.peers.allSatisfy { $0.progress.awaited.isEmpty })
    }

    @Test func `a merged answer covers only what is stored`() throws {
        var solo = Solo(2, voters: [1, 2, 3], term: 1) { $0.batchesAppends = true }
        try solo.receive(1, term: 1, self.append([1], after: 0, commit: 0))
        try solo.receive(1, term: 1, self.append([2], after: 1, commit: 0))
        #expect(solo.turn().sent == [])
        for index: UInt64 in [3, 4] {
            try solo.receive(1, term: 1, self.append([index], after: index - 1, commit: 0))
            #expect(solo.turn().sent == [])
        }
        #expect(solo.storeOne().sent(to: 1) == [.appended(index: 2)])
        #expect(solo.store().sent(to: 1) == [.appended(index: 4)])
    }

    @Test func `a notice of a commit is answered only if it brings no news`() throws {
        var solo = Solo(2, voters: [1, 2, 3], term: 1, terms: [1]) { $0.batchesAppends = true }
        try solo.receive(1, term: 1, self.append([], after: 1, commit: 1))
        #expect(solo.settle().sent == [])
        #expect(solo.raft.applied == 1)
        try solo.receive(1, term: 1, self.append([], after: 1, commit: 1))
        #expect(solo.settle().sent(to: 1) == [.appended(index: 1)])
    }
}
