import Settings
import Testing

@testable import MailPolicy

@Suite("Routes by domain")
struct RouteTableTests {
    private static func route(_ domains: [String], _ host: String) -> Settings.Route {
        var route = Settings.Route()
        route.domains = domains
        route.via = Endpoint(host: host, port: 25)
        return route
    }

    private static func table(
        _ routes: [Settings.Route], postmaster: String = ""
    ) -> RouteTable {
        var settings = Settings()
        settings.node.hostname = "Relay.example"
        settings.delivery.postmaster = postmaster
        settings.routes = routes
        return RouteTable(settings)
    }

    @Test func `the first route that matches, whatever kind of pattern it has`() {
        let table = Self.table([
            Self.route(["a.in.example"], "10.0.0.1"), Self.route(["*.In.example"], "10.0.0.2"),
            Self.route(["in.example", "b.in.example"], "10.0.0.3"),
            Self.route(["*.example"], "10.0.0.4"), Self.route(["*"], "10.0.0.5"),
            Self.route(["late.test"], "10.0.0.6"),
        ])
        let hosts = [
            "a.in.example", "b.in.example", "x.y.In.example", "in.example", "other.example",
            "example", "late.test",
        ].map { table.route(for: $0)?.via.host }
        #expect(hosts == [1, 2, 2, 3, 4, 5, 5].map { "10.0.0.\($0)" })
        #expect(Self.table([Self.route(["*.example"], "10.0.0.1")]).route(for: "x.test") == nil)
    }

    @Test func `domains share a destination only if the same TLS holds for them on every day`() {
        var settings = Settings()
        settings.routes = [Self.route(["*"], "10.0.0.1")]
        let rules: [(String, Settings.Route.TLS, String)] = [
            ("late.test", .may, "2027-01-31"), ("ends.example", .encrypt, "2027-01-31"),
            ("lax.example", .none, "2027-01-31"), ("*.test", .verify, ""),
        ]
        settings.tlsOverrides = rules.map { domain, tls, until in
            var rule = Settings.TLSOverride()
            rule.domains = [domain]
            rule.tls = tls
            rule.until = until
            return rule
        }
        let table = RouteTable(settings)
        let names = ["a.example", "a.test", "late.test", "ends.example"].map {
            table.destination(for: $0)
        }
        #expect(names.prefix(2) == ["smtp:10.0.0.1:25", "smtp:10.0.0.1:25;override=tls-verify"])
        #expect(Set(names).count == 4)
        #expect(table.destination(for: "b.test") == names[1])
        #expect(table.destination(for: "lax.example") == names[0])
        #expect(table.destination(ofGroup: names[0]) == nil)
        #expect(table.tlsOverrides.domain(withSuffix: ";override=tls-verify") == "any.test")
    }

    @Test func `an address without a domain goes the postmaster's way`() {
        let routes = [Self.route(["in.example"], "10.0.0.1")]
        #expect(Self.table(routes).destination(for: "") == "relay.example")
        let table = Self.table(routes, postmaster: "pm@In.example")
        #expect(table.destination(for: "") == "smtp:10.0.0.1:25")
        #expect(table.domain("") == "in.example")
    }

    @Test(arguments: [
        // A domain's name: today's way of that domain.
        ("d.example", "d.example"), ("in.example", "smtp:10.0.0.1:25"),
        ("[IPv6:2001:db8::1]", "[ipv6:2001:db8::1]"),
        // A host's name: mail for any domain may have been meant for it.
        ("smtp:10.0.0.1:25", nil), ("lmtp:10.0.0.9:24;tls=none", nil),
    ])
    func `where a group goes as a whole, as far as its name tells`(group: String, whole: String?) {
        let table = Self.table([Self.route(["in.example"], "10.0.0.1")])
        #expect(table.destination(ofGroup: group) == whole)
    }

    @Test func `a smart host takes every group as a whole`() {
        let table = Self.table([
            Self.route(["*"], "10.0.0.1"), Self.route(["in.example"], "10.0.0.2"),
        ])
        for group in ["in.example", "smtp:10.9.9.9:25"] {
            #expect(table.destination(ofGroup: group) == "smtp:10.0.0.1:25")
        }
    }
}
