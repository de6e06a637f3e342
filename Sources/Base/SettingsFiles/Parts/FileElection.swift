// FileElection.swift - decides whether the files of a node become the cluster's settings.
//
// The files' part of the settings is one whole set, as some nodes have it now. Each node announces
// its set, and asks this type what to do. The answer depends on the *source*:
//
// - One node. The first node with shared entries is the source, and only its files apply.
// - The majority. Once most voters have the applied set, a set applies when most voters have it.
//
// For example, a playbook gives a, b and c the same files. The first to start is the source, until
// a second has announced the same set. Later, the playbook edits the files. After a's reload, the
// edit needs one more voter. After b's, it applies. If c then returns with an old image, its files
// change nothing.
//
// Takes     one consistent view of the cluster, and the facts about one node's set.
// See       FileSet; Docs/Internals/Secrets.md#the-files-of-the-nodes; FileElectionTests.

package import Primitives

package enum FileSource: Hashable, Sendable {
    case node(NodeName)
    case majority
}

package struct FileElection: Equatable, Sendable {
    package struct Candidate: Equatable, Sendable {
        package var name: NodeName
        /// The digest of its set, or nil if the set is empty.
        package var digest: UInt64?
        /// The cluster has stored this very set.
        package var isStored: Bool
        /// The cluster has stored the set that the node had before its upgrade.
        package var wasStored = false

        package init(name: NodeName, digest: UInt64?, isStored: Bool) {
            self.name = name
            self.digest = digest
            self.isStored = isStored
        }
    }

    package enum Standing: Hashable, Sendable {
        /// The node must store its set and this source, in so far as they are not stored yet.
        case applies(FileSource)
        /// The node has the stored set, or is not managed by files.
        case idle
        case needs(voters: Int)
        case otherSource(NodeName)
        /// The cluster was upgraded or restored, or has lost the source's disk. Since then, no
        /// node's set has matched the stored one.
        case noSource
        /// The stored set would be replaced by nothing.
        case empty
        case upgrading([NodeName])

        /// Whether the files differ, and no waiting can make them apply.
        package var needsOperator: Bool {
            switch self {
            case .otherSource, .noSource, .empty: true
            case .applies, .idle, .needs, .upgrading: false
            }
        }

        /// Why the files do not apply; nil if they do.
        package var reason: String? {
            switch self {
            case .applies, .idle: nil
            case .needs(let count):
                "\(count) more \(count == 1 ? "voter needs" : "voters need") the same files"
            case .otherSource(let name): "only the files of \(name) apply"
            case .noSource: "no files have applied since the upgrade, restore or loss of their node"
            case .empty: "files without shared settings never apply by themselves"
            case .upgrading(let names):
                "no upgraded node's files apply until \(names.joined(separator: ", ")) "
                    + "\(names.count == 1 ? "is" : "are") upgraded too"
            }
        }
    }

    package var source: FileSource?
    package var members: [NodeName]
    package var voters: [NodeName]
    /// The members that run the previous release.
    package var oldMembers: [NodeName] = []
    /// The last announcement of each node whose set is not empty. It is never iterated.
    package var announced: [NodeName: UInt64] = [:]
    /// Whether files have ever provided some of the stored settings or keys.
    package var hasHadFiles = false

    package init(source: FileSource?, members: [NodeName], voters: [NodeName]) {
        self.source = source
        self.members = members
        self.voters = voters
    }

    package func standing(of node: Candidate) -> Standing {
        guard self.oldMembers.isEmpty else {
            return node.isStored || node.digest == nil ? .idle : .upgrading(self.oldMembers)
        }
        guard node.digest != nil else { return self.standing(ofEmpty: node) }
        let supporters = self.voters.count { $0 == node.name || self.announced[$0] == node.digest }
        let needed = self.voters.count / 2 + 1 - supporters
        // One voter is no majority, since the nodes that join it may have no files.
        let isShared = needed <= 0 && supporters > 1
        let claim = Standing.applies(isShared ? .majority : .node(node.name))
        switch self.source {
        case nil:
            let isEdit = node.wasStored && (isShared || self.members == [node.name])
            return node.isStored || isEdit || !self.hasHadFiles ? claim : .noSource
        case .node(node.name): return claim
        case .node(let name) where self.members.contains(name):
            // Most voters had the stored set before their upgrade, so the majority was the source.
            if node.wasStored, isShared, !node.isStored { return claim }
            guard node.isStored else { return .otherSource(name) }
            // The source may be in the middle of storing another set.
            return isShared && self.announced[name] == node.digest ? claim : .idle
        case .node: return node.isStored || isShared ? claim : .noSource
        case .majority:
            if needed <= 0 { return .applies(.majority) }
            return node.isStored ? .idle : .needs(voters: needed)
        }
    }

    /// A machine that has lost its files must not take the settings of a cluster with it.
    private func standing(ofEmpty node: Candidate) -> Standing {
        let own = FileSource.node(node.name)
        let isAlone = self.members == [node.name]
        switch self.source {
        case nil:
            // Without a source, an old copy of adopted files would count as the first files.
            guard self.hasHadFiles, node.isStored || isAlone && node.wasStored else { return .idle }
            return .applies(isAlone ? own : .majority)
        case own where isAlone: return .applies(own)
        case own: return node.isStored ? .idle : .empty
        case .node: return .idle
        case .majority:
            let others = self.voters.count { $0 != node.name && self.announced[$0] != nil }
            return node.isStored || others * 2 >= self.voters.count ? .idle : .empty
        }
    }
}
