// ClusterSettingsFile.swift - the local settings that apply cluster-wide when this node leads.

import MailQueue
import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Settings
import Tables
import Throttle

struct ClusterSettingsFile {
    var values: ClusterSettings
    /// `cluster.copies` is not set, so R is a majority of the voters.
    let copiesFollowVoters: Bool
    let suppression: SuppressionPolicy
    /// Also while `suppression` is off.
    let suppressionInterval: Duration
    let suppressionLifetime: Duration
    let brake: BrakePolicy
    /// The digests of the settings that stay local, for peers to compare.
    private(set) var digests: SettingsDigests
    /// Those of `relay.users`, sorted.
    private let users: [(name: String, line: String)]
    /// The digest of the table of adopted objects, whose users `digests` leaves out.
    private var adoptions: UInt64 = 0
    /// What `NodeInventory` says of the settings.
    let helo: String
    let sources: [String]
    let webhooks: [String]
    let providers: ProviderDirectory
    /// See `Spreading.connections`.
    let providerConnections: [String: Int]
    /// `delivery.connections`.
    let nodeConnections: Int
    /// See `LeasePlan.partRecipients`: at least 100, in whole transactions.
    let partRecipients: Int
    let rates: [String: AccountRate]

    /// Reads the file of users, and blocks meanwhile.
    init(_ settings: Settings) {
        self.values = ClusterSettings(settings)
        self.copiesFollowVoters = settings.cluster.map { $0.copies == nil } ?? false
        self.suppression = SuppressionPolicy(settings.suppression)
        self.suppressionInterval = settings.suppression.interval
        self.suppressionLifetime = settings.suppression.expireAfter
        self.brake = BrakePolicy(settings.brake)
        let path = settings.relay.users
        // Reception refuses settings whose users cannot be read.
        let file = path.isEmpty ? nil : try? UserFile(saved: FileAccess.system.read(path))
        self.users = (file?.names ?? []).sorted().map { ($0, file?.line(of: $0) ?? "") }
        let routes = settings.withoutPoolAddresses.routeSummary
        self.digests = SettingsDigests(
            routes: SHA256.digest(Array((routes + settings.optionalTLSSummary).utf8)).a,
            users: Self.digest(of: self.users))
        self.helo = settings.delivery.helo.isEmpty ? settings.node.hostname : settings.delivery.helo
        self.sources = settings.delivery.source
        self.webhooks = settings.webhooks.map(\.name)
        let providers = ProviderDirectory(settings)
        self.providers = providers
        self.nodeConnections = settings.delivery.connections
        self.providerConnections = providers.names.reduce(into: [:]) {
            $0[$1] = providers.provider(named: $1).connections.start
        }
        let transaction = settings.delivery.recipientsPerTransaction
        self.partRecipients = (99 / transaction + 1) * transaction
        self.rates = settings.accounts.reduce(into: [:]) { rates, account in
            rates[account.name] = account.rate.map { AccountRate(count: $0.count, per: $0.per) }
        }
    }

    /// Adopted users count from no file, so files may differ in them.
    ///
    /// - Returns: whether `digests` may have changed.
    mutating func leaveOut(_ adopted: ResidentRows<AdoptedObject>, digest: UInt64) -> Bool {
        guard digest != self.adoptions, !self.users.isEmpty else { return false }
        self.adoptions = digest
        let own = self.users.filter { user in
            adopted[AdoptedObject.key(.user, Normalization.nfc(user.name) ?? user.name)] == nil
        }
        self.digests = SettingsDigests(routes: self.digests.routes, users: Self.digest(of: own))
        return true
    }

    private static func digest(of users: [(name: String, line: String)]) -> UInt64 {
        SHA256.digest(Array(users.map(\.line).joined().utf8)).a
    }
}

extension ClusterSettings {
    /// The default of `retry` changed in 0.6.0, which does not make the nodes' files differ.
    var comparedHash: UInt64 {
        var compared = self
        if self.retry == Settings().delivery.retry { compared.retry = ClusterSettings().retry }
        return compared.fileHash
    }

    init(_ settings: Settings) {
        self.init()
        self.retry = settings.delivery.retry
        self.expire = settings.delivery.expire
        self.delayNotice = settings.delivery.delayNotice
        self.connectionsPerDestination = UInt32(settings.delivery.ownConnectionsPerDestination)
        if settings.isClustered, let cluster = settings.cluster {
            let founders = cluster.joinsBySecret ? Departures.nodesMin : cluster.seeds.count
            self.copies = UInt32(cluster.copies ?? founders / 2 + 1)
            self.session = SessionTiming(
                timeout: cluster.sessionTime, holdDown: cluster.holdDown,
                driftPermille: Int64(cluster.clockDrift * 10))
        }
    }
}

extension NodeContext {
    func sendDigests(to peer: NodeName) {
        _ = self.mesh?.send(.digests(self.clusterSettings.digests), to: peer)
    }

    /// Runs once a second, and after each adoption.
    func followAdoptions() {
        let rows = self.machine.queue.records.rows(AdoptedObject.self)
        let digest = self.machine.queue.records.tables.digest(of: AdoptedObject.table)
        guard self.clusterSettings.leaveOut(rows, digest: digest) else { return }
        for line in self.directory.peers { self.sendDigests(to: line.name) }
    }

    /// The settings to propose; nil if the replicated state already has them.
    var newSettings: ClusterSettings? {
        let wanted = self.wantedSettings
        return self.machine.queue.settings == wanted ? nil : wanted
    }

    /// The settings from this node's file. Added voters raise the default R. Removed voters never
    /// lower it below its value at bootstrap.
    var wantedSettings: ClusterSettings {
        // A node without the cluster's newest version must not undo it.
        var wanted = self.kept.isCurrent ? self.clusterSettings.values : self.machine.queue.settings
        // Without any version, it cannot know whether the cluster states R.
        if self.clusterSettings.copiesFollowVoters, self.kept.isCurrent || self.kept.hasSettings {
            let majority = self.machine.configuration.voters.count / 2 + 1
            wanted.copies = max(wanted.copies, UInt32(majority))
        }
        return wanted
    }

    /// Hash of the settings this node would propose as leader; 0 unless they are its own.
    var settingsHash: UInt64 {
        switch self.phase {
        case .starting, .opening: 0
        case .ready, .stopping, .stopped: self.kept.isCurrent ? self.wantedSettings.comparedHash : 0
        }
    }
}
