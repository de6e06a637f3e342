// UpgradeCheck.swift - finds what must be done before this release replaces the running one.
//
// The package runs the new program's `check config` while the old process is still in service, and
// leaves that process running if there is a fault. So a safer default takes nobody by surprise.

import API
import CLI
import QueueModel
import Settings

struct UpgradeCheck {
    let faults: [SettingsFault]

    /// - Parameter running: the node of these settings. Only another release can have faults here.
    init(_ settings: Settings, running: AdminClient?) {
        guard let running, running.runsOtherRelease else {
            self.faults = []
            return
        }
        if let fault = Self.levelFault(of: running) {
            self.faults = [fault]
            return
        }
        self.faults =
            VerificationCheck.faultsOfUpgrade(settings)
            + HTTPUpgradeCheck(settings: settings, running: running).faults
            + settings.origins.emptyConditions
    }

    /// This release would raise the level by itself, and works beside no node before 0.6.0.
    private static func levelFault(of running: AdminClient) -> SettingsFault? {
        if running.runsRelease(before: 6) {
            return SettingsFault(
                what: "the running node is older than release 0.6.0, and this release works only "
                    + "beside 0.6.0",
                remedy: "install 0.6.0 on all nodes, run its posthouse cluster finalize, and then "
                    + "install this release again")
        }
        // A node that does not tell its level is not kept running: the upgrade loses no data.
        guard let level = (try? running.call(API.clusterStatus))?.value.featureLevel,
            level < FeatureLevel.oldestServed
        else { return nil }
        return SettingsFault(
            what: "the upgrade to 0.6.0 is not finalized: the cluster has feature level \(level), "
                + "and this release needs \(FeatureLevel.oldestServed)",
            remedy: "when all nodes run 0.6.0, run posthouse cluster finalize")
    }
}
