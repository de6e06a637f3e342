// NodeConstraints.swift - restricts which nodes may get a delivery, after failures or refusals.
//
// Any node can usually send any mail. But a node with a closed port should not get mail that it
// cannot deliver, and some refused mail must return from the same address, because a change would
// look like evasion. `constraint` applies these rules in order:
// 1. Mail whose last refusal binds it to an address goes to a healthy node with that address.
// 2. If a host refuses one node, that node gets an untried message from time to time, as a probe.
// 3. Other mail avoids the nodes whose addresses the provider has stopped, and the nodes that have
//    failed at this destination (see PathRecord.swift).
// 4. The last deferral can ask for the same node, or for the next node in turn.
//
// A rule that would leave no node is skipped. Constraints derive from replicated state, so `apply`
// may compute them too.
//
// `secondOpinion` tells the holder of a lease what to do if its own attempt fails. For example,
// node A cannot connect to example.org. No other node has failed there, so A hands the mail on, and
// the constraint allows only B and C. If B fails too, two of three nodes agree that the destination
// is down, and no further node is asked.

import Charges
import Primitives
import QueueModel
import SMTP

/// The values are indexes of sessions. No list is empty.
enum NodeConstraint: Equatable {
    case any
    case among([Int])
    /// The mail must go to one of these nodes, even if the node's address is paused. That node then
    /// defers the mail.
    case bound([Int])

    func allows(_ index: Int) -> Bool {
        switch self {
        case .any: true
        case .among(let indexes), .bound(let indexes): indexes.contains(index)
        }
    }

    /// - Parameter eligible: tells for each session whether it has an address and a connection now.
    ///   Nil means that all sessions are eligible.
    func narrowing(_ eligible: [Bool]?, sessions: Int) -> [Bool]? {
        guard self != .any, eligible?.contains(true) != false else { return eligible }
        let both = (0..<sessions).map { self.allows($0) && eligible?[$0] != false }
        return both.contains(true) ? both : (0..<sessions).map(self.allows)
    }
}

/// A way combines the path of some mail with the failures that are recorded for that path.
private struct Way {
    var path: MailPath
    var provider: String
    var sender: String?
    var record: PathRecord?
    var allDomains: PathRecord?

    func isProvenSick(_ node: UInt16) -> Bool {
        self.allDomains?[node] != nil
            || self.record?[node].map { $0.isProven && $0.excludes(self.sender) } == true
    }

    func isSound(_ node: UInt16) -> Bool {
        self.allDomains?[node] == nil && self.record?[node]?.excludes(self.sender) != true
    }
}

extension MailQueue {
    private var mayExcludeNodes: Bool {
        !self.outliers.paths.isEmpty || !self.outliers.addresses.isEmpty && !self.throttle.isEmpty
            || self.throttle.nodeCount > 0
    }

    func constraint(
        of slot: UInt32, at now: QueueTime, isAlive: (Int) -> Bool = { _ in true }
    ) -> NodeConstraint {
        let row = self.core[slot]
        guard self.level >= FeatureLevel.outliers, self.roster.sessions.count > 1,
            row.attempts > 0 || self.mayExcludeNodes
        else { return .any }
        let way = self.way(of: slot, at: now)
        let last = row.attempts > 0 ? self.bindingVerdict(of: slot) : nil
        guard last != nil || self.isTroubled(way) else { return .any }
        let able = self.roster.sessions.indices.filter {
            isAlive($0) && self.maySend($0, on: way.path)
        }
        if let last, last.replyClass?.keepsAddress == true {
            let same = able.filter {
                way.isSound(self.roster.sessions[$0].node) && !self.isBlockedForSetup($0, way, now)
                    && self.hasAddress($0, of: last, lastNode: row.lastNode, way.path.pool)
            }
            if !same.isEmpty { return .bound(same) }
        }
        if row.lastNode == .max, let index = able.first(where: { self.awaitsProbe($0, way, now) }) {
            return .bound([index])
        }
        var chosen = self.soundest(of: able, way, now)
        switch last?.facts[number: .nextNode].flatMap(NextNode.init) {
        case .same: chosen.prefer { self.roster.sessions[$0].node == row.lastNode }
        case .another, .anotherAtOnce:
            // In turn, so that the mail comes to every node.
            let next = chosen.map { self.roster.sessions[$0].node &- row.lastNode &- 1 }.min()
            chosen.prefer { self.roster.sessions[$0].node &- row.lastNode &- 1 == next }
        case nil: break
        }
        return chosen.count == able.count ? .any : .among(chosen)
    }

