// LoggedActions.swift - the commands that old logs have in place of today's.

import QueueModel

extension ClusterRecords {
    func loggedAction(setting rule: StandingRule) -> Command.Action {
        self.usesTables ? self.action(setting: rule) : .setRule(rule)
    }

    func loggedAction(cancelling row: RuleRow) -> Command.Action {
        self.usesTables ? self.action(cancelling: row) : .cancelRule(row.id)
    }

    func loggedAction(setting policy: SuppressionPolicy) -> Command.Action {
        self.usesTables ? self.action(setting: policy) : .suppress(.configure(policy))
    }

    func loggedAction(storing policy: StoredSTSPolicy) -> Command.Action {
        self.usesTables ? self.action(storing: policy) : .storePolicy(policy)
    }
}

extension Command {
    /// As `written(at:)`, also for the levels at which no node writes any more.
    func logged(at level: UInt8) -> Command {
        var command = self.written(at: level)
        guard level < FeatureLevel.keptLeases else { return command }
        if case .expireSession(let session, _) = self.action {
            command.action = .expireSession(session)
        } else if case .openSession(var open) = self.action {
            open.resumption = nil
            command.action = .openSession(open)
        } else if case .admin(var admin) = self.action {
            admin.keepsSuspensions = false
            command.action = .admin(admin)
        }
        return command
    }
}
