// Elections.swift - ticks, campaigns and votes.
//
// Standard  thesis 3.4, 3.6.1 (elections), 9.6 (pre-vote), 6.2 and 4.2.3 (check of the quorum),
//           3.10 (transfer), 4.2.1 (learners do not stand).

import Primitives

extension Raft {
    /// A tick has passed.
    ///
    /// - Parameter random: decides the election timeout, should one be drawn before the next tick.
    package mutating func tick(random: UInt64) {
        self.random = random
        switch self.role {
        case .leader: self.tickAsLeader()
        case .follower, .preCandidate, .candidate:
            self.electionElapsed += 1
            if self.isPromotable, self.electionElapsed >= self.drawnElectionTicks {
                self.electionElapsed = 0
                self.campaign()
            }
        }
    }

    private mutating func tickAsLeader() {
        self.heartbeatElapsed += 1
        self.electionElapsed += 1
        if self.electionElapsed >= self.options.electionTicks {
            self.electionElapsed = 0
            if self.options.checksQuorum { self.checkQuorum() }
            // A transfer has one election timeout (thesis 3.10).
            if self.role == .leader { self.transferee = .none }
        }
        guard self.role == .leader, self.heartbeatElapsed >= self.options.heartbeatTicks else {
            return
        }
        self.heartbeatElapsed = 0
        self.sendPeriodicHeartbeats()
    }

    /// Steps down unless a majority has responded since the last check.
    private mutating func checkQuorum() {
        let result = self.configuration.result { id in
            guard let i = self.membership.place(of: id) else { return false }
            let progress = self.membership.peers[i].progress
            return id == self.id || progress.isRecentlyActive
        }
        guard result == .won else {
            self.becomeFollower(self.term, leader: .none)
            return
        }
        for i in self.membership.peers.indices where self.membership.peers[i].id != self.id {
            self.membership.peers[i].progress.isRecentlyActive = false
        }
    }

    /// Forgets the leader after the link to it broke, so that this follower grants votes again. The
    /// leader's next message undoes this.
    package mutating func forgetLeader() {
        guard self.role == .follower, self.options.readMode == .safe else { return }
        self.leader = .none
    }

    /// Whether this member is a candidate, and a voter has refused it.
    package var isVoteSplit: Bool {
        self.role == .candidate && self.votes.contains { !$0.isGranted }
    }

    /// Stands for election, if it may.
    package mutating func campaign() { self.campaign(isTransfer: false) }

    mutating func campaign(isTransfer: Bool) {
        // A committed membership change may alter the voters, so it must be applied first.
        guard self.role != .leader, self.isPromotable, !self.hasUnappliedChange else { return }
        if self.options.preVotes && !isTransfer {
            self.becomePreCandidate()
            self.askForVotes(isTransfer: false)
        } else {
            self.becomeCandidate()
            self.askForVotes(isTransfer: isTransfer)
        }
    }

    private var hasUnappliedChange: Bool {
        guard self.log.applied < self.log.committed else { return false }
        return self.log.slice(self.log.applied + 1...self.log.committed, bytesMax: .max)
            .contains { $0.kind != .normal }
    }

    private mutating func askForVotes(isTransfer: Bool) {
        let isPre = self.role == .preCandidate
        let term = isPre ? self.term + 1 : self.term
        let last = self.log.last
        for id in self.configuration.allVoters {
            if id == self.id {
                // The candidate's own vote counts only once it is stored.
                self.send(
                    isPre ? .preVoteAnswer(isGranted: true) : .voteAnswer(isGranted: true),
                    to: id, term: term)
            } else {
                self.send(
                    isPre
                        ? .preVote(last: last, isTransfer: isTransfer)
                        : .vote(last: last, isTransfer: isTransfer),
                    to: id, term: term)
            }
        }
    }

    /// Handles a vote request of the current term, or a pre-vote request of this or a later term.
    mutating func receiveBallot(_ message: Message, last: LogPosition, isPre: Bool) {
        let mayVote =
            self.vote == message.from || (self.vote == .none && self.leader == .none)
            || (isPre && message.term > self.term)
        // The candidate's configuration decides whether this member is a voter. The candidate may
        // know of a change that is not in this log yet (thesis 4.2.2).
        if mayVote && last.isUpToDate(with: self.log.last) {
            if isPre {
                self.send(.preVoteAnswer(isGranted: true), to: message.from, term: message.term)
            } else {
                self.send(.voteAnswer(isGranted: true), to: message.from, term: message.term)
                self.electionElapsed = 0
                self.vote = message.from
            }
        } else {
            self.send(
                isPre ? .preVoteAnswer(isGranted: false) : .voteAnswer(isGranted: false),
                to: message.from)
        }
    }

    /// A vote for (or against) this candidate.
    mutating func receiveVote(from: MemberID, isGranted: Bool) {
        if !self.votes.contains(where: { $0.member == from }) {
            self.votes.append(Vote(member: from, isGranted: isGranted))
        }
        let result = self.configuration.result { id in
            self.votes.first { $0.member == id }?.isGranted
        }
        switch result {
        case .pending: return
        case .lost: self.becomeFollower(self.term, leader: .none)
        case .won where self.role == .preCandidate:
            self.becomeCandidate()
            self.askForVotes(isTransfer: false)
        case .won:
            self.becomeLeader()
            self.broadcastAppend()
        }
    }
}
