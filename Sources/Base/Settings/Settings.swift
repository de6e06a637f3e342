// Settings.swift - every setting as a typed value with its default; text and range are in
// Catalogue.
//
// Takes     a TOML text (SettingsParser) that has been checked as a whole.
// Never     read by `apply`: what the queue needs travels in its commands.

package import MemoryFiles
package import Primitives

/// One node's settings. All durations and sizes are already in range.
package struct Settings: Hashable, Sendable {
    package var node = Node()
    /// Nil: a cluster of one.
    package var cluster: Cluster?
    package var listeners: [Listener] = []
    package var relay = Relay()
    /// In each of their lists, the first match wins.
    package var access: [Access] = []
    /// First match wins; no match: MX.
    package var routes: [Route] = []
    /// First match wins.
    package var rewrites: [Rewrite] = []
    package var aliases: [Alias] = []
    /// Made of `aliases` and their files when the settings are checked; nil if there are none.
    package var aliasTable: AliasTable?
    package var copies: [Copy] = []
    package var watchedTables: [WatchedTable] = []
    /// Finds the rows of the lookup tables that these settings name.
    package let lookups = LookupTables()
    package var filters: [Filter] = []
    package var delivery = Delivery()
    /// First match wins.
    package var tags: [Tag] = []
    package var tlsOverrides: [TLSOverride] = []
    package var providers: [Provider] = []
    package var pools: [Pool] = []
    /// First match wins.
    package var accounts: [Account] = []
    package var apiKeys: [APIKey] = []
    package var domains: [Domain] = []
    package var dns = DNS()
    package var dkim = DKIM()
    package var history = History()
    package var webhooks: [Webhook] = []
    package var accountWebhooks = AccountWebhooks()
    package var admin = Admin()
    package var sso = SSO()
    package var api = API()
    package var acme = ACME()
    package var notify = Notify()
    package var feedback = Feedback()
    package var suppression = Suppression()
    package var brake = Brake()
    /// Set by `posthouse dev` alone; no file can state it.
    package var isDev = false
    /// The values of its option `--host`, in lower case.
    package var devHosts: [String] = []
    /// There, mail without an account's key belongs to this account.
    package static let devAccount = "dev"
    /// Warnings about valid but risky settings, in line order.
    package var warnings: [SettingsFault] = []
    package var origins = Origins()
    /// See `SettingsVersion.isUpgraded`.
    package var isUpgraded = false
    /// The named files that came from the cluster. They can be opened while these settings live.
    package var memoryFiles: [MemoryFile] = []

    package init() {}

    /// Returns the changed keys that apply only after a restart, such as "admin.listen".
    package func keysNeedingRestart(since started: Settings) -> [String] {
        Catalogue.all.flatMap { $0.restartKeys(started, self) }
    }

    package struct Node: SettingsTable {
        package var name = ""
        /// Banner, EHLO, Received.
        package var hostname = ""
        /// The failure domain; "": none. Check fills it in from `zoneFile` or the environment.
        package var zone = ""
        package var zoneFile = ""
        /// The data directory.
        package var data = "/var/lib/posthouse"
        /// The file of the seal keys; "": in the data directory.
        package var sealKey = ""
        package var log = LogLevel.info
        /// Event loops for sessions; 0: one less than the cores, at least one.
        package var loops = 0
        package static let loopsMax = 64
        /// 0: the limit of the cgroup, else the memory of the machine.
        package var memoryBytes = 0
        package init() {}
    }

    package enum LogLevel: String, Hashable, Sendable, CaseIterable {
        case trace, debug, info, notice, warning, error, critical
    }

    package struct Cluster: SettingsTable {
        package var name = ""
        package var listen = Endpoint(host: "", port: 7650)
        package var seeds: [Seed] = []
        package var ca = ""
        /// The key of `ca`, on the node that lets others join; "": none.
        package var caKey = ""
        package var sharesCAKey = false
        package var certificate = ""
        package var key = ""
        /// Where peers reach us, if not at `listen`.
        package var advertise: Endpoint?
        /// Where an empty node asks. With it, Check fills in the seed and the certificates.
        package var join: [Endpoint] = []
        package var joinSecretFile = ""
        /// See `workerAbsenceMax`.
        package var forgetAfter: Duration?
        /// R; nil: a majority of the voters.
        package var copies: Int?
        package var commitTimeout = Duration.seconds(30)
        /// Session timeout (T), hold-down (H) and clock drift in percent. All are cluster-wide.
        package var sessionTime = Duration.seconds(4)
        package var holdDown = Duration.seconds(2)
        package var clockDrift = 5
        package var renewal = Duration.milliseconds(400)
        /// Lease time that must remain before the final dot is sent (G).
        package var dotGuard = Duration.seconds(1)
        package init() {}
    }

    /// Whether the node has peers or may get some. Even a single seed accepts peers at once.
    package var isClustered: Bool { self.cluster != nil }

    package struct Seed: Hashable, Sendable {
        package var name: String
        package var endpoint: Endpoint
        package init(name: String, endpoint: Endpoint) {
            self.name = name
            self.endpoint = endpoint
        }
    }

    package struct Listener: SettingsTable {
        package enum Mode: String, Hashable, Sendable, CaseIterable { case relay, submission }
        package enum TLS: String, Hashable, Sendable, CaseIterable { case off, starttls, implicit }
        package var address = Endpoint(host: "0.0.0.0", port: 25)
        package var mode = Mode.relay
        package var tls = TLS.off
        package var certificate = ""
        package var key = ""
        package var proxyProtocol = false
        package var proxyTrusted: [AddressRange] = []
        package var xclientTrusted: [AddressRange] = []
        /// Nil: `relay.allow`.
        package var allowed: [AllowedNetwork]?
        package var offersSignIn = true
        package var requiresTLS = false
        package var minimumTLS = MinimumTLS.tls12
        package var oldTLSClients: [AddressRange] = []
        package var plainAuthClients: [AddressRange] = []
        /// Only `posthouse dev` sets this. The listener then accepts any login, even with TLS.
        package var isDev = false
        /// Nil: `relay.hidesClient`.
        package var hidesClient: Bool?
        /// Words of `Settings.hideableExtensions`.
        package var hiddenExtensions: [String] = []
        package init() {}
    }

    package struct Relay: SettingsTable {
        /// May relay anywhere without AUTH.
        package var allowed: [AllowedNetwork] = [
            .range(AddressRange("127.0.0.0/8")!), .range(AddressRange("::1/128")!),
        ]
        /// Accepted from anyone: we are their MX. "*.example.org" covers all subdomains.
        package var domains: [String] = []
        /// Lookup tables with further domains, and with the recipients of all our domains.
        package var domainTables: [String] = []
        package var recipientTables: [String] = []
        /// The patterns of our domains to which `recipientTables` do not apply.
        package var recipientTablesExcept: [String] = []
        /// Names of header fields that are removed from mail of clients that may relay.
        package var remove: [String] = []
        /// Our Received field does not name clients that may relay.
        package var hidesClient = false
        /// Completes addresses without a domain; "": `node.hostname`.
        package var defaultDomain = ""
        /// Each of its characters begins the tag of a local part.
        package var recipientDelimiter = "+"
        package var maxMessageBytes = 50_000_000
        package var maxRecipients = 1000
        /// The file of users for AUTH; "": none.
        package var users = ""
        /// Checks AUTH instead of `users`.
        package var dovecot: ServiceAddress?
        /// Dovecot checks the passwords of users whom it sends on to another host.
        package var authProxyChecksPasswords = false
        /// See `Listener.acceptsAnyLogin`.
        package var authAcceptsAny = false
        /// The authority of client certificates; "": none are asked for.
        package var clientCA = ""
        /// Patterns of the certificates' names; empty: any.
        package var clientNames: [String] = []
        package var offersAuth: Bool { !self.users.isEmpty || self.dovecot != nil }
        /// Where `sendmail` leaves mail for this node; "": nowhere.
        package var dropFolder = ""
        /// Nil: `usualMessagesPerUserPerHour`, for users whose account has no rate.
        package var maxMessagesPerUserPerHour: Int?
        package static let usualMessagesPerUserPerHour = 1000
        package var maxSessions = 20_000
        package var maxSessionsPerAddress = 500
        package var maxMessagesPerSession = 100_000
        /// Between two commands, and between two pieces of a message (RFC 5321 §4.5.3.2.7).
        package var idleTimeout = Duration.seconds(300)
        package var sessionTimeout = Duration.seconds(3600)
        /// Commands refused before the session is ended with 421.
        package var maxErrors = 20
        /// How long a new client must stay silent before the banner; zero: no delay.
        package var earlyTalkerDelay = Duration.zero
        /// Received fields in a message before it counts as looping (RFC 5321 §6.3).
        package var maxReceived = 100
        /// New messages are refused at this limit. Without a value, the memory budget decides.
        package var maxQueuedMessages: Int?
        /// The default of `maxQueuedMessages` is never lower than this number.
        package static let queuedMessagesLeast = 1_000_000
        /// Accounts' default quotas follow from this number, which is the same on every machine.
        package var queuedMessagesBase: Int { self.maxQueuedMessages ?? Self.queuedMessagesLeast }
        /// Their bytes as stored, one copy. The disk has a limit of its own.
        package var maxQueuedBytes = 1_000_000_000_000
        package init() {}
    }

    package struct Delivery: SettingsTable {
        package enum TLS: String, Hashable, Sendable, CaseIterable { case policy, may }
        package var enabled = true
        package var needsPool = false
        package var chunking = false
        package var tls = TLS.policy
        /// "": `node.hostname`.
        package var helo = ""
        package var source: [String] = []
        /// The addresses that NAT gives to this node's connections.
        package var publicAddresses: [String] = []
        /// The pool that `source` is added to.
        package var sourcePool: String?
        package var ipv6 = true
        /// The last repeats; each ± 10 %.
        package var retry: [Duration] = [1, 1, 4, 5, 5, 10, 10, 15, 30, 60].map {
            .seconds($0 * 60)
        }
        package var expire = Duration.seconds(5 * 86_400)
        /// Zero: no notice.
        package var delayNotice = Duration.seconds(4 * 3600)
        package var lateAfter = Duration.seconds(900)
        /// Nil: "auto". A stated number also limits the built-in providers.
        package var statedConnections: Int?
        package var connectionsPerDestination: Int {
            get { self.statedConnections ?? 20 }
            set { self.statedConnections = newValue }
        }
        /// Clusters that send from the same addresses, and so share each provider's limits.
        package var cells = 1
        /// This cluster's part of `connectionsPerDestination`.
        package var ownConnectionsPerDestination: Int {
            max(1, self.connectionsPerDestination / self.cells)
        }
        /// Connections of this node to all destinations together; twice as many leases.
        package var connections = 1000
        package var recipientsPerTransaction = 100
        /// By default, Exim leaves messages after the tenth for its next queue run.
        package var messagesPerConnection = 100
        /// This is nil for the default, which is the most that a host can earn.
        package var statedMessagesPerConnection: Int? {
            self.messagesPerConnection == Self().messagesPerConnection
                ? nil : self.messagesPerConnection
        }
        /// "": `postmaster@` and `node.hostname`.
        package var postmaster = ""
        package var reportFrom = ""
        /// The port of MX hosts: 25, except in tests.
        package var port = 25
        /// A report returns headers only of a message larger than this.
        package var reportMessageBytes = 50_000
        package init() {}
    }

    package struct DNS: SettingsTable {
        /// Empty: the system's.
        package var servers: [String] = []
        /// Nil: automatic.
        package var dnssec: Bool?
        package var unsignedZones = [
            "internal", "corp", "lan", "local", "localdomain", "home", "home.arpa",
        ]
        package var trustAnchor = ""
        package init() {}
    }

    package struct DKIM: SettingsTable {
        /// How the header and the body are normalized before they are signed (RFC 6376 §3.4).
        package enum Canonicalization: String, CaseIterable, Sendable {
            case relaxed = "relaxed/relaxed"
            case relaxedHeader = "relaxed/simple"
            case simple = "simple/simple"
        }
        package var keys = KeyPattern(directory: "/etc/posthouse/dkim")
        package var own = ""
        package var checksDNS = true
        package var canonicalization = Canonicalization.relaxed
        package var oversign = true
        /// Zero: signatures do not expire.
        package var expires = Duration.zero
        package init() {}
    }

    package struct Admin: SettingsTable {
        package var listen = Endpoint(host: "127.0.0.1", port: 8680)
        package var tokenFile = ""
        /// The first line of `tokenFile`; "": no token is asked for.
        package var token = ""
        package var maxIdempotencyKeys = 5_000_000
        package var certificate = ""
        package var key = ""
        package init() {}
    }
}

/// A host name or address literal, and a port. Port 0 (tests): the system chooses.
package struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: Int
    /// The name was written with a final dot, which turns the DNS search list off. `host` lacks the
    /// dot, as TLS and the names of queue groups do.
    package var isAbsolute = false
    /// The name to look up.
    package var writtenHost: String { self.isAbsolute ? self.host + "." : self.host }
    /// The host and the port, as a URL has them.
    var authority: String { self.isAbsolute ? "\(self.host).:\(self.port)" : self.description }
    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }
    package var description: String {
        self.host.utf8.contains(UInt8(ascii: ":"))
            ? "[\(self.host)]:\(self.port)" : "\(self.host):\(self.port)"
    }
}