    /// Returns the constraint for mail that is not in the queue yet.
    func constraint(toDestination name: String, pool: String, at now: QueueTime) -> NodeConstraint {
        guard self.mayExcludeNodes else { return .any }
        let way = self.way(
            to: name, provider: self.core.provider(of: name) ?? name, pool: pool, at: now)
        guard self.isTroubled(way) else { return .any }
        let able = self.roster.sessions.indices.filter { self.maySend($0, on: way.path) }
        let chosen = self.soundest(of: able, way, now)
        return chosen.count == able.count ? .any : .among(chosen)
    }

    /// Returns the sessions that have no known fault for this mail, and those that are best for
    /// mail that is bound to no address.
    func candidates(for slot: UInt32, at now: QueueTime, isAlive: (Int) -> Bool)
        -> (fit: [Int], soundest: [Int])
    {
        let way = self.way(of: slot, at: now)
        let able = self.roster.sessions.indices.filter {
            isAlive($0) && self.maySend($0, on: way.path)
        }
        let fit = able.filter {
            way.isSound(self.roster.sessions[$0].node) && !self.isBlockedForSetup($0, way, now)
        }
        return (fit, self.soundest(of: able, way, now))
    }

    private func soundest(of able: [Int], _ way: Way, _ now: QueueTime) -> [Int] {
        var chosen = able
        chosen.prefer { !self.isStopped($0, way, now) }
        chosen.prefer { !way.isProvenSick(self.roster.sessions[$0].node) }
        guard let record = way.record else { return chosen }
        let isDead =
            record.failures.contains { !$0.isProven && !$0.isRefusal }
            && self.core.remembersSuspension(of: way.path.destination)
        // Two nodes probe a dead destination, one after the other. The next time, two others do.
        if isDead, record.failures.count(where: { $0.standing == .suspected }) >= 2 {
            chosen.prefer { record[self.roster.sessions[$0].node]?.standing == .suspected }
        }
        chosen.prefer { way.isSound(self.roster.sessions[$0].node) }
        chosen.prefer {
            way.isSound(self.roster.sessions[$0].node)
                || record[self.roster.sessions[$0].node]?.failure.isStall == true
        }
        guard isDead else { return chosen }
        let ages = chosen.map { (record[self.roster.sessions[$0].node]?.at ?? .zero, $0) }
        return ages.min { $0 < $1 }.map { [$0.1] } ?? []
    }

