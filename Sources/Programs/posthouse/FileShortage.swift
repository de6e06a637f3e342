// FileShortage.swift - checks the settings against the open file limit.

import Networking
import Settings

extension Settings {
    /// Lowers `delivery.connections` to fit the limit, leaving file descriptors for the journal.
    /// Inbound SMTP sessions need no adjustment: see `FileQuota`.
    ///
    /// - Returns: warnings for the operator; empty if the limit is sufficient.
    mutating func fitFiles() -> [SettingsFault] {
        let quota = FileQuota(deliveries: self.delivery.connections, api: self.api.connections)
        let files = "\(quota.total) open files leave room for"
        let remedy = "allow more (systemd: LimitNOFILE, shell: ulimit -n)"
        var shortages: [SettingsFault] = []
        if quota.clients < self.relay.maxSessions {
            let what =
                "\(files) about \(quota.clients) sessions, relay.max_sessions is "
                + "\(self.relay.maxSessions)"
            shortages.append(SettingsFault(line: 0, what: what, remedy: remedy))
        }
        if quota.api < self.api.connections {
            let what =
                "\(files) \(quota.api) connections of applications, api.max_connections is "
                + "\(self.api.connections)"
            shortages.append(SettingsFault(line: 0, what: what, remedy: remedy))
        }
        if quota.deliveries < self.delivery.connections {
            let what =
                "\(files) \(quota.deliveries) connections to other hosts, delivery.connections is "
                + "\(self.delivery.connections)"
            shortages.append(SettingsFault(line: 0, what: what, remedy: remedy))
            self.delivery.connections = quota.deliveries
        }
        return shortages
    }
}
