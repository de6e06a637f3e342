// Filter.swift - the tables `[[filter]]`, and the addresses of filters and of Dovecot.

package import Primitives

/// Where a service beside the relay listens.
package enum ServiceAddress: Hashable, Sendable, CustomStringConvertible {
    case inet(Endpoint)
    case unix(String)

    /// Bytes of `sun_path` without its NUL.
    private static let pathBytes = 107

    /// Postfix's `inet:HOST:PORT` and `unix:PATH`; sendmail's `inet:PORT@HOST` and `local:PATH`.
    package init?(_ text: String) {
        let parts = text.split(separator: ":", maxSplits: 1)
        let kind = text.hasPrefix("/") ? "unix" : parts.first?.lowercased()
        let rest = text.hasPrefix("/") ? text[...] : parts.dropFirst().first ?? ""
        switch kind {
        case "unix", "local":
            guard rest.hasPrefix("/"), rest.utf8.count <= Self.pathBytes,
                rest.utf8.allSatisfy({ $0 >= 0x20 })
            else { return nil }
            self = .unix(String(rest))
        case "inet", "inet6":
            let halves = rest.split(separator: "@")
            let usual = halves.count == 2 ? "\(halves[1]):\(halves[0])" : String(rest)
            guard let endpoint = Syntax.endpoint(usual), endpoint.port > 0 else { return nil }
            self = .inet(endpoint)
        case _: return nil
        }
    }

    package var description: String {
        switch self {
        case .inet(let endpoint): "inet:\(endpoint)"
        case .unix(let path): "unix:\(path)"
        }
    }

    fileprivate func isSame(as other: Self) -> Bool {
        let spelled = [self, other].map {
            $0.description.lowercased().replacing("inet:localhost:", with: "inet:127.0.0.1:")
        }
        return spelled[0] == spelled[1]
    }
}

extension Settings {
    package struct Filter: SettingsTable {
        package enum OnFailure: String, Hashable, Sendable, CaseIterable {
            case tempfail, accept, reject
        }
        package enum WireProtocol: String, Hashable, Sendable, CaseIterable { case milter, policy }
        package enum Stage: String, Hashable, Sendable, CaseIterable { case recipient, data, end }
        package enum Recipients: String, Hashable, Sendable, CaseIterable { case given, mailboxes }
        /// Filters of one node.
        package static let countMax = 16

        package var name = ""
        package var address = ServiceAddress.unix("")
        /// Nil: automatic; see `getsMailOfKeys`.
        package var statedWaysIn: [SubmissionMethod]?
        /// Empty: all.
        package var listeners: [Endpoint] = []
        package var timeout = Duration.seconds(30)
        package var onFailure = OnFailure.tempfail
        /// Nil: automatic.
        package var keepsConnections: Bool?
        package var wireProtocol = WireProtocol.milter
        package var stages = [Stage.recipient]
        package var recipients = Recipients.given
        /// If this value is nil, the filter's protocol decides.
        package var onlyIncoming: Bool?
        package init() {}

        /// The submission methods whose mail the filter gets, whoever sends it.
        package var waysIn: [SubmissionMethod] { self.statedWaysIn ?? [.smtp] }

        /// Whether the filter also gets the HTTP mail of API keys, because its table states no
        /// scope. Otherwise a key could avoid the filter by choosing another submission method.
        package var getsMailOfKeys: Bool {
            self.statedWaysIn == nil && self.listeners.isEmpty && !self.getsOnlyIncoming
        }

        /// For mail that has not come through a listener.
        package func gets(_ wayIn: SubmissionMethod, hasKey: Bool) -> Bool {
            self.waysIn.contains(wayIn) || wayIn == .http && hasKey && self.getsMailOfKeys
        }

        /// Greylisting and quota services would refuse the mail that our own clients send.
        package var getsOnlyIncoming: Bool {
            self.onlyIncoming ?? (self.wireProtocol == .policy && self.waysIn == [.smtp])
        }

        package func serves(_ listener: Listener) -> Bool {
            guard self.waysIn.contains(.smtp) else { return false }
            return self.listeners.isEmpty
                || self.listeners.contains { $0.isSame(as: listener.address) }
        }
    }
}

