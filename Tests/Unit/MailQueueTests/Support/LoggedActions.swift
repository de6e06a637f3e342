// LoggedActions.swift - the commands that old logs have where today's have a change of a table.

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
