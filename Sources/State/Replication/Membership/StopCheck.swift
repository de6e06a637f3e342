// StopCheck.swift - decides whether a node may be stopped, and how many nodes may fail.
//
// Why       a node's own links do not show whether the other nodes can work without it. For
//           example, if the leader a reaches b and c, but b does not reach c, then stopping a
//           stops all mail. The check therefore uses what every node says about itself.
// Rule      a node may be stopped if the remaining nodes have a majority of voters that all reach
//           each other, a copy of each message, and a node that can deliver that message.
// Never     a clock, a link or a request: the check cannot delay a stop.
// See       Cluster's NodeConditions (the inputs);
//           Docs/Reference/HealthChecks.md#may-i-stop-a-node.

package import Primitives

package struct StopCheck: Sendable {
    package struct Member: Sendable {
        package var name: NodeName
        /// Why the cluster cannot rely on the node, such as "is starting"; nil if it can.
        package var trouble: String?
        /// The members to which the node has no link.
        package var unreached: [NodeName] = []
        /// The node is not drained, and neither withholds nor refuses mail.
        package var handlesMail = true
        /// The node's settings allow it to deliver.
        package var isSender = true
        package var isSetAside = false
        /// The node reports a fault of its own, although the cluster can still rely on the node.
        package var isSick = false

        package init(_ name: NodeName) { self.name = name }

        fileprivate var delivers: Bool { self.handlesMail && self.isSender && !self.isSetAside }
    }

    /// Something that queued mail needs, and that not every node has.
    package struct Asset: Sendable {
        /// The name appears in sentences, for example "an address of pool news".
        package var name: String
        /// One of these nodes must deliver the mail.
        package var holders: [NodeName]

        package init(_ name: String, holders: [NodeName]) {
            self.name = name
            self.holders = holders
        }
    }

    package enum Obstacle: Equatable, Sendable {
        case quorum
        /// So many messages would have no usable copy.
        case copies(messages: Int)
        case delivery
        /// No working node would have the asset of this name.
        case asset(String)
    }

    /// The search for `canLose` among nodes with broken links stops at this number.
    private static let searchDepthMax = 3

    private var members: [Member]
    /// Voters and holders are indexes of `members`. A voter's index is nil if its disk is gone.
    private var voterSets: [[Int?]]
    private var placements: [(holders: [Int], messages: Int)]
    private var assets: [Asset]
    /// The pairs of reliable members of which at least one does not reach the other.
    private var cuts: [(Int, Int)] = []
    private let copies: Int

    /// - Parameters:
    ///   - voterSets: two during a joint change. Nil stands for a disk that no member has now.
    ///   - copies: the number of copies that a new message gets.
    package init(
        members: [Member], voterSets: [[NodeName?]],
        placements: [(holders: [NodeName], messages: Int)], copies: Int, assets: [Asset] = []
    ) {
        let indexes = Dictionary(zip(members.map(\.name), 0...)) { first, _ in first }
        self.members = members
        self.copies = copies
        // Mail that already lacks an asset loses nothing more by the stop of another node.
        self.assets = assets.filter { asset in
            asset.holders.compactMap { indexes[$0] }.contains {
                members[$0].trouble == nil && members[$0].delivers
            }
        }
        self.voterSets = voterSets.map { voters in voters.map { $0.flatMap { indexes[$0] } } }
        self.placements = placements.map { ($0.holders.compactMap { indexes[$0] }, $0.messages) }
        for (one, member) in members.enumerated() where member.trouble == nil {
            for other in member.unreached.compactMap({ indexes[$0] })
            where members[other].trouble == nil && !self.isCut(one, other) {
                self.cuts.append((one, other))
            }
        }
    }

    // MARK: Answers.

    /// Returns nil if the node may be stopped now.
    package func obstacle(toStopping name: NodeName) -> Obstacle? {
        self.outcome(without: self.indexes(of: name)).obstacle
    }

    /// An operator drains a node in order to switch it off, so the rule for a stop applies. A
    /// drained node still votes and keeps its copies, however. So a sick node, or a node that the
    /// cluster always needs, may be drained if other nodes can do its work.
    package func obstacle(toDraining name: NodeName) -> Obstacle? {
        guard let own = self.workingMember(name) else { return nil }
        if let obstacle = self.obstacle(toRelieving: own) { return obstacle }
        return own.isSick || self.alwaysNeeds(name) ? nil : self.obstacle(toStopping: name)
    }

    /// A removal first moves the node's copies and makes the quorum smaller. The cluster loses
    /// nothing by removing a node on which it cannot rely.
    package func obstacle(toRemoving name: NodeName) -> Obstacle? {
        guard let index = self.indexes(of: name).first, self.members[index].trouble == nil
        else { return nil }
        var after = self
        after.voterSets = self.voterSets.map { $0.filter { $0 != index } }.filter { !$0.isEmpty }
        after.placements = []
        let obstacle = after.obstacle(toStopping: name)
        // Mail loses nothing with a node that does not work, even if no other node works.
        return obstacle == .delivery && self.workingMember(name) == nil ? nil : obstacle
    }

    /// Whether the present obstacle would remain even if all nodes were sound, as it does for the
    /// only voter. It is then useless to wait for a better moment.
    package func alwaysNeeds(_ name: NodeName) -> Bool {
        guard let obstacle = self.obstacle(toStopping: name) else { return false }
        if case .copies = obstacle { return self.copies < 2 }
        if obstacle == .quorum {
            // A voter whose disk is gone counts, because its node's new disk will get the vote.
            let index = self.indexes(of: name).first
            return index != nil && self.voterSets.allSatisfy { $0.count < 3 && $0.contains(index) }
        }
        var sound = self
        sound.cuts = []
        sound.placements = []
        sound.members = self.members.map { member in
            var healed = Member(member.name)
            healed.isSender = member.isSender
            return healed
        }
        return sound.obstacle(toStopping: name) == obstacle
    }

    /// Whether an obstacle may be due to a node or a link that is about to return.
    package var hasFaults: Bool {
        !self.cuts.isEmpty || self.members.contains { $0.trouble != nil }
    }

    /// The largest number of nodes, whichever they are, that may be stopped together.
    package var canLose: Int {
        guard case .reserve(let reserve) = self.outcome(without: []) else { return 0 }
        let voters = self.reliableVoters(without: [])
        let limit = min(reserve, self.spareVoters(among: voters))
        if self.cuts.isEmpty { return limit }
        return self.canLose(after: [], next: voters[...], limit: min(limit, Self.searchDepthMax))
    }

    /// Explains an obstacle, with the troubles of the other nodes that contribute to it.
    package func sentence(about obstacle: Obstacle, without name: NodeName) -> String {
        let effect =
            switch obstacle {
            case .quorum: "no connected majority of the voters would remain"
            case .copies(1): "1 message would have no usable copy"
            case .copies(let messages): "\(messages) messages would have no usable copy"
            case .delivery: "no node would accept and deliver mail"
            case .asset(let asset): "no working node would have \(asset)"
            }
        var causes: [String] = []
        let asset = self.assets.first { obstacle == .asset($0.name) }
        let isAboutWork = obstacle == .delivery || asset != nil
        for member in self.members
        where member.name != name && asset?.holders.contains(member.name) != false {
            if let trouble = member.trouble {
                causes.append("\(member.name) \(trouble)")
            } else if isAboutWork, !member.handlesMail {
                causes.append("\(member.name) is drained or refuses mail")
            } else if isAboutWork, !member.delivers {
                causes.append(
                    "\(member.name) \(member.isSender ? "is set aside" : "never delivers")")
            }
        }
        for (one, other) in self.cuts {
            let names = [self.members[one].name, self.members[other].name].sorted()
            if !names.contains(name) { causes.append("\(names[0]) has no link to \(names[1])") }
        }
        let shown = causes.prefix(5).joined(separator: ", ")
        return "without \(name), \(effect)" + (shown.isEmpty ? "" : " (\(shown))")
    }

    // MARK: The rule.

    /// Returns nil for a node that does no work, and for the only node of a cluster.
    private func workingMember(_ name: NodeName) -> Member? {
        guard self.members.count > 1 else { return nil }
        return self.members.first {
            $0.name == name && $0.trouble == nil && $0.handlesMail && !$0.isSetAside
        }
    }

    /// Returns nil if other nodes can do all the work of this member.
    private func obstacle(toRelieving own: Member) -> Obstacle? {
        let others = self.members.filter {
            $0.name != own.name && $0.trouble == nil && $0.handlesMail
                && ($0.delivers || !own.delivers)
        }
        guard !others.isEmpty else { return .delivery }
        let sole = self.assets.first { asset in
            !others.contains { asset.holders.contains($0.name) }
        }
        return sole.map { .asset($0.name) }
    }

    private enum Outcome {
        /// Copies, work and assets tolerate the loss of so many further nodes.
        case reserve(Int)
        case blocked(Obstacle)

        var obstacle: Obstacle? { if case .blocked(let obstacle) = self { obstacle } else { nil } }
    }

    private func outcome(without gone: [Int]) -> Outcome {
        guard let majority = self.connectedMajority(among: self.reliableVoters(without: gone))
        else { return .blocked(.quorum) }
        // Any voter of that majority may become the leader, so a node needs all of them to work.
        var serves = self.members.indices.map { self.members[$0].trouble == nil }
        for index in gone { serves[index] = false }
        let hasCopies = self.members.indices.map { index in
            serves[index] && majority.contains { !self.isCut(index, $0) }
        }
        let working = self.members.indices.filter { index in
            serves[index] && self.members[index].handlesMail
                && !majority.contains { self.isCut(index, $0) }
        }
        var fewest = Int.max
        var stranded = 0
        for placement in self.placements {
            let usable = placement.holders.count { hasCopies[$0] }
            fewest = min(fewest, usable)
            if usable == 0 { stranded += placement.messages }
        }
        guard stranded == 0 else { return .blocked(.copies(messages: stranded)) }
        let hasSenders = self.members.contains(where: \.isSender)
        let workers = working.filter { !hasSenders || self.members[$0].delivers }
        guard !workers.isEmpty else { return .blocked(.delivery) }
        for asset in self.assets {
            let usable = workers.count { asset.holders.contains(self.members[$0].name) }
            guard usable > 0 else { return .blocked(.asset(asset.name)) }
            fewest = min(fewest, usable)
        }
        return .reserve(min(fewest, workers.count) - 1)
    }

    /// The voters of the result all reach each other. One voter that reaches a majority would not
    /// suffice, because that voter cannot win an election if its log is behind.
    private func connectedMajority(among voters: [Int]) -> [Int]? {
        guard self.spareVoters(among: voters) >= 0 else { return nil }
        guard let cut = self.cuts.first(where: { voters.contains($0.0) && voters.contains($0.1) })
        else { return voters }
        return self.connectedMajority(among: voters.filter { $0 != max(cut.0, cut.1) })
            ?? self.connectedMajority(among: voters.filter { $0 != min(cut.0, cut.1) })
    }

    /// Tries each set of voters that adds some of `next` to `gone`.
    private func canLose(after gone: [Int], next: ArraySlice<Int>, limit: Int) -> Int {
        guard case .reserve(let reserve) = self.outcome(without: gone) else {
            return max(0, gone.count - 1)
        }
        var limit = min(limit, gone.count + reserve)
        for place in next.indices where gone.count < limit {
            let rest = next[(place + 1)...]
            limit = self.canLose(after: gone + [next[place]], next: rest, limit: limit)
        }
        return limit
    }

    private func reliableVoters(without gone: [Int]) -> [Int] {
        self.members.indices.filter { index in
            self.members[index].trouble == nil && !gone.contains(index)
                && self.voterSets.contains { $0.contains(index) }
        }
    }

    /// The result is negative if these voters are no majority.
    private func spareVoters(among voters: [Int]) -> Int {
        let spare = self.voterSets.map { set -> Int in
            voters.count { set.contains($0) } - (set.count / 2 + 1)
        }
        return spare.min() ?? -1
    }

    private func isCut(_ one: Int, _ other: Int) -> Bool {
        self.cuts.contains { $0 == (one, other) || $0 == (other, one) }
    }

    private func indexes(of name: NodeName) -> [Int] {
        self.members.indices.filter { self.members[$0].name == name }
    }
}
