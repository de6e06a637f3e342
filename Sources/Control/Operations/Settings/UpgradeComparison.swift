// UpgradeComparison.swift - keeps a node's files from counting if other nodes use other settings.
//
// `check config` makes the same comparisons before the upgrade, through the running node.
//
// See       PeerComparison; UpgradeCheck; Docs/Internals/Secrets.md#upgrade.

package import API
import Cluster
import Directories
import Networking
import OpenSSL
import Primitives
import QueueModel
import Settings
package import SettingsFiles
import Tables

extension PeerTopic {
    /// Only 0.6.0 serves this topic. It takes a hash and a digest for each user, and names the
    /// users of its file that have another digest, and those that were not sent.
    fileprivate static let compareFiles = PeerTopic("settings.compare")
}

extension PeerComparison.Answer {
    /// The result is nil unless the node has accepted the candidate.
    package init?(of name: String, in nodes: [ConfigChangeDocument.Node]) {
        guard let node = nodes.first(where: { $0.name == name && $0.kind == .accepts }) else {
            return nil
        }
        self.init(overrides: node.overrides, differing: node.differing)
    }
}

extension ConfigService {
    /// A node that has just started may have a quorum before it has reached all members.
    private static let linkTimeout = Duration.seconds(2)
    private static let linkPause = Duration.milliseconds(50)

    /// Throws if the submission would change the effective settings of this node or of another.
    func refuseDifferences(of submission: Submission, from present: SettingsBundle) async throws {
        var differing: [String] = []
        if present.parts == nil, submission.basis != .operatorsWish {
            differing = try await self.differencesFromOldPeers(submission, over: present)
        } else if submission.basis == .upgradedNode {
            let isAdopted = try await self.adoptedUsers()
            differing = try await BlockingWork.run {
                Result {
                    let users = try submission.differingUsers(from: present)
                    return try submission.upgradeDifferences(from: present)
                        + (users.allSatisfy(isAdopted) ? [] : ["relay.users"])
                }
            }.get()
        }
        guard differing.isEmpty else {
            throw UpgradeRefusal(differing: differing, path: submission.files.path)
        }
    }

    private func differencesFromOldPeers(_ submission: Submission, over present: SettingsBundle)
        async throws -> [String]
    {
        guard await self.node.peekLevel() <= FeatureLevel.oldestServed else { return [] }
        var levels = await self.node.peerLevels()
        // The founders of a new cluster have this feature level for a moment too.
        guard submission.basis == .upgradedNode || levels.values.contains(FeatureLevel.oldestServed)
        else { return [] }
        for _ in 0..<Int(Self.linkTimeout / Self.linkPause) where levels.values.contains(nil) {
            try await Task.sleep(for: Self.linkPause)
            levels = await self.node.peerLevels()
        }
        let peers = levels.filter { $0.value != FeatureLevel.newest }.keys.sorted()
        guard !peers.isEmpty else { return [] }
        let (comparison, users) = try await BlockingWork.run {
            Result {
                let users = try present.converted(with: submission.inputs).users()
                return (try PeerComparison(submission.inputs, over: present), users)
            }
        }.get()
        let presence = await self.node.verdicts(
            on: .checkSettings, comparison.presenceProbe.encoded)
        let values = await self.node.verdicts(on: .checkSettings, comparison.valueProbe.encoded)
        let withOtherUsers = try await self.peers(withOtherUsersThan: users)
        return peers.flatMap { peer -> [String] in
            let users = withOtherUsers.contains(peer) ? ["relay.users"] : []
            guard let presence = PeerComparison.Answer(of: peer, in: presence),
                let values = PeerComparison.Answer(of: peer, in: values)
            else {
                // That peer may be using the stored settings that this node would drop.
                return users.map { "\($0) (\(peer))" }
                    + comparison.dropped.map { "\($0) (perhaps \(peer), which cannot be asked)" }
            }
            let differing = comparison.differences(presence: presence, values: values) + users
            return differing.map { "\($0) (\(peer))" }
        }
    }

    // MARK: Users

    /// An adopted user counts from no file, so the files may differ in it.
    private func adoptedUsers() async throws -> @Sendable (String) -> Bool {
        let rows = try await self.node.lastKnownRows(AdoptedObject.self)
        return { rows[AdoptedObject.key(.user, ClusterUsers.canonical($0))] != nil }
    }

    private func peers(withOtherUsersThan file: UserFile) async throws -> Set<NodeName> {
        let isAdopted = try await self.adoptedUsers()
        let users = file.users.filter { !isAdopted($0.name) }
        var peers: Set<NodeName> = []
        let digests = users.map { ($0.name, SHA256.digest(Array($0.hash.utf8)).a) }
        for verdict in await self.compare(users: digests) {
            let prefix = "user "
            let further: [String] = verdict.overrides.filter { $0.hasPrefix(prefix) }.map { item in
                String(item.dropFirst(prefix.count).prefix(while: { !$0.isWhitespace }))
            }
            let isSame = further.allSatisfy(isAdopted) && verdict.differing.isEmpty
            if !isSame { peers.insert(verdict.name) }
        }
        // With wrong digests, a peer names each of these users that it has.
        for verdict in await self.compare(users: users.map { ($0.name, 0) }) {
            var count = verdict.differing.count
            // A long list ends with "and 12 more".
            if let last = verdict.differing.last, last.hasPrefix("and ") {
                let omitted: Int = Int(last.filter(\.isNumber)) ?? 0
                count += omitted - 1
            }
            if count < users.count { peers.insert(verdict.name) }
        }
        return peers
    }

    private func compare(users: [(name: String, digest: UInt64)]) async -> [NodeVerdict] {
        var writer = ByteWriter()
        for user in users {
            var hash = StableHash()
            hash.add(AdoptedObject.Kind.user.rawValue)
            hash.add(ClusterUsers.canonical(user.name))
            writer.u64(hash.value)
            writer.u64(user.digest)
        }
        return await self.node.verdicts(on: .compareFiles, writer.bytes)
            .filter { $0.kind == .accepts }
    }
}
