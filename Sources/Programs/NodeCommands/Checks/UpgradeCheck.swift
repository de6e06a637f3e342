// UpgradeCheck.swift - finds what must be done before this release replaces the running one.
//
// The package runs the new program's `check config` while the old process is still in service, and
// leaves that process running if there is a fault. So a safer default takes nobody by surprise.

import API
import CLI
import Primitives
import QueueModel
import Settings

struct UpgradeCheck {
    let faults: [SettingsFault]

    /// - Parameter running: the node of these settings. Only an earlier release has faults here.
    init(_ node: NodeSettings, running: AdminClient?) {
        let settings = node.settings
        guard let running, running.runsRelease(before: 7) else {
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
            + DKIMUpgradeCheck.faults(running: running)
            + settings.routes.compactMap(Self.fault)
            + settings.origins.emptyConditions
            + SettingsUpgradeCheck(node: node, running: running).faults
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

    /// Before 0.7.0, `*` and `!NAME` in a route's `users` are names that match nobody.
    private static func fault(ofUsersIn route: Settings.Route) -> SettingsFault? {
        let users = RouteUsers(route)
        guard users.hasPatterns else { return nil }
        // An exception changes nothing unless it can mean a listed user. A key has two names.
        let overlaps = users.exceptions.contains { exception in
            users.names.contains { name in
                exception == "*" || name.lowercased() == exception.lowercased()
                    || KeyToken.isID(name) != KeyToken.isID(exception)
            }
        }
        guard users.names.isEmpty || overlaps else { return nil }
        return SettingsFault(
            what: "the route at \(route.place) would get other mail, because this release reads "
                + "* and ! in route.users as patterns, and the running release as names",
            remedy: "remove those entries, or the route if it has no other users; if you want the "
                + "patterns, add them again when all nodes are upgraded")
    }
}
