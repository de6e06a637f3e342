// MembershipPlan.swift - chooses the leader's next configuration change, if any.
//
// Takes     the current configuration; each disk's node name, match index and liveness.
// Gives     one change at a time, deterministically.
// Order     1 Removed members leave. 2 New disks become learners. 3 A voter is replaced by its
//           node's newer disk, in one joint change, once that disk has caught up. 4 Operators'
//           promotions and demotions. 5 With fewer voters than founders, the most up-to-date
//           learner is promoted, from the zone with the fewest voters, seeds first. 6 Learners
//           whose node has a newer disk are removed. 7 See `spreading`.
// Never     a change while another is pending or before an entry of this term is committed (thesis
//           errata of 4.1); a change that leaves no responsive majority during or after it; a
//           change that removes the leader's vote (leadership is transferred first).
// See       Docs/Internals/Membership.md, "Members"; pitfalls of reused ids: MembershipPlanTests.

package import Primitives
package import Raft

package struct MembershipPlan: Hashable, Sendable {
    /// A member's desired role.
    package enum Role: Hashable, Sendable {
        /// Listed in `cluster.seeds`. Promoted while there are fewer voters than founders.
        case seed
        /// Not a seed. Promoted in the same way, but after the seeds.
        case worker
        /// It is made a voter.
        case promoted
        /// An operator made it a voter, and its vote does not move to another zone.
        case pinned
        /// An operator demoted it. It is not promoted even if voters are missing.
        case demoted
        /// An operator removed it.
        case removed
    }

    /// One disk that is or was known.
    package struct Entry: Hashable, Sendable {
        package var name: NodeName
        package var incarnation: Incarnation
        package var role: Role
        /// Log index at which the disk was admitted; 0 for a founder. A node's newest disk is its
        /// current one.
        package var since: UInt64
        /// Raft match index.
        package var match: UInt64
        /// It has answered within an election timeout.
        package var isActive: Bool
        /// Nil unless the cluster has several zones.
        package var zone: String?
        package var isDraining = false
        /// Its link has been up for `MemberPeers.steadyAfter`.
        package var isSteady = true

        package init(
            name: NodeName, incarnation: Incarnation, role: Role, since: UInt64, match: UInt64,
            isActive: Bool
        ) {
            self.name = name
            self.incarnation = incarnation
            self.role = role
            self.since = since
            self.match = match
            self.isActive = isActive
        }
    }

    /// A learner that lacks at most this many entries has caught up (thesis 4.2.1): the rest
    /// reaches it in one round.
    package static let laggingEntriesMax: UInt64 = 1000

    let configuration: Configuration
    /// By age, the oldest first.
    let directory: [Entry]
    let leader: Incarnation
    private let founders: Int
    private let lastIndex: UInt64
    let isUnderWay: Bool

    /// - Parameters:
    ///   - founders: how many voters there should be.
    ///   - lastIndex: the leader's last log index.
    ///   - isUnderWay: a change is in the log and not applied, or no entry of this term is
    ///     committed yet.
    package init(
        configuration: Configuration, directory: [Entry], leader: Incarnation, founders: Int,
        lastIndex: UInt64, isUnderWay: Bool
    ) {
        self.configuration = configuration
        self.directory = directory.sorted {
            ($0.since, $0.incarnation) < ($1.since, $1.incarnation)
        }
        self.leader = leader
        self.founders = founders
        self.lastIndex = lastIndex
        self.isUnderWay = isUnderWay || configuration.isJoint
    }

    /// Nil if no change is needed, or none is possible yet.
    package var next: ConfigurationChange? {
        if self.isUnderWay { return nil }
        return self.candidates.first { !self.takesLeadersVote($0) && self.keepsQuorum($0) }
    }

    /// The successor, if this leader is about to lose its vote and no other change comes first.
    package var handover: Incarnation? {
        if self.isUnderWay || self.next != nil { return nil }
        let isDue = self.candidates.contains { self.takesLeadersVote($0) && self.keepsQuorum($0) }
        guard isDue else { return nil }
        return self.directory.filter {
            self.isVoter($0) && $0.incarnation != self.leader && self.hasCaughtUp($0)
                && $0.role != .removed && $0.role != .demoted
        }.max { ($0.match, $1.incarnation) < ($1.match, $0.incarnation) }?.incarnation
    }

    /// Whether a change could be made without costing the quorum.
    package func allows(_ change: ConfigurationChange) -> Bool { self.keepsQuorum(change) }

    private func takesLeadersVote(_ change: ConfigurationChange) -> Bool {
        change.changes.contains {
            $0.member == self.leader && ($0.what == .remove || $0.what == .addLearner)
        }
    }

    /// The desired changes, most urgent first.
    private var candidates: [ConfigurationChange] {
        self.removals + self.arrivals + self.replacements + self.orders + self.promotions
            + self.leftovers
    }

    /// Whether this disk is the newest of its name.
    func isCurrent(_ entry: Entry) -> Bool {
        self.directory.last { $0.name == entry.name }?.incarnation == entry.incarnation
    }

    func isVoter(_ entry: Entry) -> Bool {
        self.configuration.voters.contains(entry.incarnation)
    }

    func isLearner(_ entry: Entry) -> Bool {
        self.configuration.learners.contains(entry.incarnation)
    }

    func hasCaughtUp(_ entry: Entry) -> Bool {
        entry.isActive && entry.match + Self.laggingEntriesMax >= self.lastIndex
    }

    /// A removal applies to all disks of the node name.
    private var removals: [ConfigurationChange] {
        self.directory.filter {
            $0.role == .removed && self.configuration.contains($0.incarnation)
        }.map { ConfigurationChange([MemberChange(.remove, $0.incarnation)]) }
    }

    private var arrivals: [ConfigurationChange] {
        self.directory.filter {
            self.isCurrent($0) && $0.role != .removed
                && !self.configuration.contains($0.incarnation)
        }.map { ConfigurationChange([MemberChange(.addLearner, $0.incarnation)]) }
    }

    private var replacements: [ConfigurationChange] {
        self.directory.compactMap { old in
            guard self.isVoter(old),
                let new = self.directory.last(where: { $0.name == old.name }),
                new.incarnation != old.incarnation, self.isLearner(new), self.hasCaughtUp(new),
                new.role != .demoted, new.role != .removed
            else { return nil }
            return ConfigurationChange(
                transition: .implicit,
                [MemberChange(.addVoter, new.incarnation), MemberChange(.remove, old.incarnation)])
        }
    }

    private var orders: [ConfigurationChange] {
        let demoted = self.directory.filter { $0.role == .demoted && self.isVoter($0) }
            .map { ConfigurationChange([MemberChange(.addLearner, $0.incarnation)]) }
        let promoted = self.directory.filter {
            ($0.role == .promoted || $0.role == .pinned) && self.isCurrent($0) && self.isLearner($0)
                && self.hasCaughtUp($0)
        }.map { ConfigurationChange([MemberChange(.addVoter, $0.incarnation)]) }
        return demoted + promoted
    }

    private var promotions: [ConfigurationChange] {
        guard self.configuration.voters.count < self.founders else { return [] }
        let best = self.successors(of: nil)
        return best.map { ConfigurationChange([MemberChange(.addVoter, $0.incarnation)]) }
    }

    private var leftovers: [ConfigurationChange] {
        self.directory.filter { self.isLearner($0) && !self.isCurrent($0) }
            .map { ConfigurationChange([MemberChange(.remove, $0.incarnation)]) }
    }

    /// Whether responsive voters form a majority during and after the change.
    private func keepsQuorum(_ change: ConfigurationChange) -> Bool {
        var membership = Membership(
            self.configuration, lastIndex: self.lastIndex,
            window: InFlight(messagesMax: 1, bytesMax: 0))
        do {
            try membership.apply(change)
        } catch {
            // The change would leave no voter, so it is skipped.
            return false
        }
        let after = membership.configuration
        return [self.configuration.voters, after.voters, after.outgoing].allSatisfy { voters in
            let active = voters.count { id in
                self.directory.contains { $0.incarnation == id && $0.isActive }
            }
            return voters.isEmpty || active >= Quorum.majority(of: voters.count)
        }
    }
}
