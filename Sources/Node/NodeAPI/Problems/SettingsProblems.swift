// SettingsProblems.swift - the problems of settings that are refused, unused or unequal.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofSettings: [ProblemKind] = [
        .noSettings,
        .reloadRefused,
        .settingsRefused,
        .filesIgnored,
        .restartNeeded,
        .settingsDiffer,
        .retentionDiffers,
        .retentionUnknown,
        .retentionUnstated,
        .routesDiffer,
        .usersDiffer,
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
            Usually another node has submitted a newer file, or another part still has entries \
            that this node has removed from a list.
            """,
        remedy: """
            copy the newer files to NODE and reload it, or run `posthouse config submit` on NODE \
            to make its files count for all nodes
            """)

    package static let restartNeeded = ProblemKind(
        "restart_needed", .note, about: .node, traits: [.warnsInDoctor],
        meaning: """
            The cluster stores its settings, a setting that takes effect only at startup has \
            changed, and a node has not been restarted since the change.
            """,
        remedy: "restart NODE")

    package static let settingsDiffer = ProblemKind(
        "settings_differ", .note, about: .node,
        meaning: """
            A node's file differs from the leader's file in a [setting that the leader \
            decides](../Guides/Configure.md#settings-that-the-leader-decides).
            """,
        remedy: "give all nodes the same values, and reload them")

    package static let retentionDiffers = ProblemKind(
        "retention_differs", .note, about: .cluster,
        meaning: """
            The members have different values for a [setting that determines when data is \
            deleted](../Guides/Configure.md#settings-by-which-data-is-deleted). The note lists \
            each node's value. Before `cluster finalize`, the note also states which kept content \
            will be deleted when you finalize the upgrade. The status shows at most 12 such notes.
            """,
        remedy: """
            give all nodes the same value and reload, or store the settings in the cluster: \
            `posthouse config adopt`
            """)

    package static let retentionUnknown = ProblemKind(
        "retention_unknown", .note, about: .node,
        meaning: """
            Posthouse is not deleting old kept content, because the settings of a member are \
            unknown. Upgrade or start that member. After `cluster finalize`, you can instead \
            store the settings that the note lists in the cluster's settings.
            """,
        remedy: "upgrade or start NODE")

    package static let retentionUnstated = ProblemKind(
        "retention_unstated", .note, about: .cluster,
        meaning: """
            No member sets a retention time for kept content any more, so existing content \
            expires after the time that was last configured. Set `history.keep_content`. The \
            value `"0s"` deletes the content.
            """,
        remedy: "set history.keep_content; \"0s\" deletes the content now")

    package static let routesDiffer = ProblemKind(
        "routes_differ", .note, about: .node,
        meaning: """
            A node's routes, TLS overrides, providers, IP pools or accounts differ from those of \
            other nodes. For routes, Posthouse compares the conditions, next hops, TLS modes, \
            replies and signing settings.
            """,
        remedy: """
            any node may deliver any mail: give all nodes the same [[route]] tables and reload; \
            [[provider]], [[pool]], [[account]] and delivery.cells must match too
            """)

    package static let usersDiffer = ProblemKind(
        "users_differ", .note, about: .node,
        meaning: """
            A node's users file contains different users or password hashes than the files of \
            other nodes. Adopted users are not compared.
            """,
        remedy: """
            copy one node's file of relay.users to the others and reload, or store the users in \
            the cluster: `posthouse config adopt`
            """)
}
