// RestartKeys.swift - which changed settings count only from the next start on.

extension Settings {
    /// Such as "admin.listen", in the order of the reference.
    package func keysNeedingRestart(since started: Settings) -> [String] {
        Catalogue.node.restartKeys(started.node, self.node)
            + Catalogue.cluster.restartKeys(started.cluster ?? .init(), self.cluster ?? .init())
            + Catalogue.delivery.restartKeys(started.delivery, self.delivery)
            + Catalogue.history.restartKeys(started.history, self.history)
            + Catalogue.admin.restartKeys(started.admin, self.admin)
    }
}

extension Section {
    fileprivate func restartKeys(_ old: Table, _ new: Table) -> [String] {
        self.keys.filter { $0.effect == .restart && $0.print(old) != $0.print(new) }
            .map { "\(self.name).\($0.name)" }
    }
}
