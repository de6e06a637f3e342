// BootstrapRule.swift - whether an empty node may found its cluster.
//
// Takes     the replies of one round of questions; the empty nodes that have asked this one.
// Gives     the reason to wait, or none.
// Why       two nodes that share one address cannot both found. 1 A and B ask C. 2 C tells the
//           later one, say A, of the other. 3 So A asks B. 4 If B has founded, it is not empty. If
//           it has not, each now knows the other, and only the lower name founds.
// Never     founds while any address is silent: that may be a member.
// See       Docs/Internals/Membership.md#autoscaling.

import API
import CLI
import OpenSSL
import Primitives

struct BootstrapRule {

    /// How long a node remembers who has asked. A round counts only if it took half of that.
    static let memory = Duration.seconds(30)
    static let visitorsMax = 1024

    /// What a disk has from an earlier life. Only the founder keeps it, so it decides who founds.
    enum LocalData: Int {
        case nothing, data, mail
    }

    /// A node without a cluster.
    struct Candidate: Hashable, Comparable {
        var name: String
        var address: String
        /// Tells two machines with one name apart.
        var keyHash: String
        var stake = LocalData.nothing.rawValue

        var line: String { "\(self.name) \(self.address) \(self.keyHash) \(self.stake)" }

        static func < (a: Self, b: Self) -> Bool { (b.stake, a.line) < (a.stake, b.line) }
    }

    struct Reply: Equatable {
        enum State: Equatable {
            case empty(Candidate)
            /// Silence, or a refusal.
            case obstacle(String)
        }

        var address: String
        var state: State
        /// The address comes from `cluster.join`.
        var isListed = true

        init(_ address: String, _ state: State) { (self.address, self.state) = (address, state) }
    }

    let own: Candidate
    private var visits: [(visitor: Candidate, at: Instant)] = []
    private var hasFounded = false

    init(own: Candidate) { self.own = own }

    func visitors(at now: Instant) -> [Candidate] {
        self.visits.filter { now - $0.at < Self.memory }.map(\.visitor)
    }

    /// - Returns: this node and all that have asked it; nil if it cannot promise to wait.
    mutating func visit(by visitor: Candidate, at now: Instant) -> [Candidate]? {
        self.visits.removeAll { $0.visitor == visitor || now - $0.at >= Self.memory }
        guard !self.hasFounded, self.visits.count < Self.visitorsMax else { return nil }
        self.visits.append((visitor, now))
        return [self.own] + self.visitors(at: now)
    }

    /// - Returns: nil: found the cluster. From then on no visitor hears that this node is empty.
    mutating func decide(_ replies: [Reply], begunAt start: Instant, now: Instant) -> String? {
        var (empty, listed, obstacles) = ([self.own], Set<String>(), [String]())
        for reply in replies {
            switch reply.state {
            case .obstacle(let why): obstacles.append("\(reply.address): \(why)")
            case .empty(let peer):
                empty.append(peer)
                if reply.isListed { listed.insert(peer.name) }
            }
        }
        guard obstacles.isEmpty else { return obstacles.sorted().joined(separator: "; ") }
        guard listed.count >= ClusterSize.nodesMin else {
            return "cluster.join leads to \(listed.count) empty nodes and no member; a new "
                + "cluster needs \(ClusterSize.nodesMin) with different names"
        }
        let visitors = self.visitors(at: now)
        if let first = (empty + visitors).min(), first != self.own {
            return "\(first.name) is to found it"
        }
        guard visitors.allSatisfy(empty.contains), now - start < Self.memory / 2 else {
            return "not all nodes have answered in time"
        }
        self.hasFounded = true
        return nil
    }
}

extension BootstrapRule.Candidate {
    init(_ request: JoinRequest) {
        self.init(
            name: request.node, address: request.address,
            keyHash: SHA256.shortHex(request.publicKey), stake: request.stake)
    }

    init?(line: String) {
        let words = line.split(separator: " ").map(String.init)
        guard words.count == 4, let stake = Int(words[3]) else { return nil }
        self.init(name: words[0], address: words[1], keyHash: words[2], stake: stake)
    }
}
