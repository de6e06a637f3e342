// RestartKeys.swift - the changes of settings that a running node cannot take over.

extension Settings {
    /// The keys, as "node.log", that differ in `fresh` and take effect only with a restart.
    package func keysNeedingRestart(for fresh: Settings) -> [String] {
        var keys = Catalogue.node.restartKeys(self.node, fresh.node)
        if let old = self.cluster, let new = fresh.cluster {
            keys += Catalogue.cluster.restartKeys(old, new)
        } else if self.cluster != fresh.cluster {
            keys.append(Catalogue.cluster.name)
        }
        keys += Catalogue.relay.restartKeys(self.relay, fresh.relay)
        keys += Catalogue.delivery.restartKeys(self.delivery, fresh.delivery)
        keys += Catalogue.dns.restartKeys(self.dns, fresh.dns)
        keys += Catalogue.dkim.restartKeys(self.dkim, fresh.dkim)
        keys += Catalogue.history.restartKeys(self.history, fresh.history)
        keys += Catalogue.admin.restartKeys(self.admin, fresh.admin)
        return keys + Catalogue.suppression.restartKeys(self.suppression, fresh.suppression)
    }
}

extension Section {
    fileprivate func restartKeys(_ old: Table, _ new: Table) -> [String] {
        self.keys.filter { $0.effect == .restart && $0.print(old) != $0.print(new) }
            .map { "\(self.name).\($0.name)" }
    }
}
