// ClusterSettingsFile.swift - what of a node's settings file counts for the whole cluster, if it
// leads.

import MailQueue
import Raft
import Settings

struct ClusterSettingsFile {
    var values: ClusterSettings
    /// `cluster.copies` is not set, so R is a majority of the voters.
    let copiesFollowVoters: Bool

    init(_ settings: Settings) {
        self.values = ClusterSettings(settings)
        self.copiesFollowVoters = settings.cluster.map { $0.copies == nil } ?? false
    }
}

extension ClusterSettings {
    init(_ settings: Settings) {
        self.init()
        self.retry = settings.delivery.retry
        self.expire = settings.delivery.expire
        self.delayNotice = settings.delivery.delayNotice
        self.connectionsPerDestination = UInt32(settings.delivery.connectionsPerDestination)
        if settings.isSeveral, let cluster = settings.cluster {
            self.copies = UInt32(cluster.copies ?? cluster.seeds.count / 2 + 1)
            self.session = SessionTiming(
                timeout: cluster.sessionTime, holdDown: cluster.holdDown,
                driftPermille: Int64(cluster.clockDrift * 10))
        }
    }
}

extension NodeContext {
    /// What the state is to have and has not.
    var newSettings: ClusterSettings? {
        let wanted = self.wantedSettings
        return self.machine.queue.settings == wanted ? nil : wanted
    }

    /// What this node's file says. Voters that came later count for R, those that have gone do not
    /// lower it below what the founders began with.
    var wantedSettings: ClusterSettings {
        var wanted = self.clusterSettings.values
        if self.clusterSettings.copiesFollowVoters {
            let majority = self.machine.configuration.voters.count / 2 + 1
            wanted.copies = max(wanted.copies, UInt32(majority))
        }
        return wanted
    }

    /// Of what this node would propose if it led; 0 before it knows the cluster's voters.
    var settingsHash: UInt64 {
        switch self.phase {
        case .starting, .opening: 0
        case .ready, .stopping, .stopped: self.wantedSettings.fileHash
        }
    }
}
