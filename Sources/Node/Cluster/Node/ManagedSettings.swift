// ManagedSettings.swift - tracks whether this node runs with the cluster's newest settings.
//
// A new version of the settings arrives through the Raft log, but `SettingsReloader` applies it
// asynchronously, and may fail. In between, the node must not deliver mail by outdated rules. This
// type tracks three versions: the newest, the last one tried, and the one in effect. Until the
// newest has been tried, the node returns all new delivery leases to the leader, which may grant
// them again immediately.
//
// A node that learns of a version late also refuses new mail until it has tried the version. Late
// means before the node is ready, or while its session with the leader has lapsed. For example, a
// node is cut off for an hour, during which an operator removes a network from `relay.allow`. When
// the node reconnects, it stops handling mail in the same step that applies the log entry or
// installs the snapshot, so no lease can come between.
//
// A connected node continues to accept mail during the few milliseconds that it needs. Otherwise
// every change would make all nodes refuse mail at once.
//
// If the newest version has failed on the leader, `betterLeaders` lists the voters that should take
// over. All state here is confined to the node's event loop.
//
// See       Docs/Internals/Secrets.md#versions.

import MailQueue
import Networking
import PeerProtocol
import Primitives
package import QueueModel
import Raft
import Replication
import Synchronization
import Tables

struct ManagedSettings {
    /// Each of these three properties is nil if there is no such version.
    fileprivate var newest: SettingsVersion? { didSet { self.compare() } }
    fileprivate var applied: SettingsVersion? { didSet { self.compare() } }
    fileprivate var tried: SettingsVersion? { didSet { self.compare() } }
    /// A starting node has not yet submitted its files, which may make another version.
    fileprivate var isStarting = false { didSet { self.compare() } }
    fileprivate var adoptedDigest: UInt64 = 0
    /// The node may set cluster-wide values only while it runs with the newest version.
    private(set) var isCurrent = true
    private(set) var isPending = false

    /// Rows are compared, not numbers: a restored cluster uses a number again.
    private mutating func compare() {
        self.isCurrent = self.applied == self.newest
        self.isPending = self.isStarting || self.tried != self.newest
    }

    /// Nodes with the same basis have the same shared settings. It is `.max` during a change.
    var basis: UInt64 { self.isPending ? .max : (self.applied?.number ?? 0) &+ self.adoptedDigest }

    /// The `basis` of a node that has applied the newest version.
    fileprivate var newestBasis: UInt64 { (self.newest?.number ?? 0) &+ self.adoptedDigest }

    /// The number is 0 if there is no such version.
    var appliedNumber: UInt64 { self.applied?.number ?? 0 }

    var currentNumber: UInt64? { self.isCurrent && !self.isPending ? self.appliedNumber : nil }

    /// The node runs with some version, or the cluster keeps none.
    var hasSettings: Bool { !self.isPending && (self.isCurrent || self.applied != nil) }
}

extension NodeAccess {
    /// Call once, before the node starts.
    ///
    /// - Parameters:
    ///   - started: the version that the process was started with.
    ///   - onChange: called on the node's loop after a new version.
    package func followSettings(
        from started: SettingsVersion?, onChange: @escaping @Sendable () -> Void
    ) {
        self.node.onLoop { node in
            (node.context.kept.applied, node.context.kept.tried) = (started, started)
            node.context.kept.isStarting = true
            node.tables.watch(SettingsVersion.table) { [unowned node] view in
                node.context.kept.newest = ResidentRows<SettingsVersion>(view).all().last
                node.reviewSettings()
                onChange()
            }
            node.tables.watch(AdoptedObject.table) { [unowned node] _ in
                node.noteAdopted()
            }
        }
    }

    /// Returns the newest version that this node has applied from the log.
    package func managedSettings() async -> SettingsVersion? {
        await self.onLoop { $0.context.kept.newest }
    }

    /// The node has tried one version, and now runs with that or an earlier one.
    package func note(tried: SettingsVersion?, applied: SettingsVersion?) async {
        await self.onLoop { node in
            let isNew = node.context.kept.applied != applied
            (node.context.kept.tried, node.context.kept.applied) = (tried, applied)
            node.context.kept.isStarting = false
            node.reviewSettings()
            node.retention.keep()
            guard isNew else { return }
            node.proposeSuppressionPolicy()
            if node.phase == .ready, let settings = node.context.newSettings {
                node.proposeAsLeader(Command(.settings(settings)))
            }
        }
    }
}

extension NodeContext {
    /// The voters that have applied the newest version, if this node has failed to.
    var betterLeaders: [MemberID] {
        guard !self.kept.isCurrent, !self.kept.isPending else { return [] }
        return self.directory.peers.filter { peer in
            peer.hasControl && peer.inventory?.basis == self.kept.newestBasis
                && self.machine.configuration.isVoter(peer.incarnation)
        }.map(\.incarnation)
    }
}

extension Node {
    private static let pendingLabel = "settings_pending"

    /// A node that is in touch applies a version within moments, and refuses no mail meanwhile.
    fileprivate func reviewSettings() {
        defer { self.inventories.tellChanges() }
        guard self.context.kept.isPending else {
            return self.withholdMail(false, for: Self.pendingLabel)
        }
        let lapsesAt = Instant(nanoseconds: self.shared.lapsesAt.load(ordering: .relaxed))
        let wasCutOff = self.mesh != nil && lapsesAt <= SystemClock.bootTime()
        guard self.phase != .ready || wasCutOff else { return }
        self.withholdMail(true, for: Self.pendingLabel)
    }

    fileprivate func noteAdopted() {
        let digest = self.context.machine.queue.records.tables.digest(of: AdoptedObject.table)
        guard digest != self.context.kept.adoptedDigest else { return }
        self.context.kept.adoptedDigest = digest
        self.inventories.tellChanges()
    }
}
