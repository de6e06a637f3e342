// SettingsStatus.swift - what a node says of its settings in the status, the log and metrics.
//
// See       Docs/Reference/Status.md.

import Cluster
import Logging
import Metrics
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles

struct SettingsStatus: Sendable {
    /// Items that one sentence names.
    static let namesMax = 5

    var hasTried = false
    /// The newest version that the node has tried, and why it has failed.
    var tried: SettingsVersion?
    var refusal: SettingsRefusal?
    /// The seal key is on its way. Its own notice speaks if it does not come.
    var awaitsKey = false
    var ignoresCluster = false
    /// The version in use; nil if none is.
    private(set) var applied: UInt64?
    private(set) var restart: [String] = []
    private(set) var overrides: [String] = []

    /// - Parameter loaded: nil if the node could not use any settings.
    mutating func describe(_ loaded: LoadedSettings?, since started: Settings) {
        self.applied = loaded?.version?.row.number
        self.overrides = loaded?.combined.overrides.map(\.text) ?? []
        self.restart = loaded?.settings.keysNeedingRestart(since: started) ?? []
    }

    static func list(_ items: [String], atMost limit: Int = Self.namesMax) -> String {
        let rest = items.count - limit
        return items.prefix(limit).joined(separator: ", ")
            + (rest > 0 ? " and \(rest) more" : "")
    }

    func publish(after old: SettingsStatus, on node: NodeAccess, name: NodeName) {
        node.report(symptoms: self.notices(of: name), from: "settings")
        Gauge(label: "posthouse_settings_version").record(self.applied ?? 0)
        Gauge(label: "posthouse_settings_outdated").record(self.isOutdated ? 1 : 0)
        if let applied, applied != old.applied {
            node.logger.notice(
                "the cluster's settings are applied", metadata: ["version": "\(applied)"])
        }
        if !self.overrides.isEmpty, self.overrides != old.overrides {
            node.logger.warning(
                "this machine's own keys replace the stored ones",
                metadata: [
                    "settings": "\(Self.list(self.overrides))",
                    "remedy": "remove them here; for all nodes, use posthouse config set KEY VALUE",
                ])
        }
        if let refusal, !self.awaitsKey, (refusal, self.tried) != (old.refusal, old.tried) {
            node.logger.error(
                "the cluster's settings cannot be applied",
                metadata: ["version": "\(self.tried?.number ?? 0)", "faults": "\(refusal)"])
        }
    }

    var isOutdated: Bool { self.refusal != nil || (self.ignoresCluster && self.tried != nil) }

    func notices(of name: NodeName) -> [StatusReason] {
        guard self.tried != nil, !self.restart.isEmpty else { return self.versionNotices(of: name) }
        let restart = StatusReason(
            .restartNeeded, "\(name) needs a restart for: \(Self.list(self.restart))",
            remedy: "restart \(name); in a cluster, one node at a time")
        return self.versionNotices(of: name) + [restart]
    }

    private func versionNotices(of name: NodeName) -> [StatusReason] {
        guard self.isOutdated, !self.awaitsKey else { return [] }
        guard let refusal, !self.ignoresCluster else {
            return [
                StatusReason(
                    .noSettings,
                    "\(name) was started without the cluster's settings, and handles no mail",
                    remedy: "restart it without --without-cluster-settings")
            ]
        }
        let wanted = self.tried.map { "version \($0.number) of the settings" } ?? "its own files"
        let more = refusal.faults.count > 1 ? " (and \(refusal.faults.count - 1) more)" : ""
        let reason = (refusal.faults.first ?? "") + more
        guard let applied else {
            return [
                StatusReason(
                    .noSettings,
                    "\(name) handles no mail, since it cannot apply \(wanted): \(reason)")
            ]
        }
        return [
            StatusReason(
                .settingsRefused,
                "\(name) stays on version \(applied), since it cannot apply \(wanted): \(reason)")
        ]
    }
}

extension CombinedSettings.Override {
    var text: String { "\(self.key) (\(self.place))" }
}
