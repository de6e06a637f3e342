// UpgradeCheck.swift - finds mail that the running release handles, and that this one would stop.
//
// The package runs the new program's `check config` while the old process is still in service, and
// leaves that process running if there is a fault. So a safer default takes nobody by surprise.

import CLI
import Settings

struct UpgradeCheck {
    let faults: [SettingsFault]

    /// - Parameter running: the node of these settings. Only another release can have faults here.
    init(_ settings: Settings, running: AdminClient?) {
        guard let running, running.runsOtherRelease else {
            self.faults = []
            return
        }
        self.faults =
            VerificationCheck.faultsOfUpgrade(settings)
            + HTTPUpgradeCheck(settings: settings, running: running).faults
            + settings.origins.emptyConditions
    }
}
