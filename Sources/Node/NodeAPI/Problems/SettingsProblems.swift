// SettingsProblems.swift - the problems of settings that are refused or unused.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofSettings: [ProblemKind] = [
        .noSettings,
        .reloadRefused,
        .settingsRefused,
        .filesIgnored,
        .filesDiffer,
        .restartNeeded,
        .retentionUnstated,
        .tableMissing,
        .tableFile,
        .tableRows,
    ]

    package static let noSettings = ProblemKind(
        "no_settings", .reason, .critical, about: .node, traits: [.withholdsMail, .refusesMail],
        meaning: """
            A node has no version of the [cluster's \
            settings](../Guides/Configure.md#apply-settings) that it can apply, or was started \
            with `--without-cluster-settings`. The node neither accepts nor delivers mail.
            """,
        remedy:
            "fix the error on NODE, which keeps trying; or use `posthouse config rollback VERSION`")

    package static let reloadRefused = ProblemKind(
        "reload_refused", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            A node has refused changed settings files, a changed secret or a changed certificate, \
            or the cluster cannot store them. The node continues with the previous ones.
            """,
        remedy: "correct the node's files (`posthouse check config`), and reload the node")

    package static let tableMissing = ProblemKind(
        "table_missing", .warning, .critical, about: .node, traits: [.refusesMail],
        meaning: """
            The settings use a [lookup table](../Guides/Tables.md) that is not \
            loaded. New mail that needs the table is refused temporarily, and queued mail waits.
            """,
        remedy:
            "load the table, or correct its name or file; `posthouse table list` shows all tables")

    package static let tableFile = ProblemKind(
        "table_file", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            A node cannot load the watched file of a lookup table, or the file would remove most \
            rows. The previous rows stay in use.
            """,
        remedy: "correct the file, or load it once with --force; see `posthouse table list`")

    package static let tableRows = ProblemKind(
        "table_rows", .warning, about: .node,
        meaning: """
            Some rows of a lookup table do not work as they are written. The other rows are in use.
            """,
        remedy: "correct that line in the table's source, and load the table again")

    package static let settingsRefused = ProblemKind(
        "settings_refused", .note, about: .node, traits: [.warnsInDoctor],
        meaning: """
            A node cannot apply the newest version of the cluster's settings, and is using an \
            earlier version. The node keeps trying to apply the newest version.
            """,
        remedy:
            "fix the error on NODE, which keeps trying; or use `posthouse config rollback VERSION`")

    package static let filesIgnored = ProblemKind(
        "files_ignored", .note, about: .node,
        meaning: """
            A node's [files](../Guides/Files.md) differ from the cluster's settings, which apply. \
            That is usual while a playbook updates the nodes. The note also names entries that the \
            commands still give to a list from which the files have removed others.
            """,
        remedy: Self.remedyOfFiles)

    package static let filesDiffer = ProblemKind(
        "files_differ", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            A node's [files](../Guides/Files.md) have differed from the cluster's settings for ten \
            minutes. A playbook may have stopped half way, or the machine may have an old image.
            """,
        remedy: Self.remedyOfFiles)

    private static let remedyOfFiles = """
        give all nodes the same files and reload them, or run `posthouse config submit` on NODE to \
        make its files apply
        """

    package static let restartNeeded = ProblemKind(
        "restart_needed", .note, about: .node, traits: [.warnsInDoctor],
        meaning: """
            The cluster stores its settings, a setting that takes effect only at startup has \
            changed, and a node has not been restarted since the change.
            """,
        remedy: "restart NODE")

    package static let retentionUnstated = ProblemKind(
        "retention_unstated", .note, about: .cluster,
        meaning: """
            The settings no longer have a retention time for kept content, so existing content \
            expires after the time that was last configured. Set `history.keep_content`. The \
            value `"0s"` deletes the content.
            """,
        remedy: "set history.keep_content; \"0s\" deletes the content now")
}
