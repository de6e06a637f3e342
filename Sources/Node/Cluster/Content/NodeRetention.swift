// NodeRetention.swift - learns each member's settings by which data is deleted.
//
// The leader deletes kept content for the whole cluster. If it went by its own file, one node that
// lacks `keep_content = "30d"` would delete everything as soon as it wins an election. So each
// node states its values, and the longest time applies. While a member's values are unknown, no
// content is deleted for its age or size. Each row also repeats the times that the other members
// state, so that the default does not delete the content when the stating member is removed.
//
// Takes     this node's settings, and the other members' rows.
// Gives     this node's row, the `ContentPolicies` in force, and the differences for the status.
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

/// Confined to the node's loop.
final class NodeRetention {
    /// What the results depend on, apart from the row in `own`.
    private struct Inputs: Equatable {
        var members: [NodeName]
        var table: UInt64
        var version: UInt64
        var isReady: Bool
    }

    private let context: NodeContext
    private var own: MemberRetention { didSet { self.inputs = nil } }
    /// The inputs of the last review. They are nil while the results are out of date.
    private var inputs: Inputs?
    /// The change that would bring the table up to date.
    private var unwritten = TableBatch()
    private var isWriting = false
    private(set) var policies: ContentPolicies
    private(set) var differences: [RetentionDifference] = []
    /// The members whose settings are not known.
    private(set) var unknown: [NodeName] = []
    private var hostnames: [String] = []

    init(_ context: NodeContext, _ settings: Settings) {
        self.context = context
        self.own = MemberRetention(settings, of: context.identity.node)
        // Until the first review, no row speaks for the cluster's settings.
        self.policies = ContentPolicies([self.own], version: .max, isComplete: false)
    }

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
            if let row = rows.first(where: { $0.node == name }) {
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

    /// The HELO names count too. They default to the host names.
    func shareHostnames() {
        let others = self.context.directory.peers.compactMap { $0.inventory?.helo }
        let names = Set((self.hostnames + others).map { $0.lowercased() }).sorted()
        let digest = SHA256.digest(Array("greeting \(self.context.cluster.raw)".utf8))
        self.context.shared.greetingMark.withLock { $0 = " (\(digest.hex.prefix(12)))" }
        self.context.shared.hostnames.withLock { $0 = names }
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
