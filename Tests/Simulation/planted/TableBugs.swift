// TableBugs.swift - the bugs in replicated tables that the simulator of whole nodes must find.
//
// See       NodeBugs.

enum TableBugs {
    static let all: [Bug] = [
        Bug(
            "table-deletion-unsaved", "a deleted row stays in the checkpoint",
            Edit(
                "Tables/TableCheckpoints.swift", "else { return self.delete(key) }",
                "else { return PLANTED ? () : self.delete(key) }")),
        Bug(
            "table-saving-unread", "a reader misses the rows that a checkpoint is writing",
            Edit(
                "Tables/TableView.swift", value: "[state.saving, state.unsaved]",
                becomes: "[state.unsaved]")),
        Bug(
            "table-sweep-renewed", "the leader removes a row that was renewed after its scan",
            Edit(
                "Tables/TableSweep.swift",
                value: "state[row.key]?.info.version == row.info.version",
                becomes: "true"),
            Edit("Tables/TableSweep.swift", "if: .expired,", "if: PLANTED ? .always : .expired,")),
        Bug(
            "table-not-migrated", "standing rules are lost when the level is raised",
            Edit(
                "MailQueue/LegacyState.swift", statement: "self.move(old.rules.rows)"
            )),
        Bug(
            "erased-mail-kept", "queued mail of an erased person gets a row of kept content",
            options: ["--erasures"],
            Edit(
                "MailQueue/QueueErasure.swift",
                statement: "envelope.facts[bytes: .keepsContent] = nil")),
    ]
}
