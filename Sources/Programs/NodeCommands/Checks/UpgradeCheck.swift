// UpgradeCheck.swift - finds what must be done before this release replaces the running one.
//
// The package runs the new program's `check config` while the old process is still in service, and
// leaves that process running if there is a fault. This release would refuse older peers, and
// would raise a lower feature level by itself, which nobody can undo.

import API
import CLI
import Primitives
import QueueModel
import Settings

enum UpgradeCheck {
    static func faults(running: AdminClient?) -> [SettingsFault] {
        guard let running, running.runsRelease(before: Version.text) else { return [] }
        let previous = Version.previous
        if running.runsRelease(before: previous) {
            let fault = SettingsFault(
                what: "the running node is older than release \(previous), and this release works "
                    + "only beside \(previous)",
                remedy: "install \(previous) on all nodes, run its posthouse cluster finalize, and "
                    + "then install this release again")
            return [fault]
        }
        // A node that does not tell its level is not kept running: the upgrade loses no data.
        guard let level = (try? running.call(API.clusterStatus))?.value.featureLevel,
            level < FeatureLevel.oldestServed
        else { return [] }
        let fault = SettingsFault(
            what: "the upgrade to \(previous) is not finalized: the cluster has feature level "
                + "\(level), and this release needs \(FeatureLevel.oldestServed)",
            remedy: "when all nodes run \(previous), run posthouse cluster finalize")
        return [fault]
    }
}
