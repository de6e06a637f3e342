// TLSOverride.swift - an operator's own TLS rule for recipient domains: its keys and checks.

package import Primitives

extension Settings {
    package struct TLSOverride: SettingsTable {
        package var domains: [String] = []
        package var tls = Route.TLS.may
        /// The last day in UTC, as "2027-01-31"; "": no end.
        package var until = ""
        package init() {}

        package var demandsTLS: Bool { self.tls == .encrypt || self.tls == .verify }

        package func hasEnded(at now: WallTime) -> Bool {
            !self.until.isEmpty && self.until < String(now.rfc3339.prefix(10))
        }
    }

    /// Whether any mail can be subject to DANE or MTA-STS.
    package var followsTLSPolicies: Bool {
        self.delivery.enabled && self.delivery.tls == .policy
            && (self.generalRoute == nil || self.nextHosts.contains(where: \.route.isDirect))
    }

    package func warningsOfEndedOverrides(at now: WallTime) -> [SettingsFault] {
        self.tlsOverrides.filter { $0.hasEnded(at: now) }.map {
            SettingsFault(
                line: 0,
                what:
                    "the tls_override for \($0.domains.joined(separator: ", ")) ended on "
                    + $0.until,
                remedy: "remove it, or set a later date")
        }
    }
}

extension Settings.Route {
    /// Whether a stated `tls = "may"` lets mail leave in plain text in spite of an override.
    var allowsPlainTextExpressly: Bool {
        self.statesOptionalTLS && self.crossesNetwork && !self.requiresTLS
    }
}

extension Catalogue {
    static let tlsOverride = Section<Settings.TLSOverride>(
        name: "tls_override", storage: .many(\.tlsOverrides), identity: ["domains"],
        conditions: ["domains"], check: { $0.tlsOverrides($1.tlsOverrides) },
        text: "Overrides DANE and MTA-STS for some recipient domains; see "
            + "Docs/Guides/OutgoingTLS.md#dane-and-mta-sts. The first matching table applies. "
            + "\"encrypt\" and \"verify\" also apply on a route to another "
            + "machine, unless that route sets `tls`.",
        keys: [
            Key(
                "domains",
                .domains(allowAll: true),
                \.domains, required: "[\"example.org\"]",
                "The recipient domains. \"*.example.org\" matches all subdomains, and \"*\" "
                    + "matches all domains."),
            Key(
                "tls",
                .choice.advising(
                    "choose \"verify\", \"encrypt\", \"may\" or \"none\"; DANE and MTA-STS apply "
                        + "without an override"), \.tls, required: "\"encrypt\"",
                "The TLS mode, with the same values as in a route. \"verify\" checks the "
                    + "certificate against the name of the MX host, or of the route's host."),
            Key(
                "until", .day, \.until,
                "The last day (UTC) of the override, such as 2027-01-31. The day is required "
                    + "with \"none\" and \"may\", which allow unencrypted delivery."),
        ],
        synonyms: ["expire": "until", "expires": "until"])
}

extension Check {
    /// Notes the routes that have chosen optional TLS in spite of an override.
    mutating func noteOptionalTLS(_ settings: inout Settings) {
        guard settings.tlsOverrides.contains(where: \.demandsTLS) else { return }
        let written = self.places.written
        func note(_ route: inout Settings.Route, _ path: String) {
            guard route.followsTLSOverrides, written["\(path).tls"] != nil else { return }
            route.statesOptionalTLS = true
        }
        for index in settings.routes.indices {
            note(&settings.routes[index], "route[\(index)]")
            for place in settings.routes[index].fallbacks.indices {
                note(&settings.routes[index].fallbacks[place], "route[\(index)].fallback[\(place)]")
            }
        }
    }

    mutating func tlsOverrides(_ overrides: [Settings.TLSOverride]) {
        for (index, rule) in overrides.enumerated()
        where rule.until.isEmpty && [.none, .may].contains(rule.tls) {
            guard !self.faulty.contains("tls_override[\(index)].until") else { continue }
            self.fault(
                "tls_override[\(index)].tls", "an override that allows plain text needs an end",
                "add its last day, as until = 2027-01-31")
        }
    }
}

extension Kind where Value == String {
    /// A TOML date, with or without quotes.
    static var day: Kind {
        let quoted = Kind.text(
            "date", like: "2027-01-31", rule: "a date",
            { text in
                let parts = text.split(separator: "-", omittingEmptySubsequences: false)
                let numbers = parts.compactMap { UInt($0) }
                let isDay =
                    parts.map(\.count) == [4, 2, 2] && numbers.count == 3 && !text.contains("+")
                    && (1...12).contains(numbers[1]) && (1...31).contains(numbers[2])
                return isDay || text.isEmpty ? text : nil
            })
        return Kind(
            name: quoted.name,
            parse: { node throws(ValueFault) in
                if case .day(let text) = node { text } else { try quoted.parse(node) }
            }, print: quoted.print)
    }
}
