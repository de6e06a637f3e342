// Message.swift - the messages that members exchange.
//
// Takes     values only: `MessageCodec` makes bytes of them.
// Limits    a peer's message is untrusted; `Raft.step` throws if it is invalid.

package import Primitives

/// One message. `term` is the sender's term. It is 0 in messages that are forwarded to the leader
/// regardless of term, such as `propose` and `read`.
package struct Message: Hashable, Sendable {
    package var from: MemberID
    package var to: MemberID
    package var term: UInt64
    package var body: Body

    package init(from: MemberID, to: MemberID, term: UInt64, _ body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    package enum Body: Hashable, Sendable {
        /// Asks whether the receiver would vote in `term`, without starting it (thesis 9.6).
        case preVote(last: LogPosition, isTransfer: Bool)
        case preVoteAnswer(isGranted: Bool)
        /// `isTransfer`: the leader requested this election (thesis 3.10), so voters do not wait
        /// for an election timeout.
        case vote(last: LogPosition, isTransfer: Bool)
        case voteAnswer(isGranted: Bool)
        /// Entries that follow `previous`. An empty append is a commit update or a probe.
        case append(previous: LogPosition, entries: [Entry], commit: UInt64)
        /// The log matches up to `index` and is stored so far.
        case appended(index: UInt64)
        /// The log has no entry like the one at `index`. It may match at `hint`: the greatest
        /// position of the follower at or below `index` whose term is not above that entry's.
        case appendRejected(index: UInt64, hint: LogPosition)
        /// `round`: the newest read round that awaits a quorum; 0 if there is none.
        case heartbeat(commit: UInt64, round: UInt64)
        case heartbeatAnswer(round: UInt64)
        case snapshot(Snapshot)
        /// Begin an election at once (thesis 3.10).
        case timeoutNow
        /// Forwarded to the leader. `from` is the transfer target.
        case transferLeader
        /// Forwarded to the leader.
        case propose([Entry])
        /// Forwarded to the leader (thesis 6.4).
        case read(request: UInt64)
        case readAnswer(index: UInt64, request: UInt64)
    }

    /// Whether this answers something that the receiver has sent.
    package var isAnswer: Bool {
        switch self.body {
        case .preVoteAnswer, .voteAnswer, .appended, .appendRejected, .heartbeatAnswer,
            .readAnswer:
            true
        case .preVote, .vote, .append, .heartbeat, .snapshot, .timeoutNow, .transferLeader,
            .propose, .read:
            false
        }
    }
}

/// Why a message was rejected without effect. Metrics use the fixed set of labels.
package enum StepError: Error, Hashable, Sendable {
    /// A response from a non-member.
    case unknownPeer
    /// No leader is known, or it accepts no proposals now. The proposal will never commit.
    case proposalDropped
    /// A correct member never sends this message; the label names the defect.
    case malformed(StaticLabel)
    /// The message conflicts with committed state. A member has lost durable state: investigate.
    case contradiction(StaticLabel)

    package var label: StaticLabel {
        switch self {
        case .unknownPeer: "unknown_peer"
        case .proposalDropped: "proposal_dropped"
        case .malformed: "malformed"
        case .contradiction: "contradiction"
        }
    }
}
