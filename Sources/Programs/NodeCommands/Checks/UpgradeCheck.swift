// UpgradeCheck.swift - finds mail that the running release handles, and that this one would stop.
//
// The package runs the new program's `check config` while the old process is still in service, and
// leaves that process running if there is a fault. So a safer default takes nobody by surprise.

import API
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
            + (running.runsRelease(before: 7) ? settings.routes.compactMap(Self.fault) : [])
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
