// Catalogue.swift - every setting once: name, kind, range, meaning; the default is in Settings.
//
// The parser uses this catalogue. The example file and the reference are generated from it.
// See Docs/Contributing.md#add-a-setting.

import Primitives

package enum Catalogue {
    /// Maximum number of entries in one list (listeners, routes, domains …).
    static let listLimit = 10_000

    /// All sections in the order in which they are printed and checked.
    package static let all: [SectionText] = [
        SectionText(node), SectionText(cluster), SectionText(listener),
        SectionText(acme), SectionText(notify),
        SectionText(relay), SectionText(route), SectionText(routeFallback),
        SectionText(rewrite),
        SectionText(alias), SectionText(copy), SectionText(tag),
        SectionText(watchedTable),
        SectionText(filter), SectionText(delivery), SectionText(tlsOverride),
        SectionText(provider), SectionText(providerRule), SectionText(pool),
        SectionText(account), SectionText(apiKey), SectionText(domain),
        SectionText(access),
        SectionText(dns), SectionText(dkim), SectionText(history),
        SectionText(webhook), SectionText(accountWebhooks),
        SectionText(admin), SectionText(sso),
        SectionText(api), SectionText(feedback),
        SectionText(suppression), SectionText(brake),
    ]

    static let node = Section<Settings.Node>(
        name: "node", storage: .one(\.node), check: { $0.node($1) },
        text: "The identity, data directory and resources of this node.",
        keys: [
            Key(
                "name", .nodeName, \.name, required: "\"a\"",
                "The node's name, which must be unique in its cluster. The name is recorded in "
                    + "the data directory."
            ).needsRestart.ofMachine,
            Key(
                "hostname", .host, \.hostname, required: "\"relay.example.com\"",
                "The host name in the SMTP banner, in EHLO and in Received fields. All nodes may "
                    + "use the same host name."
            ).needsRestart.ofMachine,
            Key(
                "zone", .zone, \.zone,
                "The node's availability zone, rack or room. Message copies and voters are "
                    + "spread across zones. If neither this key nor `zone_file` is set, the "
                    + "environment variable POSTHOUSE_ZONE is used."
            ).needsRestart.ofMachine,
            Key(
                "zone_file", .path, \.zoneFile,
                "A file whose first line is the zone. An empty file means no zone."
            ).needsRestart,
            Key(
                "data", .path, \.data,
                "The data directory. If it does not exist, it is created with mode 0700."
            ).needsRestart,
            Key(
                "seal_key", .path, \.sealKey,
                "The file with the keys that encrypt the cluster's secrets. If empty, seal.key "
                    + "in the data directory is used. The file may be read-only if it already "
                    + "contains a key."
            ).needsRestart,
            Key(
                "log", .choice, \.log,
                "Minimum log level."
            ).needsRestart.perNode,
            Key(
                "memory", .size(0...(1 << 46)), \.memoryBytes,
                "The memory that this node may use. 0B means the cgroup's limit, or else the "
                    + "machine's memory. New mail is rejected with 452 before the queue "
                    + "outgrows the memory of the smallest node."
            ).needsRestart.ofMachine,
            Key(
                "loops", .integer(0...Settings.Node.loopsMax), \.loops,
                "The number of event loops for SMTP sessions. 0 means one less than the number "
                    + "of available CPU cores, but at least 1 and at most 64. With 3 or more "
                    + "loops, the queue runs on an additional loop."
            ).needsRestart.ofMachine,
        ])

    static let cluster = Section<Settings.Cluster>(
        name: "cluster",
        storage: Storage(
            isArray: false, tables: { [$0.cluster ?? .init()] }, store: { $0.cluster = $1[0] }),
        check: { $0.cluster(&$1) },
        text: "The cluster that this node belongs to. Without this table, the node runs alone.",
        keys: clusterKeys + clusterJoin
            + clusterLimits)

    private static var clusterKeys: [Key<Settings.Cluster>] {
        [
            Key(
                "name", .nodeName, \.name, required: "\"mail-prod\"",
                "The cluster's name, which must be the same on all nodes."
            ).needsRestart.ofMachine,
            Key(
                "listen", .listen, \.listen, required: "\"10.0.0.1:7650\"",
                "The address and port on which this node listens for other nodes."
            ).needsRestart.ofMachine,
            Key(
                "seeds", .list(of: .seed, limit: 64, name: "list of nodes"), \.seeds,
                required: "[\"a@10.0.0.1:7650\", \"b@10.0.0.2:7650\", \"c@10.0.0.3:7650\"]",
                "The cluster's initial nodes. The list must be identical on every node. A new "
                    + "cluster starts only when all of these nodes are running."
            ).needsRestart.ofMachine,
            Key(
                "ca", .path, \.ca, required: "\"/etc/posthouse/ca.pem\"",
                "The certificate of the cluster's CA, as created by posthouse ca init."
            ).needsRestart,
            Key(
                "ca_key", .path, \.caKey,
                "The CA's private key, with which this node issues certificates to machines that "
                    + "run posthouse join. If empty, the node issues certificates only if the "
                    + "cluster stores that key."
            ).needsRestart,
            Key(
                "share_ca_key", .flag, \.sharesCAKey,
                "Stores `ca_key` in the cluster in encrypted form, so that new machines can join "
                    + "through any node. `posthouse init` enables this setting."
            ).needsRestart.ofMachine,
            Key(
                "certificate", .path, \.certificate, required: "\"/etc/posthouse/node.pem\"",
                "This node's certificate, as created by posthouse ca issue."
            ).needsRestart,
            Key(
                "key", .path, \.key, required: "\"/etc/posthouse/node.key\"",
                "The certificate's private key."
            ).needsRestart,
            Key(
                "advertise", .optional(.remote), \.advertise,
                "The address at which other nodes reach this node. Set it behind NAT, or if "
                    + "`listen` is 0.0.0.0."
            ).needsRestart.ofMachine,
        ]
    }

    private static var clusterJoin: [Key<Settings.Cluster>] {
        [
            Key(
                "join", .list(of: .remote, limit: 64, name: "list of hosts and ports"), \.join,
                "The peer addresses through which a node with an empty data directory joins the "
                    + "cluster automatically. A host name stands for all its IP addresses. If "
                    + "the addresses belong to three or more nodes that are all empty, those "
                    + "nodes create a new cluster. This key replaces `seeds`, `ca`, "
                    + "`certificate` and `key`."
            ).needsRestart.ofMachine,
            Key(
                "join_secret_file", .path, \.joinSecretFile,
                "A file with a secret of at least 24 characters, which must be the same on all "
                    + "nodes. Any machine that knows the secret can join."
            ).needsRestart,
            Key(
                "forget_after", .optional(.duration("0s", to: "365d")),
                \.forgetAfter,
                "Removes a worker that has been unreachable for this long, once no message "
                    + "depends on it. 0s means never. If empty, the time is 1h when "
                    + "`join_secret_file` is set, and otherwise never."
            ),
        ]
    }

    private static var clusterLimits: [Key<Settings.Cluster>] {
        [
            Key(
                "copies", .optional(.integer(1...9)), \.copies,
                "The number of nodes that must store a message before it is accepted. If empty, "
                    + "the number is a majority of the voters."
            ),
            Key(
                "commit_timeout", .duration("1s", to: "9m"), \.commitTimeout,
                "How long to wait for the cluster to commit a message before replying with 451."
            ).needsRestart,
            Key(
                "session_time", .duration("2s", to: "1m"), \.sessionTime,
                "If a node is silent for this long, its cluster session expires and other nodes "
                    + "get its share of the connections. A change affects only new sessions."
            ),
            Key(
                "hold_down", .duration("0s", to: "1m"), \.holdDown,
                "After a session expires, wait this long before another node retries its "
                    + "deliveries; they may have succeeded. With the default value, a node that "
                    + "is only silent gets 27s instead. Any other value applies to every node. "
                    + "A change affects only new sessions."
            ),
            Key(
                "clock_drift", .integer(1...20), \.clockDrift,
                "Maximum drift of a node's clock, fast or slow, in percent. A change affects only "
                    + "new sessions."
            ),
            Key(
                "renewal", .duration("100ms", to: "10s"), \.renewal,
                "How often a node renews its cluster session."
            ).needsRestart,
            Key(
                "dot_guard", .duration("100ms", to: "30s"), \.dotGuard,
                "Lease time that must remain before the final dot is sent. TCP then has at least "
                    + "this long to deliver the dot, and up to 30s while the session is renewed."
            ).needsRestart,
        ]
    }

    static let listener = Section<Settings.Listener>(
        name: "listener", storage: .many(\.listeners), identity: ["address"],
        check: { $0.listeners($1) },
        text: "An address on which the relay accepts mail over SMTP.",
        keys: listenerKeys + listenerRules, owner: .any)

    private static var listenerKeys: [Key<Settings.Listener>] {
        [
            Key(
                "address", .listen, \.address, required: "\"0.0.0.0:25\"",
                "The IP address and port. Port 0 selects any free port."),
            Key(
                "mode", .choice, \.mode,
                "\"relay\" is for mail from other servers. \"submission\" is for mail from "
                    + "users, who must authenticate unless their IP address is in `allow`."),
            Key(
                "tls", .choice, \.tls,
                "\"off\" disables TLS, \"starttls\" offers STARTTLS, and \"implicit\" uses TLS "
                    + "from the start of the connection."
            ),
            Key(
                "certificate", .file, \.certificate,
                "A PEM file with the certificate and its chain. If empty, the certificate of "
                    + "[acme] or of another port is used, or else a self-signed certificate. For "
                    + "renewals, see Docs/Guides/Configure.md#renew-a-certificate."),
            Key(
                "key", .file, \.key,
                "PEM file with the certificate's private key."),
            Key(
                "proxy_protocol", .flag, \.proxyProtocol,
                "If true, each connection must come from proxy_trusted and begin with a PROXY "
                    + "header."),
            Key(
                "proxy_trusted", .ranges(),
                \.proxyTrusted,
                "Load balancers whose PROXY headers are trusted."),
            Key(
                "xclient_trusted", .ranges(),
                \.xclientTrusted,
                "Proxies that may pass on a client's address and user with XCLIENT. Such a proxy "
                    + "can therefore relay."),
        ]
    }

    static let dns = Section<Settings.DNS>(
        name: "dns", storage: .one(\.dns), check: { $0.dns($1.dns) }, text: "The DNS resolver.",
        keys: [
            Key(
                "servers", .list(of: .dnsServer, limit: 16, name: "list of addresses"), \.servers,
                "The DNS servers. Write a port as in \"127.0.0.1@5353\". The first server that "
                    + "answers is used. If empty, the servers come from /etc/resolv.conf, which "
                    + "is reloaded when it changes."),
            Key(
                "dnssec", .flagOrAuto, \.dnssec,
                "DNSSEC validation, which DANE requires. \"auto\" validates the lookups for MX "
                    + "delivery, and true validates other lookups too. In both cases, if the "
                    + "DNS servers do not return signatures, mail is delivered without DANE."),
            Key(
                "trust_anchor", .file, \.trustAnchor,
                "A file with the DNS root zone's keys, as written by unbound-anchor. If empty, "
                    + "the built-in keys and the keys of the package dns-root-data are used."),
            Key(
                "unsigned_zones",
                .list(
                    of: .host.advising("write it like \"corp.example\", which includes subdomains"),
                    name: "list of domains"),
                \.unsignedZones,
                "Zones that are not validated, with their subdomains. List your private zones "
                    + "here, because the public DNS proves that they do not exist."
            ).adding(to: \.unsignedZones),
        ].map(\.perNode))

    static let admin = Section<Settings.Admin>(
        name: "admin", storage: .one(\.admin), check: { $0.admin(&$1.admin) },
        text: "The admin port, which serves commands, health checks and metrics over HTTP.",
        keys: [
            Key(
                "listen", .listen, \.listen,
                "The IP address and port. The cluster stores this setting only if the address is "
                    + "0.0.0.0 or [::]."
            ).needsRestart.perNode,
            Key(
                "token_file", .path, \.tokenFile,
                "A file whose first line is the admin token, which grants everything. With this "
                    + "file, local users too must send that token or an API key. "
                    + "Without this file, root and the relay's system user have full access, "
                    + "other local users have the rights in "
                    + "Docs/Guides/Console.md#without-an-api-key, and remote clients need an API "
                    + "key."),
            Key(
                "certificate", .path, \.certificate,
                "A PEM file with the certificate for HTTPS. If empty, a loopback address does "
                    + "not use TLS. Other addresses then use the certificate of [acme] or of "
                    + "another port if it matches the requested name, and otherwise the node's "
                    + "own certificate."),
            Key(
                "key", .path, \.key,
                "PEM file with the certificate's private key."),
            Key(
                "max_idempotency_keys", .integer(1...50_000_000), \.maxIdempotencyKeys,
                "The maximum number of idempotency keys from the last 24 hours, for the "
                    + "operators and for each account; see "
                    + "Docs/Guides/Sending.md#idempotency-keys."
            ).needsRestart,
        ])
}
