// FlowProblems.swift - the verdicts on the mail flow, and the problems of accounts and reports.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofFlow: [ProblemKind] = [
        .mailRefused,
        .mailStuck,
        .mailFailing,
        .mailHeld,
        .mailLate,
        .accountRefused,
        .accountFailing,
        .clientRefused,
        .nodeFailing,
        .dropStuck,
        .declarationFailed,
        .accountReported,
        .keySurge,
        .reportsHeld,
        .reportsDropped,
        .copiesHeld,
        .accountPaused,
        .accountMissing,
        .refusalsIgnored,
        .complaintsUncounted,
    ]

    package static let mailRefused = ProblemKind(
        "mail_refused", .warning, .critical, about: .cluster,
        traits: [.outage, .dependsOnSettings],
        meaning: """
            No node can accept mail, or clients are rejected persistently. See [Mail \
            flow](MailFlow.md).
            """,
        remedy: """
            if `posthouse config history` shows a recent change, restore the version before it \
            with `posthouse config rollback VERSION`; otherwise check keys and certificates; the \
            nodes' logs show each refusal
            """)

    package static let mailStuck = ProblemKind(
        "mail_stuck", .warning, .critical, about: .cluster, traits: [.outage, .dependsOnSettings],
        meaning: "New mail is waiting, and is not delivered. See [Mail flow](MailFlow.md).",
        remedy: "run `posthouse queue summary`, and then `posthouse why PROVIDER`")

    package static let mailFailing = ProblemKind(
        "mail_failing", .warning, .critical, about: .cluster,
        traits: [.outage, .dependsOnSettings],
        meaning: "New mail fails. See [Mail flow](MailFlow.md).",
        remedy: "read the replies: `posthouse trace --outcome failed --since 1h`")

    package static let mailHeld = ProblemKind(
        "mail_held", .warning, .critical, about: .cluster, traits: [.outage, .dependsOnSettings],
        meaning: "New mail is held, or its account is paused. See [Mail flow](MailFlow.md).",
        remedy: """
            cancel a hold that `posthouse queue rule list` shows, and run `posthouse queue release \
            --held-by NUMBER`; review other mail with `posthouse queue list --state held`
            """)

    package static let mailLate = ProblemKind(
        "mail_late", .warning, about: .provider, traits: [.needsAttention, .ranksFirst],
        meaning: """
            A real share of the transactional mail of a provider or an account has waited longer \
            than `delivery.late_after`. See [Late mail](MailFlow.md#late-mail).
            """,
        remedy: "to see the cause and what to do, run `posthouse why PROVIDER`")

    package static let accountRefused = ProblemKind(
        "account_refused", .warning, about: .account,
        meaning: "The mail of one account is rejected. See [Mail flow](MailFlow.md).",
        remedy: "the nodes' logs show each refusal; check the account's keys and limits")

    package static let accountFailing = ProblemKind(
        "account_failing", .warning, about: .account,
        meaning: "The mail of one account is not delivered. See [Mail flow](MailFlow.md).",
        remedy: "read the replies: `posthouse stats --account ACCOUNT --by provider`")

    package static let clientRefused = ProblemKind(
        "client_refused", .warning, about: .cluster,
        meaning: "All mail from one client is rejected. See [Mail flow](MailFlow.md).",
        remedy: "the nodes' logs show each refusal; check the client's login and limits")

    package static let nodeFailing = ProblemKind(
        "node_failing", .warning, about: .node, causes: [.setAside],
        meaning: "One node [fails more often than another node](MailFlow.md#one-node).",
        remedy: "check the log of NODE; drain the node until the fault is fixed")

    package static let dropStuck = ProblemKind(
        "drop_stuck", .warning, about: .node, traits: [.needsAttention],
        meaning: "A node cannot process the mail in its drop folder. See [Mail flow](MailFlow.md).",
        remedy: "check the log of NODE, and run mailq there")

    package static let declarationFailed = ProblemKind(
        "declaration_failed", .warning, about: .cluster,
        traits: [.needsAttention, .dependsOnSettings],
        meaning: """
            The settings declare an account, an API key, a webhook or a domain that the cluster \
            cannot store as it is declared. The leader keeps trying.
            """,
        remedy: "correct the declaration that the problem names")

    package static let accountReported = ProblemKind(
        "account_reported", .warning, about: .account,
        meaning: """
            An account has [too many hard bounces, refusals for spam or \
            complaints](../Guides/AutomaticPause.md). The status lists at most five \
            accounts, starting with the paused accounts.
            """,
        remedy: "`posthouse account list --state reported --sort worst`")

    package static let keySurge = ProblemKind(
        "key_surge", .warning, about: .account, traits: [.needsAttention],
        meaning: """
            An API key sends far more than it has sent before, so the key [may be \
            stolen](../Guides/APIKeys.md#a-stolen-api-key). The status lists at most five keys.
            """,
        remedy: "if the key's owner cannot explain the mail: `posthouse key revoke ID --hold`")

    package static let reportsHeld = ProblemKind(
        "reports_held", .warning, about: .cluster, step: .releaseReports,
        meaning: """
            Some failure reports could be delivered neither to the sender nor to [the \
            postmaster](../Guides/Incoming.md#the-postmaster), and are held in the queue.
            """,
        remedy: """
            `posthouse queue list --state held-report`; read one with `posthouse message cat ID`; \
            correct delivery.postmaster or its route, then `posthouse queue release --state \
            held-report`; or `posthouse queue drop --state held-report`
            """)

    package static let copiesHeld = ProblemKind(
        "copies_held", .warning, about: .cluster, traits: [.needsAttention, .dependsOnSettings],
        meaning: """
            Some [archive copies](../Guides/Aliases.md#archive-a-copy-of-all-mail-always-bcc) \
            were refused or have expired, and are held in the queue.
            """,
        remedy: """
            `posthouse queue list --held-by archive` shows the replies; repair the archive, then \
            `posthouse queue release --held-by archive`
            """)

    package static let reportsDropped = ProblemKind(
        "reports_dropped", .warning, about: .cluster, traits: [.needsAttention],
        meaning: """
            The number of held reports has reached its limit, and Posthouse has dropped some \
            reports within the last day.
            """,
        remedy: """
            release or drop the held reports; `posthouse trace --outcome failed` still shows the \
            failed mail
            """)

    package static let accountPaused = ProblemKind(
        "account_paused", .note, about: .account, traits: [.affectsFlow],
        causes: [.accountReported], step: .resumeAccount,
        meaning: """
            An [account](../Guides/Accounts.md#pause-an-account) or one of its streams is \
            paused, and has mail in the queue. `[notify]` reports every automatic pause.
            """,
        remedy: """
            `posthouse account show ACCOUNT`; drop any unwanted mail in the queue, then run \
            `posthouse account resume ACCOUNT`
            """)

    package static let accountMissing = ProblemKind(
        "account_missing", .note, about: .account, traits: [.affectsFlow, .dependsOnSettings],
        meaning: """
            A route refers to an account that does not exist.
            """,
        remedy: "correct the route, or `posthouse account create ACCOUNT`")

    package static let refusalsIgnored = ProblemKind(
        "refusals_ignored", .note, about: .provider, traits: [.affectsFlow],
        meaning: """
            Within the last day, a provider has rejected nearly all recipients as unknown. \
            Posthouse [does not suppress any \
            address](../Guides/Suppression.md#during-a-providers-outage) because of those \
            rejections.
            """,
        remedy: "if these mailboxes really do not exist: `posthouse suppress add ADDRESS`")

    package static let complaintsUncounted = ProblemKind(
        "complaints_uncounted", .note, about: .provider, traits: [.affectsFlow],
        meaning: """
            Within the last week, Posthouse received a complaint about mail to a provider that is \
            not listed in `brake.reporting_providers`. See [the \
            guide](../Guides/Bounces.md#name-the-providers-that-report-complaints).
            """,
        remedy: "if you have joined the provider's feedback loop, add the provider to "
            + "brake.reporting_providers")
}