    /// Returns what the holder of this leased delivery must know about the other nodes.
    func secondOpinion(on slot: UInt32, _ controls: ControlPaths) -> SecondOpinion {
        var opinion = SecondOpinion()
        guard self.roster.sessions.count > 1 || !self.outliers.paths.isEmpty else { return opinion }
        let (node, now) = (self.core[slot].lastNode, self.time)
        let way = self.way(of: slot, at: now)
        opinion.isProvenSick = way.isProvenSick(node)
        let own = self.outliers.addresses[node]
        for index in self.roster.sessions.indices {
            let other = self.roster.sessions[index].node
            guard other != node, self.maySend(index, on: way.path) else { continue }
            opinion.isAlone = false
            guard !way.isProvenSick(other), !self.isStopped(index, way, now) else { continue }
            opinion.isWanted = true
            opinion.hasOtherAddress = own != nil && own != self.outliers.addresses[other]
            if own == nil || opinion.hasOtherAddress { break }
        }
        opinion.isWantedForRefusal = opinion.isWanted
        guard let record = way.record else { return opinion }
        opinion.awaitsSuccess = record.awaitsSuccess(of: node, at: now)
        opinion.openingSeconds = record.openingSeconds
        opinion.isProbe = record[node].map { $0.isRefusal && $0.standing == .setAside } ?? false
        if now < record.refusedUntil, record[node]?.isProven != true {
            opinion.isWantedForRefusal = false
        }
        let isConfirmed = now < record.confirmedUntil
        if isConfirmed { opinion.isWanted = false }
        let lacksMajority = self.lacksMajority(with: node, on: way, controls)
        for failed in record.failures where !failed.isRefusal {
            if failed.node == node {
                if failed.excludes(nil), now - failed.since > Threshold.Probe.crossing {
                    opinion.isWanted = false
                }
            } else if failed.standing == .suspected && !lacksMajority || isConfirmed {
                if failed.failure.isStall {
                    opinion.hasStalledElsewhere = true
                } else {
                    opinion.isWanted = false
                }
                guard failed.failure.symptom == .missingDomain else { continue }
                let age = now - (record.missingSince ?? now)
                opinion.missingSeconds = UInt32(clamping: age.inMilliseconds / 1000)
            }
        }
        return opinion
    }

    /// Two nodes may share a fault, so it takes most nodes to give up a path that has just worked.
    /// Two are enough for a sign-in, since more failures could lock the account.
    private func lacksMajority(with node: UInt16, on way: Way, _ controls: ControlPaths) -> Bool {
        guard let record = way.record,
            controls.hasLatelyAccepted(way.path, at: self.time),
            !self.core.remembersSuspension(of: way.path.destination),
            !record.failures.contains(where: { $0.failure.symptom == .signIn })
        else { return false }
        let others = record.failures.count { $0.node != node && $0.standing == .suspected }
        let untried = self.roster.sessions.indices.count {
            self.roster.sessions[$0].node != node && way.isSound(self.roster.sessions[$0].node)
                && self.maySend($0, on: way.path) && !self.isStopped($0, way, self.time)
        }
        return untried > others
    }

    /// Whether all pending recipients ask for another node now.
    func goesToAnotherNodeAtOnce(_ slot: UInt32) -> Bool {
        guard self.entryLevel >= FeatureLevel.outliers else { return false }
        let message = self.core[slot].message
        return self.core.pendingRecipients(of: slot).allSatisfy {
            guard let verdict = self.core.verdict(Int($0), of: message) else {
                return false
            }
            return verdict.facts[number: .nextNode] == NextNode.anotherAtOnce.rawValue
        }
    }

    /// Whether the holder of this lease is known to fail where another node succeeds.
    func isMisplaced(_ slot: UInt32, _ takers: [Int]) -> Bool {
        let (way, node) = (self.way(of: slot, at: self.time), self.core[slot].lastNode)
        guard way.isProvenSick(node), way.record?[node]?.isRefusal != true else { return false }
        return takers.contains {
            self.maySend($0, on: way.path) && !way.isProvenSick(self.roster.sessions[$0].node)
                && !self.isStopped($0, way, self.time)
        }
    }

    func maySend(_ index: Int, on path: MailPath) -> Bool {
        let node = Int(self.roster.sessions[index].node)
        guard self.roster.delivers(at: index) else { return false }
        return path.pool.isEmpty && self.roster.nodes[node].sources.pools.isEmpty
            || !self.roster.sources(ofNode: node, in: path.pool).isEmpty
            || !QueueGroup(path.destination).usesPools(knowsURLs: self.core.readsGroupMarks)
    }

    func path(of slot: UInt32) -> MailPath { self.way(of: slot, at: self.time).path }