extension Endpoint {
    /// Whether two endpoints have the same IP address and port, however they are spelled.
    func isSame(as other: Endpoint) -> Bool {
        self.port == other.port && IPAddress(self.host) == IPAddress(other.host)
    }
}

extension Kind where Value == ServiceAddress {
    static var filter: Kind {
        .text(
            "socket", like: "\"inet:127.0.0.1:11332\" or \"unix:/run/filter.sock\"",
            rule: "inet: with a host and port, or unix: with an absolute path",
            { ServiceAddress($0) })
    }

    static var dovecot: Kind {
        let prefix = "dovecot:"
        return .text(
            "Dovecot's socket", like: "\"dovecot:/run/dovecot/auth-client\"",
            rule: "dovecot: with an absolute path, or with inet:HOST:PORT",
            { text in
                guard text.lowercased().hasPrefix(prefix) else { return nil }
                return ServiceAddress(String(text.dropFirst(prefix.count)))
            }, print: { prefix + $0.description })
    }
}

extension Kind where Value == [SubmissionMethod] {
    static var waysIn: Kind {
        .list(
            of: .choice, limit: SubmissionMethod.allCases.count,
            name: "list of \"smtp\", \"http\", \"sendmail\"")
    }
}

extension Kind where Value == [SubmissionMethod]? {
    fileprivate static var waysInOrAuto: Kind {
        let list = Kind<[SubmissionMethod]>.waysIn
        return Kind(
            name: "\(list.name), or \"auto\"",
            parse: { node throws(ValueFault) in
                if case .text("auto") = node { return nil }
                return try list.parse(node)
            },
            print: { value in value.map(list.print) ?? "\"auto\"" })
    }
}

extension Catalogue {
    static let filter = Section<Settings.Filter>(
        name: "filter", storage: .many(\.filters), identity: ["name"], check: { $0.filters($1) },
        text: "A milter or policy service that checks each message before it is accepted; see "
            + "Docs/Guides/Milters.md. Filters run in the order in which they are listed: "
            + "first those of the main file, then those that commands have stored, and then those "
            + "of posthouse.d.",
        keys: filterKeys + policyKeys)

    private static var policyKeys: [Key<Settings.Filter>] {
        let stages = Kind<[Settings.Filter.Stage]>.list(
            of: .choice, limit: Settings.Filter.Stage.allCases.count,
            name: "list of \"recipient\", \"data\", \"end\"")
        return [
            Key(
                "protocol", .choice, \.wireProtocol,
                "The filter's protocol. \"policy\" is Postfix's policy delegation protocol."
            ),
            Key(
                "stages", stages, \.stages,
                "When a policy service is queried: at each RCPT, at DATA, or after the content."
            ),
            Key(
                "recipients", .choice, \.recipients,
                "Which recipients a policy service is queried about. A quota service needs "
                    + "\"mailboxes\", which are the addresses in relay.domains after alias "
                    + "expansion."
            ),
            Key(
                "only_incoming", .flagOrAuto, \.onlyIncoming,
                "Queries a policy service only for clients that may not relay. \"auto\" means "
                    + "true, unless ways_in contains http or sendmail."
            ),
        ]
    }

