// NodeRetention.swift - learns each member's settings by which data is deleted.
//
// The leader deletes kept content for the whole cluster. If it went by its own file, one node that
// lacks `keep_content = "30d"` would delete everything as soon as it wins an election. So each
// node states its values, and the longest time applies. While a member's values are unknown, no
// content is deleted for its age or size. Each row also repeats the times that the other members
// state, so that the default does not delete the content when the stating member is removed.
//
// Takes     this node's settings, and the other members' rows. Before the cluster has their table,
//           it asks the peers instead. A node of release 0.4.0 cannot answer.
// Gives     this node's row, the `ContentPolicies` in force, and the differences for the status.
// Format    a request of the topic `retention` has the digest of the row that the asker knows. The
//           answer is the row's value, or empty if the asker has it.
// See       MemberRetention, DeletingSettings; Docs/Internals/Storage.md#whose-settings-delete.

import Logging
import MailQueue
import OpenSSL
import PeerProtocol
package import Primitives
import QueueModel
import Replication
import Settings
import Spool
import Storage
import Synchronization
import Tables

extension PeerTopic {
    fileprivate static let retention = PeerTopic("retention")
}

/// Confined to the node's loop.
final class NodeRetention {
    /// What the results depend on, apart from the rows in `own` and `told`.
    private struct Inputs: Equatable {
        var members: [NodeName]
        var table: UInt64
        var version: UInt64
        var isReady: Bool
    }

    private let context: NodeContext
    private let requests: PeerRequests
    private var own: MemberRetention { didSet { self.inputs = nil } }
    /// The peers' answers, which outlive their links. Never iterated.
    private var told: [NodeName: MemberRetention] = [:] { didSet { self.inputs = nil } }
    /// The inputs of the last review. They are nil while the results are out of date.
    private var inputs: Inputs?
    private var asked: Set<NodeName> = []
    /// The change that would bring the table up to date.
    private var unwritten = TableBatch()
    private var isWriting = false
    private(set) var policies: ContentPolicies
    private(set) var differences: [RetentionDifference] = []
    /// The members whose settings are not known.
    private(set) var unknown: [NodeName] = []
    private var hostnames: [String] = []

    init(_ context: NodeContext, _ requests: PeerRequests, _ settings: Settings) {
        self.context = context
        self.requests = requests
        self.own = MemberRetention(settings, of: context.identity.node)
        // Until the first review, no row speaks for the cluster's settings.
        self.policies = ContentPolicies([self.own], version: .max, isComplete: false)
        requests.serve(.retention) { [unowned self] request, answer in
            answer(request.bytes == Self.digest(of: self.own) ? [] : self.own.value)
        }
    }

    var isFinalized: Bool { self.context.machine.queue.level >= FeatureLevel.memberRetention }

    func use(_ settings: Settings) {
        var row = MemberRetention(settings, of: self.own.node)
        if self.context.mesh != nil { row.inherit(from: [], earlier: [self.own]) }
        self.own = row
        self.review()
    }

    /// Call when the node is ready, and once a second.
    func keep() {
        self.review()
        self.shareHostnames()
        guard self.context.mesh != nil, self.context.phase == .ready else { return }
        guard self.isFinalized else { return self.askPeers() }
        guard !self.unwritten.isEmpty, !self.isWriting, self.context.machine.session != .none,
            !self.context.kept.isPending
        else { return }
        self.isWriting = true
        self.context.propose(.change(self.unwritten), .answer { _ in self.isWriting = false })
    }

