// ClusterSettingsFile.swift - the applied settings, in the form that the node's loop needs.

import MailQueue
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
    /// The operator has changed `cluster.hold_down`, so it also applies to a silent node. A line
    /// with the default does not count, because `join` of 0.6.0 has written it for every node.
    let statesHoldDown: Bool
    let suppression: SuppressionPolicy
    /// Also while `suppression` is off.
    let suppressionInterval: Duration
    let suppressionLifetime: Duration
    let brake: BrakePolicy
    /// What `NodeInventory` says of the settings.
    let helo: String
    let sources: [String]
    let providers: ProviderDirectory
    /// See `Spreading.connections`.
    let providerConnections: [String: Int]
    /// `delivery.connections`.
    let nodeConnections: Int
    /// See `LeasePlan.partRecipients`: at least 100, in whole transactions.
    let partRecipients: Int
    let rates: [String: AccountRate]

    init(_ settings: Settings) {
        self.values = ClusterSettings(settings)
        self.copiesFollowVoters = settings.cluster.map { $0.copies == nil } ?? false
        self.statesHoldDown =
            settings.cluster.map { $0.holdDown != Settings.Cluster().holdDown } ?? false
        self.suppression = SuppressionPolicy(settings.suppression)
        self.suppressionInterval = settings.suppression.interval
        self.suppressionLifetime = settings.suppression.expireAfter
        self.brake = BrakePolicy(settings.brake)
        self.helo = settings.delivery.helo.isEmpty ? settings.node.hostname : settings.delivery.helo
        self.sources = settings.delivery.source
        let providers = ProviderDirectory(settings)
        self.providers = providers
        self.nodeConnections = settings.delivery.connections
        self.providerConnections = providers.names.reduce(into: [:]) {
            $0[$1] = providers.provider(named: $1).connections.start
        }
        let transaction = settings.delivery.recipientsPerTransaction
        self.partRecipients = (99 / transaction + 1) * transaction
        self.rates = settings.accountOptions.compactMapValues(\.rate)
    }
}

extension ClusterSettings {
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
    /// The settings to propose; nil if the replicated state already has them.
    var newSettings: ClusterSettings? {
        let wanted = self.wantedSettings
        return self.machine.queue.settings == wanted ? nil : wanted
    }

    /// The applied settings. Added voters raise the default R. Removed voters never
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
}