    private static var filterKeys: [Key<Settings.Filter>] {
        [
            Key(
                "name", .nodeName, \.name, required: "\"rspamd\"",
                "The filter's name in logs, metrics and the status."),
            Key(
                "address", .filter, \.address, required: "\"inet:127.0.0.1:11332\"",
                "The filter's socket, as inet:HOST:PORT or unix:PATH."),
            Key(
                "ways_in", .waysInOrAuto, \.statedWaysIn,
                "The submission methods whose mail is filtered. \"auto\" means smtp, and also the "
                    + "HTTP mail of API keys unless listeners or only_incoming limits the filter. "
                    + "`posthouse send` and the SES API use http."
            ).shown(as: "[\"smtp\", \"http\"]"),
            Key(
                "listeners", .list(of: .listen, name: "list of listeners"),
                \.listeners,
                "The addresses of the listeners whose SMTP mail is filtered. An empty list means "
                    + "all listeners."),
            Key(
                "timeout", .duration("100ms", to: "5m"), \.timeout,
                "How long to wait for the filter's reply to a command. The timeout for message "
                    + "content is ten times as long."),
            Key(
                "on_failure", .choice, \.onFailure,
                "How to handle mail if the filter fails. With \"accept\", the mail is accepted "
                    + "without filtering."),
            Key(
                "keep_connections", .flagOrAuto, \.keepsConnections,
                "Reuses a connection for later SMTP sessions if the protocol allows it. \"auto\" "
                    + "does not reuse connections to filters that may forget the negotiated "
                    + "options."),
        ]
    }
}

extension Check {
    mutating func filters(_ settings: Settings) {
        if settings.filters.count > Settings.Filter.countMax {
            self.fault(
                "filter",
                "\(settings.filters.count) filters, \(Settings.Filter.countMax) are allowed",
                "leave some out")
        }
        var names: Set<String> = []
        for (index, filter) in settings.filters.enumerated() {
            if !names.insert(filter.name).inserted {
                self.fault(
                    "filter[\(index)].name", "two filters are named \(filter.name)", "rename one")
            }
            if filter.waysIn.isEmpty {
                self.fault(
                    "filter[\(index)].ways_in", "the filter \(filter.name) would get no mail",
                    "name a way in, or remove the filter")
            } else if !filter.listeners.isEmpty, !filter.waysIn.contains(.smtp) {
                self.fault(
                    "filter[\(index)].listeners", "listeners are for SMTP, which ways_in lacks",
                    "add \"smtp\" to ways_in, or remove this line")
            }
            self.listeners(filter.listeners, namedIn: "filter[\(index)]", settings)
            self.policyKeys(of: filter, at: "filter[\(index)]", settings)
        }
    }

    private mutating func policyKeys(
        of filter: Settings.Filter, at path: String, _ settings: Settings
    ) {
        guard filter.wireProtocol == .policy else {
            let keys = [
                ("stages", filter.stages != [.recipient]),
                ("recipients", filter.recipients != .given),
                ("only_incoming", filter.onlyIncoming == true),
            ]
            for (key, isSet) in keys where isSet {
                self.fault(
                    "\(path).\(key)", "\(key) is for policy services, not for milters",
                    "add protocol = \"policy\", or remove this line")
            }
            return
        }
        if filter.stages.isEmpty {
            self.fault(
                "\(path).stages", "the filter \(filter.name) would never be asked",
                "name a stage, or remove this line")
        }
        let served = settings.listeners.filter(filter.serves)
        let isNarrowed = !served.isEmpty || !filter.waysIn.contains(.smtp)
        if filter.getsOnlyIncoming, isNarrowed, served.allSatisfy({ $0.mode == .submission }) {
            self.fault(
                "\(path).protocol",
                "the filter \(filter.name) gets only incoming mail, and no listener gives it any",
                "set only_incoming = false")
        }
    }
}

extension Warnings {
    /// For example rspamd, once from `import postfix` and once from Deploy/rspamd.
    mutating func repeatedFilters() {
        let (filters, listeners) = (self.settings.filters, self.settings.listeners)
        for (index, filter) in filters.enumerated() {
            let earlier = filters[..<index].first { other in
                guard other.address.isSame(as: filter.address) else { return false }
                guard other.stages.contains(where: filter.stages.contains) else { return false }
                return listeners.contains { other.serves($0) && filter.serves($0) }
                    || [SubmissionMethod.http, .sendmail].contains {
                        other.gets($0, hasKey: true) && filter.gets($0, hasKey: true)
                    }
            }
            guard let earlier else { continue }
            self.warn(
                "filter[\(index)].address",
                "the filters \(earlier.name) and \(filter.name) both ask \(filter.address), so it "
                    + "sees each message twice", "remove one of them")
        }
    }
}
