// Catalogue.swift - every setting once: name, kind, range, meaning; the default is in Settings.
//
// The parser uses this catalogue. The example file and the reference are generated from it.
//
// To add a setting:
// 1. Add a property with its default to Settings.
// 2. Add a key here, or in the file that has its table, such as CatalogueMail. Say if it is
//    `.ofMachine`, `.ofLeader` or `.secret`. The cluster keeps a `.file`, but not a `.path`.
// 3. If it has `effect: .reload`, apply it in `Server.use`.
// 4. If the replicated queue reads it, add it to MailQueue/ClusterSettings at a new feature level,
//    and copy it in ClusterSettingsFile.
// 5. Regenerate Config/posthouse.toml with `posthouse docs example`, and Docs/Reference/Settings.md
//    with `posthouse docs settings`.

import Primitives

package enum Catalogue {
    /// Maximum number of entries in one list (listeners, routes, domains …).
    static let listLimit = 10_000

    /// All sections in the order in which they are printed.
    package static var all: [SectionText] {
        [
            SectionText(Self.node), SectionText(Self.cluster), SectionText(Self.listener),
            SectionText(Self.acme), SectionText(Self.notify),
            SectionText(Self.relay), SectionText(Self.route), SectionText(Self.routeFallback),
            SectionText(Self.rewrite),
            SectionText(Self.alias), SectionText(Self.copy), SectionText(Self.tag),
            SectionText(Self.watchedTable),
            SectionText(Self.filter), SectionText(Self.delivery), SectionText(Self.tlsOverride),
            SectionText(Self.provider), SectionText(Self.providerRule), SectionText(Self.pool),
            SectionText(Self.account),
            SectionText(Self.access),
            SectionText(Self.dns), SectionText(Self.dkim), SectionText(Self.history),
            SectionText(Self.webhook), SectionText(Self.accountWebhooks),
            SectionText(Self.admin), SectionText(Self.sso),
            SectionText(Self.api), SectionText(Self.feedback),
            SectionText(Self.suppression), SectionText(Self.brake),
        ]
    }

    static let node = Section<Settings.Node>(
        name: "node", isArray: false,
        text: "The identity, data directory and resources of this node.",
        keys: nodeKeys(Settings.Node()))

    private static func nodeKeys(_ initial: Settings.Node) -> [Key<Settings.Node>] {
        [
            Key(
                "name", .nodeName, \.name, of: initial, required: true, example: "\"a\"",
                "The node's name, which must be unique in its cluster. The name is recorded in "
                    + "the data directory."
            ).ofMachine,
            Key(
                "hostname", .host, \.hostname, of: initial, required: true,
                example: "\"relay.example.com\"",
                "The host name in the SMTP banner, in EHLO and in Received fields. All nodes may "
                    + "use the same host name."
            ).ofMachine,
            Key(
                "zone", .zone, \.zone, of: initial, example: "\"eu-1a\"",
                "The node's availability zone, rack or room. Message copies and voters are "
                    + "spread across zones. If neither this key nor `zone_file` is set, the "
                    + "environment variable POSTHOUSE_ZONE is used."
            ).ofMachine,
            Key(
                "zone_file", .path, \.zoneFile, of: initial,
                "A file whose first line is the zone. An empty file means no zone."),
            Key(
                "data", .path, \.data, of: initial,
                "The data directory. If it does not exist, it is created with mode 0700."),
            Key(
                "seal_key", .path, \.sealKey, of: initial,
                "The file with the keys that encrypt the cluster's secrets. If empty, seal.key "
                    + "in the data directory is used. The file may be read-only if it already "
                    + "contains a key."),
            Key(
                "log", .choice, \.log, of: initial,
                "Minimum log level."),
            Key(
                "memory", .size(0...(1 << 46)), \.memoryBytes, of: initial, example: "\"2GiB\"",
                "The memory that this node may use. 0B means the cgroup's limit, or else the "
                    + "machine's memory. New mail is rejected with 452 before the queue "
                    + "outgrows the memory of the smallest node."
            ).ofMachine,
            Key(
                "loops", .integer(0...Settings.Node.loopsMax), \.loops, of: initial,
                "The number of event loops for SMTP sessions. 0 means one less than the number "
                    + "of available CPU cores, but at least 1 and at most 64. With 3 or more "
                    + "loops, the queue runs on an additional loop."
            ).ofMachine,
        ]
    }

    static let cluster = Section<Settings.Cluster>(
        name: "cluster", isArray: false,
        text: "The cluster that this node belongs to. Without this table, the node runs alone.",
        keys: clusterKeys(Settings.Cluster()) + clusterJoin(Settings.Cluster())
            + clusterLimits(Settings.Cluster()))

    private static func clusterKeys(_ initial: Settings.Cluster) -> [Key<Settings.Cluster>] {
        [
            Key(
                "name", .nodeName, \.name, of: initial, required: true, example: "\"mail-prod\"",
                "The cluster's name, which must be the same on all nodes."
            ).ofMachine,
            Key(
                "listen", .listen, \.listen, of: initial, required: true,
                example: "\"10.0.0.1:7650\"",
                "The address and port on which this node listens for other nodes."
            ).ofMachine,
            Key(
                "seeds", .list(of: .seed, limit: 64, name: "list of nodes"), \.seeds, of: initial,
                required: true,
                example: "[\"a@10.0.0.1:7650\", \"b@10.0.0.2:7650\", \"c@10.0.0.3:7650\"]",
                "The cluster's initial nodes. The list must be identical on every node. A new "
                    + "cluster starts only when all of these nodes are running."
            ).ofMachine,
            Key(
                "ca", .path, \.ca, of: initial, required: true,
                example: "\"/etc/posthouse/ca.pem\"",
                "The certificate of the cluster's CA, as created by posthouse ca init."),
            Key(
                "ca_key", .path, \.caKey, of: initial,
                "The CA's private key, with which this node issues certificates to machines that "
                    + "run posthouse join. If empty, the node issues no certificates."),
            Key(
                "share_ca_key", .flag, \.sharesCAKey, of: initial,
                "Stores `ca_key` in the cluster in encrypted form, so that new machines can join "
                    + "through any node. `posthouse init` enables this setting."
            ).ofMachine,
            Key(
                "certificate", .path, \.certificate, of: initial, required: true,
                example: "\"/etc/posthouse/node.pem\"",
                "This node's certificate, as created by posthouse ca issue."),
            Key(
                "key", .path, \.key, of: initial, required: true,
                example: "\"/etc/posthouse/node.key\"", "The certificate's private key."),
            Key(
                "advertise", .optional(.remote), \.advertise, of: initial,
                "The address at which other nodes reach this node. Set it behind NAT, or if "
                    + "`listen` is 0.0.0.0."
            ).ofMachine,
        ]
    }

    private static func clusterJoin(_ initial: Settings.Cluster) -> [Key<Settings.Cluster>] {
        [
            Key(
                "join", .list(of: .remote, limit: 64, name: "list of hosts and ports"), \.join,
                of: initial,
                "The peer addresses through which a node with an empty data directory joins the "
                    + "cluster automatically. A host name stands for all its IP addresses. If "
                    + "the addresses belong to three or more nodes that are all empty, those "
                    + "nodes create a new cluster. This key replaces `seeds`, `ca`, "
                    + "`certificate` and `key`."
            ).ofMachine,
            Key(
                "join_secret_file", .path, \.joinSecretFile, of: initial,
                "A file with a secret of at least 24 characters, which must be the same on all "
                    + "nodes. Any machine that knows the secret can join."),
            Key(
                "forget_after", .optional(.duration(.zero...(.seconds(365 * 86_400)))),
                \.forgetAfter, of: initial, effect: .reload,
                "Removes a worker that has been unreachable for this long, once no message "
                    + "depends on it. 0s means never. If empty, the time is 1h when "
                    + "`join_secret_file` is set, and otherwise never. The leader's value "
                    + "applies."
            ).ofLeader,
        ]
    }

    private static func clusterLimits(_ initial: Settings.Cluster) -> [Key<Settings.Cluster>] {
        [
            Key(
                "copies", .optional(.integer(1...9)), \.copies, of: initial, example: "2",
                effect: .reload,
                "The number of nodes that must store a message before it is accepted. If empty, "
                    + "the number is a majority of the voters. The leader's value applies."
            ).ofLeader,
            Key(
                "commit_timeout", .duration(.seconds(1)...(.seconds(540))), \.commitTimeout,
                of: initial,
                "How long to wait for the cluster to commit a message before replying with 451."),
            Key(
                "session_time", .duration(.seconds(2)...(.seconds(60))), \.sessionTime,
                of: initial, effect: .reload,
                "If a node is silent for this long, its cluster session expires and other nodes "
                    + "take over its deliveries. The leader's value applies. A change affects "
                    + "only new sessions."
            ).ofLeader,
            Key(
                "hold_down", .duration(.zero...(.seconds(60))), \.holdDown, of: initial,
                effect: .reload,
                "After a session expires, wait this long before another node retries its "
                    + "deliveries; they may have succeeded. The leader's value applies, as for "
                    + "session_time."
            ).ofLeader,
            Key(
                "clock_drift", .integer(1...20), \.clockDrift, of: initial, effect: .reload,
                "Maximum drift of a node's clock, fast or slow, in percent. The leader's value "
                    + "applies, as for session_time."
            ).ofLeader,
            Key(
                "renewal", .duration(.milliseconds(100)...(.seconds(10))), \.renewal, of: initial,
                "How often a node renews its cluster session."
            ).ofLeader,
            Key(
                "dot_guard", .duration(.milliseconds(100)...(.seconds(30))), \.dotGuard,
                of: initial,
                "Lease time that must remain before the final dot is sent. The connection is "
                    + "closed if TCP does not acknowledge the dot within this time."
            ).ofLeader,
        ]
    }

    static let listener = Section<Settings.Listener>(
        name: "listener", isArray: true,
        text: "An address on which the relay accepts mail over SMTP.",
        keys: listenerKeys(Settings.Listener()) + listenerRules(Settings.Listener()))

    private static func listenerKeys(_ initial: Settings.Listener) -> [Key<Settings.Listener>] {
        [
            Key(
                "address", .listen, \.address, of: initial, required: true,
                example: "\"0.0.0.0:25\"", effect: .reload,
                "The IP address and port. Port 0 selects any free port."),
            Key(
                "mode", .choice, \.mode, of: initial, effect: .reload,
                "\"relay\" is for mail from other servers. \"submission\" is for mail from "
                    + "users, who must authenticate unless their IP address is in `allow`."),
            Key(
                "tls", .choice, \.tls, of: initial, effect: .reload,
                "\"off\" disables TLS, \"starttls\" offers STARTTLS, and \"implicit\" uses TLS "
                    + "from the start of the connection."),
            Key(
                "certificate", .file, \.certificate, of: initial, effect: .reload,
                "A PEM file with the certificate and its chain, which is reloaded when it "
                    + "changes. If empty, the certificate of [acme] or of another port is used, "
                    + "or else a self-signed certificate."),
            Key(
                "key", .file, \.key, of: initial, effect: .reload,
                "PEM file with the certificate's private key."),
            Key(
                "proxy_protocol", .flag, \.proxyProtocol, of: initial, effect: .reload,
                "If true, each connection must come from proxy_trusted and begin with a PROXY "
                    + "header."),
            Key(
                "proxy_trusted", .list(of: .range, limit: 1000, name: "list of address ranges"),
                \.proxyTrusted, of: initial, effect: .reload,
                "Load balancers whose PROXY headers are trusted."),
            Key(
                "xclient_trusted", .list(of: .range, limit: 1000, name: "list of address ranges"),
                \.xclientTrusted, of: initial, effect: .reload,
                "Proxies that may pass on a client's address and user with XCLIENT. Such a proxy "
                    + "can therefore relay."),
        ]
    }

    static let dns = Section<Settings.DNS>(
        name: "dns", isArray: false, text: "The DNS resolver.", keys: dnsKeys(Settings.DNS()))

    private static func dnsKeys(_ initial: Settings.DNS) -> [Key<Settings.DNS>] {
        [
            Key(
                "servers", .list(of: .dnsServer, limit: 16, name: "list of addresses"), \.servers,
                of: initial, effect: .reload,
                "The DNS servers. Write a port as in \"127.0.0.1@5353\". The first server that "
                    + "answers is used. If empty, the servers come from /etc/resolv.conf, which "
                    + "is reloaded when it changes."),
            Key(
                "dnssec", .flagOrAuto, \.dnssec, of: initial, effect: .reload,
                "DNSSEC validation, which DANE requires. \"auto\" validates the lookups for MX "
                    + "delivery, and true validates other lookups too. In both cases, if the "
                    + "DNS servers do not return signatures, mail is delivered without DANE."),
            Key(
                "trust_anchor", .file, \.trustAnchor, of: initial, effect: .reload,
                "A file with the DNS root zone's keys, as written by unbound-anchor. If empty, "
                    + "the built-in keys and the keys of the package dns-root-data are used."),
            Key(
                "unsigned_zones",
                .list(
                    of: .host.advising("write it like \"corp.example\", which includes subdomains"),
                    limit: listLimit, name: "list of domains"),
                \.unsignedZones, of: initial, effect: .reload,
                "Zones that are not validated, with their subdomains. List your private zones "
                    + "here, because the public DNS proves that they do not exist."
            ).adding(to: \.unsignedZones),
        ]
    }

    static let admin = Section<Settings.Admin>(
        name: "admin", isArray: false,
        text: "The admin port, which serves commands, health checks and metrics over HTTP.",
        keys: adminKeys(Settings.Admin()))

    private static func adminKeys(_ initial: Settings.Admin) -> [Key<Settings.Admin>] {
        [
            Key(
                "listen", .listen, \.listen, of: initial,
                "The IP address and port. The cluster stores this setting only if the address is "
                    + "0.0.0.0 or [::]."),
            Key(
                "token_file", .path, \.tokenFile, of: initial, effect: .reload,
                "A file whose first line is the bearer token that every client must send. "
                    + "Without this file, root and the relay's system user have full access, "
                    + "other local users may only send mail and read metrics, and remote "
                    + "clients need an API key."),
            Key(
                "certificate", .path, \.certificate, of: initial, effect: .reload,
                "A PEM file with the certificate for HTTPS. If empty, a loopback address does "
                    + "not use TLS. Other addresses then use the certificate of [acme] or of "
                    + "another port if it matches the requested name, and otherwise the node's "
                    + "own certificate."),
            Key(
                "key", .path, \.key, of: initial, effect: .reload,
                "PEM file with the certificate's private key."),
            Key(
                "max_idempotency_keys", .integer(1...50_000_000), \.maxIdempotencyKeys, of: initial,
                "The maximum number of idempotency keys from the last 24 hours, for the "
                    + "operators and for each account; see "
                    + "Docs/Guides/Sending.md#send-over-http. Use the same value on all nodes. "
                    + "Below feature level 4, a value above 1,000,000 is treated as 250,000."),
        ]
    }
}
