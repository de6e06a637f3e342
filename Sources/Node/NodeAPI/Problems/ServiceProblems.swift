// ServiceProblems.swift - the problems of certificates, keys, filters and webhooks.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofService: [ProblemKind] = [
        .noSealKey,
        .certificateExpired,
        .certificateExpiring,
        .acmeFailing,
        .keyExpiring,
        .filterFailing,
        .authFailing,
        .recipientCheckFailing,
        .webhookFailing,
        .accountWebhooksFailing,
        .notifyFailing,
        .sealKeyUnsaved,
    ]

    package static let noSealKey = ProblemKind(
        "no_seal_key", .reason, .critical, about: .node, traits: [.withholdsMail, .refusesMail],
        meaning: """
            A node [lacks the seal key](../Guides/SealKey.md#when-a-node-lacks-the-key), so the \
            node neither accepts nor delivers mail.
            """,
        remedy: """
            start a node that has the key, or run `posthouse seal import FILE`; if the key is \
            lost everywhere, `posthouse seal reset`
            """)

    package static let certificateExpired = ProblemKind(
        "certificate_expired", .warning, .critical, about: .node,
        meaning: """
            A certificate of a listener, an HTTP port, a route, a node or a CA has expired, or \
            is not valid yet.
            """,
        remedy: "replace the file; if the cluster stores the certificate, run `posthouse config "
            + "refresh`")

    package static let certificateExpiring = ProblemKind(
        "certificate_expiring", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            A certificate of a listener, an HTTP port, a route, a node or a CA expires within 14 \
            days. The check includes the intermediate certificates that a port sends. A \
            short-lived certificate is reported only in the last quarter of its lifetime.
            """,
        remedy: "replace the file; if the cluster stores the certificate, run `posthouse config "
            + "refresh`")

    package static let acmeFailing = ProblemKind(
        "acme_failing", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            The last attempt to [obtain or renew the \
            certificate](../Guides/Certificates.md) of `[acme]` has failed, and the \
            warning quotes the CA's answer. The warning also appears if a node cannot open \
            `acme.listen`, or if `acme.agree` is not set.
            """,
        remedy: "see why the renewal fails: `posthouse certificate list`")

    package static let keyExpiring = ProblemKind(
        "key_expiring", .warning, about: .account, traits: [.needsAttention],
        meaning: """
            An API key expires soon, by the same rule as for certificates, or has expired. The \
            warning ends when you revoke the key, when a newer key has the same name, or one day \
            after the key has expired. The status lists at most five keys.
            """,
        remedy: "create a new key, then run `posthouse key revoke ID`")

    package static let filterFailing = ProblemKind(
        "filter_failing", .warning, about: .node, traits: [.expires, .lingers, .dependsOnSettings],
        meaning: "A node's [milter](../Guides/Milters.md#when-a-filter-fails) does not work.",
        remedy: """
            start the filter and let the relay's user open its socket, or correct its address \
            and reload
            """)

    package static let authFailing = ProblemKind(
        "auth_failing", .warning, about: .node,
        traits: [.expires, .needsAttention, .dependsOnSettings],
        meaning: """
            A node's [Dovecot authentication \
            service](../Guides/Listeners.md#ldap-pam-and-sql-through-dovecot) does not work.
            """,
        remedy: """
            start Dovecot and let the relay's user open its socket, or correct relay.auth and \
            reload
            """)

    package static let recipientCheckFailing = ProblemKind(
        "recipient_check_failing", .warning, about: .node,
        meaning: """
            A mailbox server does not answer [recipient \
            checks](../Guides/Incoming.md#recipient-checks), or the cluster has no room for more \
            of its addresses. Mail for known addresses is still accepted. The warning ends with \
            the next answer, or after five minutes without a check.
            """,
        remedy: "start the mailbox server, or correct via or verify_via in its route")

    package static let webhookFailing = ProblemKind(
        "webhook_failing", .warning, about: .webhook, traits: [.expires, .dependsOnSettings],
        meaning: """
            The endpoint of a [webhook](../Guides/Webhooks.md#retries) does not acknowledge any \
            events.
            """,
        remedy: """
            repair the endpoint, correct the webhook's URL, or check the nodes' firewall; a \
            reload retries the endpoint at once
            """)

    package static let accountWebhooksFailing = ProblemKind(
        "account_webhooks_failing", .note, about: .cluster,
        meaning: """
            The [webhook](../Guides/Webhooks.md#retries) of an account or a platform fails, so \
            its events wait.
            """,
        remedy: "see the reasons with `posthouse webhook list`, and tell the endpoint's owner")

    package static let notifyFailing = ProblemKind(
        "notify_failing", .warning, about: .node, traits: [.dependsOnSettings],
        meaning: """
            A [notification](../Guides/Monitoring.md#notifications) could not be sent. The node \
            keeps trying.
            """,
        remedy: "correct `[notify]` or its server, and run `posthouse check notify`; if the sender "
            + "is refused, set notify.from")

    package static let sealKeyUnsaved = ProblemKind(
        "seal_key_unsaved", .note, about: .node,
        meaning: """
            A node has the [seal key](../Guides/SealKey.md#a-read-only-key) only in memory, \
            because the node cannot write the key's file.
            """,
        remedy: "make the key's file writable, or run `posthouse seal export FILE` and copy the "
            + "exported key to that path")
}
