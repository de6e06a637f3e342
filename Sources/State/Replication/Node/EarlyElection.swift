// EarlyElection.swift - when a voter campaigns after its link to the leader has broken.
//
// Why       all voters see a dead leader's links break at once. If they campaigned together, each
//           would vote for itself, and all would wait for the election timeout. So they take turns.
// Never     matters for safety: a campaign begins with a pre-vote, and is allowed at any time.

struct EarlyElection: Equatable {
    enum Action: Equatable { case wait, campaign, end }

    /// Time for the voter before to win: two round trips and two syncs.
    static let turnTicks = 4
    /// A second round follows, in case votes were split or a request came too early.
    static let roundTicks = 12

    /// How many of the other voters go first.
    private let rank: Int
    private let term: UInt64
    private var ticks = 0

    init(rank: Int, term: UInt64) {
        self.rank = rank
        self.term = term
    }

    mutating func tick(term: UInt64, hasLeader: Bool, isVoteSplit: Bool = false) -> Action {
        let sinceTurn = self.ticks - self.rank * Self.turnTicks
        self.ticks += 1
        if hasLeader || sinceTurn > Self.roundTicks { return .end }
        guard sinceTurn == 0 || sinceTurn == Self.roundTicks else { return .wait }
        // A later term shows that an election has begun. It may only be waiting for slow disks.
        return term == self.term || isVoteSplit ? .campaign : .wait
    }
}