    private func way(of slot: UInt32, at now: QueueTime) -> Way {
        let row = self.core[slot]
        var way = self.way(
            to: self.core.destinations[row.destination].name,
            provider: self.core.providerName(of: slot),
            pool: self.core.pool(ofLane: row.lane), isBulk: self.core.isBulk(slot), at: now)
        if way.record != nil { way.sender = self.senderName(of: slot) }
        return way
    }

    private func way(
        to name: String, provider: String, pool: String, isBulk: Bool = true, at now: QueueTime
    ) -> Way {
        let pool = self.sendingPool(for: pool, to: provider, isBulk: isBulk, at: now)
        let path = MailPath(destination: name, pool: pool)
        var way = Way(path: path, provider: provider)
        guard !self.outliers.paths.isEmpty else { return way }
        way.record = self.outliers.paths[path]
        if !path.isRoute { way.allDomains = self.outliers.paths[path.allDomains] }
        return way
    }

    private func isTroubled(_ way: Way) -> Bool {
        way.record != nil || way.allDomains != nil || self.throttle[provider: way.provider].hasNodes
            || !self.outliers.addresses.isEmpty && !self.throttle[provider: way.provider].isEmpty
    }

    /// Whether the provider has stopped an own address of the node, or all that it has of the pool.
    private func isStopped(_ index: Int, _ way: Way, _ now: QueueTime) -> Bool {
        guard !self.throttle.isEmpty, case let records = self.throttle[provider: way.provider],
            !records.isEmpty
        else { return false }
        let node = self.roster.sessions[index].node
        let isStopped = { (source: String) in records[source: source]?.stop(at: now) != nil }
        guard !self.roster.nodes[Int(node)].sources.pools.isEmpty else {
            return self.outliers.addresses[node]?.contains(where: isStopped)
                ?? self.isBlockedForSetup(index, way, now)
        }
        return self.roster.sources(ofNode: Int(node), in: way.path.pool).allSatisfy(isStopped)
    }

    /// Such a block lasts until somebody repairs the node, so no mail waits for its address.
    private func isBlockedForSetup(_ index: Int, _ way: Way, _ now: QueueTime) -> Bool {
        guard self.throttle.nodeCount > 0 else { return false }
        let source = ThrottleKey.source(ofNode: self.roster.nodeName(at: index))
        return self.throttle[provider: way.provider][source: source]?.stop(at: now) != nil
    }

    /// Only mail can show that a refusal has ended. If it has not, another node sends that mail.
    private func awaitsProbe(_ index: Int, _ way: Way, _ now: QueueTime) -> Bool {
        guard let failed = way.record?[self.roster.sessions[index].node] else { return false }
        return failed.isRefusal && failed.standing == .setAside && self.roster.canLease(index)
            && now - failed.at >= ProbeSchedule.Limit.interval && !self.isStopped(index, way, now)
    }

    private func hasAddress(_ index: Int, of last: Verdict, lastNode: UInt16, _ pool: String)
        -> Bool
    {
        let node = self.roster.sessions[index].node
        guard let source = last.facts[text: .source], IPAddress(source) != nil else {
            return node == lastNode
        }
        return self.roster.sources(ofNode: Int(node), in: pool).contains(source)
    }

    /// Returns a pending recipient's last verdict that asks for a node. A verdict about our address
    /// takes precedence.
    func bindingVerdict(of slot: UInt32) -> Verdict? {
        var found: Verdict?
        var seen: UInt32 = 0
        for recipient in self.core.pendingRecipients(of: slot) {
            let number = self.core.message(of: slot).verdict(Int(recipient))
            guard number != seen, let verdict = self.core.verdicts[number] else { continue }
            seen = number
            if verdict.replyClass?.keepsAddress == true { return verdict }
            if verdict.facts.has(.nextNode) || verdict.facts.has(.deferredFrom) { found = verdict }
        }
        return found
    }
}
