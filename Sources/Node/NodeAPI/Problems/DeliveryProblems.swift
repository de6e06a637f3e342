// DeliveryProblems.swift - the problems of providers, source addresses, routes and the DNS.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofDelivery: [ProblemKind] = [
        .sourceBlocked,
        .sourceRefused,
        .providerAlert,
        .providerPaused, .learntRate,
        .poolPaused,
        .poolMissing,
        .proxyFailing,
        .dkimRecordLost,
        .hostNotFound,
        .hostUnusable,
        .comesBack,
        .oauthFailing,
        .dnsSilent,
        .setAside,
        .providerSuspended,
        .providerDeferring,
        .providerFailing,
        .sourcePaused,
        .warmUp,
        .sharedAddress,
        .dnssecUnavailable,
        .stsUnavailable,
    ]

    package static let sourceBlocked = ProblemKind(
        "source_blocked", .warning, .critical, about: .provider, traits: [.holdsMailUp],
        step: .resumeProvider,
        meaning: """
            A provider [blocks](../Guides/Blocks.md) one of \
            your source addresses. If three providers name a block list, the status shows only \
            `source_refused` for that address. The problem is [only a \
            warning](#problems-that-a-sender-can-cause) at a provider that is neither built in \
            nor named in your settings. So is the block of one client or domain while the \
            provider accepts other mail.
            """,
        remedy: Advice.other.remedy(then: "`posthouse provider resume PROVIDER`"))

    package static let sourceRefused = ProblemKind(
        "source_refused", .warning, about: .source,
        meaning: """
            Providers refuse one source address because of SPF, its host name or a block list, or \
            a node's own DNS check has found such a problem. The affected mail [uses other \
            addresses](../Guides/Blocks.md#when-one-address-is-refused) where it can. The warning \
            also appears if a provider [blocks or limits incoming \
            mail](../Guides/Incoming.md#incoming-mail), which waits if it has no other address. \
            Each address has at most one such warning.
            """,
        remedy: """
            `posthouse source list` shows the cause; correct it, then run `posthouse source resume \
            SOURCE`
            """)

    package static let providerAlert = ProblemKind(
        "site_alert", .warning, about: .provider, step: .resumeProvider,
        meaning: """
            A provider rejects mail for a reason that an operator must fix. See \
            [Troubleshooting](../Guides/Troubleshooting.md#why-is-mail-slow-or-stuck).
            """,
        remedy: Advice.other.remedy(then: "`posthouse provider resume PROVIDER`"))

    package static let providerPaused = ProblemKind(
        "site_paused", .warning, about: .provider, step: .resumeProvider,
        meaning: """
            Sending from one of your source addresses to a provider is paused for some or all \
            mail, and mail is waiting. The status lists the five providers with the most waiting \
            mail.
            """,
        remedy: """
            wait: sending resumes automatically after the pause; if the cause is fixed: \
            `posthouse provider resume PROVIDER`
            """)

    package static let learntRate = ProblemKind(
        "learnt_rate", .note, about: .provider, traits: [.affectsFlow],
        step: .resumeProvider,
        meaning: "A provider's replies have lowered a rate, and mail is waiting for that rate.",
        remedy: """
            wait: the rate rises while the provider accepts mail; if the cause is fixed: \
            `posthouse provider resume PROVIDER`
            """)

    package static let sharedAddress = ProblemKind(
        "shared_address", .note, about: .source, traits: [.dependsOnSettings],
        meaning: """
            Several nodes have the same public address, or do not know theirs. They share one set \
            of [limits](../Guides/Throttling.md) at each provider, so they add no volume.
            """,
        remedy: """
            nothing if the volume is enough; otherwise give each node its own public address, and \
            state it with `posthouse setup DOMAIN --public-address ADDRESS` behind NAT
            """)

    package static let poolPaused = ProblemKind(
        "pool_paused", .warning, about: .pool, traits: [.holdsMailUp],
        meaning: """
            An operator has [paused](../Guides/Blocks.md#pause-an-address) all addresses of \
            a pool, for one provider or for all providers. That mail waits in the queue.
            """,
        remedy: "`posthouse source resume SOURCE`")

    package static let poolMissing = ProblemKind(
        "pool_missing", .warning, .critical, about: .pool,
        traits: [.holdsMailUp, .dependsOnSettings],
        meaning: """
            An [IP pool](../Guides/Pools.md#ip-pools) is in use, but none of the nodes that \
            deliver mail has an address of the pool. The pool's mail waits in the queue.
            """,
        remedy: "give a node one of the pool's addresses, or correct [[pool]] and reload")

    package static let proxyFailing = ProblemKind(
        "proxy_failing", .warning, about: .node,
        traits: [.expires, .needsAttention, .dependsOnSettings],
        meaning: """
            A node cannot use the [proxy](../Guides/Pools.md#when-a-proxy-fails) of an IP pool, \
            or the proxy cannot reach any host.
            """,
        remedy: """
            check that the proxy is running, allows this node and can connect to the destination \
            port; or correct its [[pool]]. Meanwhile, mail uses the pool's other proxies, or waits
            """)

    package static let dkimRecordLost = ProblemKind(
        "dkim_record_lost", .warning, about: .provider, traits: [.needsAttention],
        meaning: """
            A domain's mail waits because its [DKIM record is missing or \
            wrong](../Guides/Blocks.md#if-a-dkim-record-is-deleted). The remedy contains the \
            record to publish.
            """,
        remedy: "publish the record that `posthouse dns DOMAIN` prints")

    package static let hostNotFound = ProblemKind(
        "host_not_found", .warning, .critical, about: .host,
        traits: [.holdsMailUp, .dependsOnSettings], causes: [.dnsSilent],
        meaning: """
            The host of a route has no IP address. The route's mail waits in the queue, unless a \
            fallback delivers it.
            """,
        remedy: Advice.unknownHost.remedy())

    package static let hostUnusable = ProblemKind(
        "host_unusable", .warning, .critical, about: .host,
        traits: [.holdsMailUp, .mayBeBrief, .dependsOnSettings],
        meaning: """
            The host of a route accepts no mail, so the route's mail waits in the queue. The \
            problem is only a warning during its first 25 seconds, and while a fallback gets the \
            mail.
            """,
        remedy: Advice.other.remedy())

    package static let comesBack = ProblemKind(
        "comes_back", .warning, .critical, about: .host,
        traits: [.holdsMailUp, .dependsOnSettings],
        meaning: """
            The next hop is this node itself, so the mail waits in the queue. The problem is only \
            a warning if the DNS names that host, and not a route.
            """,
        remedy: """
            correct the route's via setting; queued mail is sent within 15 min, or at once with \
            `posthouse queue retry --all`
            """)

    package static let oauthFailing = ProblemKind(
        "oauth_failing", .warning, about: .node, traits: [.needsAttention, .dependsOnSettings],
        meaning: """
            A node cannot obtain a new [OAuth \
            token](../Guides/SmartHosts.md#when-there-is-no-token) for a route.
            """,
        remedy: "correct the route's OAuth credentials; the mail is sent once there is a token")

    package static let dnsSilent = ProblemKind(
        "dns_silent", .warning, about: .node, traits: [.dependsOnSettings],
        meaning: "A DNS server does not respond.",
        remedy: "start the DNS servers, or correct dns.servers or /etc/resolv.conf")

    package static let setAside = ProblemKind(
        "set_aside", .warning, about: .node,
        meaning: """
            A node [fails to deliver mail that other nodes can \
            deliver](../Guides/Retries.md#when-one-node-fails). If the failure affects a route or \
            all domains, the entry is shown as a reason instead of a warning.
            """,
        remedy: """
            check the network, the DNS servers and the credentials of NODE; the node recovers \
            automatically
            """)

    package static let providerSuspended = ProblemKind(
        "site_suspended", .warning, about: .provider,
        traits: [.onlyInProblemList, .dependsOnSettings],
        meaning: """
            None of a destination's hosts can be used. The problem is reported for a built-in \
            provider, a `[[provider]]` or a route, and for any other provider that has at least \
            100 deferred deliveries.
            """,
        remedy: Advice.port25.repair)

    package static let providerDeferring = ProblemKind(
        "site_deferring", .warning, about: .provider, traits: [.onlyInProblemList],
        meaning: """
            A provider has at least 100 deferred deliveries, and has deferred more mail than it \
            accepted in the last hour.
            """,
        remedy: "read the provider's replies; the mail is retried automatically")

    package static let providerFailing = ProblemKind(
        "site_failing", .warning, about: .provider, traits: [.onlyInProblemList],
        meaning: """
            In the last hour, mail for at least 100 recipients at one provider has hard-bounced \
            or expired, and fewer recipients were delivered than failed.
            """,
        remedy: "read the replies: `posthouse trace --outcome failed --since 1h`")

    package static let sourcePaused = ProblemKind(
        "source_paused", .note, about: .source, traits: [.affectsFlow],
        meaning: """
            An operator has [paused](../Guides/Blocks.md#pause-an-address) a source address.
            """,
        remedy: "`posthouse source resume SOURCE`")

    package static let warmUp = ProblemKind(
        "warm_up", .note, about: .provider, traits: [.affectsFlow],
        meaning: """
            A source address has reached today's \
            [warm-up](../Guides/Pools.md#warm-up-a-new-address) limit for a provider.
            """,
        remedy: """
            wait for the next day's allowance, or give the pool an overflow; if the address is not \
            new, remove the pool's warm_up
            """)

    package static let stsUnavailable = ProblemKind(
        "mta_sts_unavailable", .warning, about: .node, traits: [.expires],
        meaning: """
            A node has failed to download the MTA-STS policies of three domains, with no success \
            in between. Mail is sent without the protection of new policies.
            """,
        remedy: "let NODE connect to port 443, or set HTTPS_PROXY; check the system's CAs")

    package static let dnssecUnavailable = ProblemKind(
        "dnssec_unavailable", .note, about: .node, traits: [.affectsFlow, .dependsOnSettings],
        meaning: """
            DANE is disabled, because [DNSSEC validation](../Guides/OutgoingTLS.md#dnssec) does \
            not work.
            """,
        remedy: """
            the log shows the cause; set dns.servers to servers that return DNSSEC signatures and \
            answer over TCP, or set dns.dnssec = false
            """)
}
