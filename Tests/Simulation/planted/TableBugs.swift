// TableBugs.swift - the bugs in replicated tables that the simulator of whole nodes must find.
//
// See       NodeBugs.

private let tables = "Sources/State/Tables/"

enum TableBugs {
    static let all: [Bug] = [
        Bug(
            "table-deletion-unsaved", "a deleted row stays in the checkpoint",
            Edit(
                tables + "Saving/TableCheckpoints.swift", "else { return self.delete(key) }",
                "else { return PLANTED ? () : self.delete(key) }")),
        Bug(
            "table-saving-unread", "a reader misses the rows that a checkpoint is writing",
            Edit(
                tables + "Reading/TableView.swift", value: "[state.saving, state.unsaved]",
                becomes: "[state.unsaved]")),
        Bug(
            "table-sweep-renewed", "the leader removes a row that was renewed after its scan",
            Edit(
                tables + "TableSweep.swift",
                value: "state[row.key]?.info.version == row.info.version",
                becomes: "true"),
            Edit(tables + "TableSweep.swift", "if: .expired,", "if: PLANTED ? .always : .expired,")),
        Bug(
            "table-not-migrated", "standing rules are lost when the level is raised",
            Edit(
                "Sources/State/MailQueue/Legacy/LegacyState.swift", statement: "self.move(old.rules.rows)"
            )),
    ]
}