    /// Brings the results up to date. It costs little unless something has changed.
    func review() {
        let applied = self.context.kept.appliedNumber
        if self.own.version != applied { self.own.version = applied }
        let inputs = Inputs(
            members: self.context.machine.queue.roster.members.map(\.node),
            table: self.context.machine.queue.records.tables.digest(of: MemberRetention.table),
            version: self.context.kept.newestNumber, isReady: self.context.phase == .ready)
        guard inputs != self.inputs else { return }
        let rows = self.context.machine.queue.records.tables.rows(MemberRetention.self, at: .zero)
            .all()
        var known: [MemberRetention] = []
        self.unknown = []
        for name in Set(inputs.members).sorted() where name != self.own.node {
            if let row = rows.first(where: { $0.node == name }) ?? self.told[name] {
                known.append(row)
            } else {
                self.unknown.append(name)
            }
        }
        if self.context.mesh != nil { self.own.inherit(from: known, earlier: rows) }
        self.inputs = inputs
        known.append(self.own)
        known.sort { $0.node < $1.node }
        self.differences = MemberRetention.differences(among: known, version: inputs.version)
        let isComplete = inputs.isReady && self.unknown.isEmpty
        self.policies = ContentPolicies(known, version: inputs.version, isComplete: isComplete)
        self.share()
        self.hostnames = known.map(\.hostname)
        self.shareHostnames()
        self.unwritten = TableBatch()
        if !rows.contains(self.own) { self.unwritten.put(self.own) }
        for row in rows where !inputs.members.contains(row.node) && row.node != self.own.node {
            self.unwritten.delete(MemberRetention.self, row.key)
        }
    }

    /// Hands the policies to admission and to the readers of content.
    private func share() {
        let policies = self.policies
        let alone = ContentPolicies([self.own], version: self.own.version, isComplete: true)
        self.context.shared.contentPolicies.withLock { $0 = policies }
        self.context.shared.othersKeepMore.store(
            policies.keepsMore(than: alone), ordering: .relaxed)
    }

    /// The HELO names count too. They default to the host names, and older releases tell them.
    func shareHostnames() {
        let others = self.context.directory.peers.compactMap { $0.inventory?.helo }
        let names = Set((self.hostnames + others).map { $0.lowercased() }).sorted()
        let digest = SHA256.digest(Array("greeting \(self.context.cluster.raw)".utf8))
        self.context.shared.greetingMark.withLock { $0 = " (\(digest.hex.prefix(12)))" }
        self.context.shared.hostnames.withLock { $0 = names }
    }

    private func askPeers() {
        for peer in self.context.directory.peers
        where peer.hasControl && peer.level >= FeatureLevel.memberRetention {
            let name = peer.name
            guard self.asked.insert(name).inserted else { continue }
            let known = self.told[name].map(Self.digest) ?? []
            self.requests.ask(name, .retention, known, timeout: .seconds(5)) { answer in
                self.asked.remove(name)
                // After a failure, the next second asks again.
                if case .success(let bytes) = answer, !bytes.isEmpty { self.note(bytes, of: name) }
            }
        }
        // A node that has gone back to release 0.4.0 may have other settings by now.
        for peer in self.context.directory.peers
        where peer.level < FeatureLevel.memberRetention && self.told[peer.name] != nil {
            self.told[peer.name] = nil
        }
    }

    private func note(_ bytes: [UInt8], of name: NodeName) {
        do {
            self.told[name] = try MemberRetention(key: RowKey(name), value: bytes)
        } catch {
            self.told[name] = nil
            self.context.logger.debug(
                "a peer's retention settings cannot be read",
                metadata: ["peer": "\(name)", "cause": "\(error)"])
        }
        self.review()
    }

    private static func digest(of row: MemberRetention) -> [UInt8] {
        SHA256.digest(row.value).bytes
    }
}

extension NodeAccess {
    package var contentPolicies: ContentPolicies {
        self.node.shared.contentPolicies.withLock { $0 }
    }
}

extension Intake {
    package var hostnames: [String] { self.node.shared.hostnames.withLock { $0 } }
    package var greetingMark: String { self.node.shared.greetingMark.withLock { $0 } }

    /// The name must match too, because the clones of one machine have the same mark.
    package func isOwn(greeting: String) -> Bool {
        greeting.hasSuffix(self.greetingMark)
            && self.hostnames.contains(greeting.prefix { $0 != " " }.lowercased())
    }

    package func othersKeepContent(of account: AccountID?) -> Bool {
        guard self.node.shared.othersKeepMore.load(ordering: .relaxed) else { return false }
        return self.node.shared.contentPolicies.withLock {
            $0.keepsContent(of: account ?? .noAccount)
        }
    }
}
