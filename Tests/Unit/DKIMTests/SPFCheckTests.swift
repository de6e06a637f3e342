// SPFCheckTests.swift - the evaluation of SPF records, and what the plan and the nodes make of it.

import Primitives
import Testing

@testable import DNSPlanning

private let shared: [String: [String]] = [
    "shop.test A": ["192.0.2.7", "2001:db8::7"], "shop.test MX": ["10 mx.shop.test"],
    "mx.shop.test A": ["192.0.2.9"], "out.shop.test A": ["192.0.2.7"],
    "7.2.0.192.in-addr.arpa PTR": ["forged.bank.test", "out.shop.test"],
    "six.test A": ["2001:db8::7"], "null.test MX": [Zone.nullMX],
    "yes.test TXT": ["v=spf1 +all"], "soft.test TXT": ["v=spf1 ~all"],
    "two.test TXT": ["v=spf1 +all", "v=spf1 -all"],
    "crm.test TXT": ["v=spf1 exists:%{i}.hosts.%{d} -all"],
    "192.0.2.7.hosts.crm.test A": ["127.0.0.2"],
]

private func zone(_ terms: String, _ more: [String: [String]] = [:]) -> TestZone {
    let own = more.merging(["shop.test TXT": ["v=spf1 \(terms)"]]) { $1 }
    return TestZone(records: shared.merging(own) { $1 }, failing: ["down.test"])
}

private func repeated(_ term: String, _ count: Int) -> String {
    Array(repeating: term, count: count).joined(separator: " ")
}

@Suite("SPF evaluation, RFC 7208") struct SPFCheckTests {
    /// The outcome's name, without its reason.
    private func check(_ zone: TestZone, from client: String = "192.0.2.7") throws -> String {
        let address = try #require(IPAddress(client))
        let sender = SPFCheck.Sender(address: address, domain: "shop.test", helo: "out.shop.test")
        return String("\(zone.compute { SPFCheck.checkHost(sender, $0) })".prefix { $0 != "(" })
    }

    @Test(arguments: [
        ("", "neutral"), ("-all +all", "fail"), ("~ALL", "softfail"), ("?a -all", "neutral"),
        ("ip4:192.0.2.0/29", "pass"), ("ip4:192.0.2.0/30", "neutral"), ("ip6:::/0", "neutral"),
        ("ip6:::ffff:192.0.2.0/120", "neutral"), ("a:Out.Shop.Test.", "pass"), ("mx", "neutral"),
        ("mx/28//64", "pass"), ("mx//0", "neutral"), ("mx:out.shop.test", "neutral"),
        ("ptr", "pass"), ("ptr:bank.test", "neutral"), ("ptr:op.test", "neutral"),
        ("exists:mx.shop.test", "pass"), ("exists:six.test", "neutral"),
        ("-include:yes.test", "fail"), ("include:soft.test -all", "fail"),
        ("include:gone.test", "permerror"), ("include:two.test", "permerror"),
        ("include:down.test +all", "temperror"), ("include:crm.test -all", "pass"),
        ("redirect=soft.test", "softfail"), ("redirect=yes.test -all", "fail"),
        ("redirect=gone.test", "permerror"), ("redirect=shop.test", "permerror"),
        ("note=%{d} exp=down.test -all", "fail"), ("a:%{h}", "pass"), ("a:%{p}", "pass"),
        ("exists:%{l}.crm.test -all", "dependsOnMessage"), ("a exists:%{s}.crm.test", "pass"),
    ])
    func `the first term that matches decides`(terms: String, outcome: String) throws {
        #expect(try self.check(zone(terms)) == outcome)
    }

    @Test(arguments: [
        ("a", "pass"), ("a:out.shop.test/0", "neutral"), ("ip6:2001:db8::/32", "pass"),
        ("ip4:0.0.0.0/0", "neutral"), ("exists:mx.shop.test", "pass"),
    ])
    func `an IPv6 client matches only its own family`(terms: String, outcome: String) throws {
        #expect(try self.check(zone(terms), from: "2001:db8::7") == outcome)
    }

    @Test(arguments: [
        "allow", "all:shop.test", "ip4:192.0.2.0/33", "ip4:192.0.2.0/024", "ip4:2001:db8::1",
        "ip6:192.0.2.7", "a:", "a:shop", "a:192.0.2.7", "a:shop.test-", "a//129", "mx/24/64",
        "ptr/8", "include", "include:yes.test/8", "a:bücher.test", "a:%{z}.test", "a:%{d0}",
        "a:%{c}.test", "a:%{d.test", "a:5%.test", "a:%{d!}", "9lives=1", "-note=1", "note=%",
        "exp=", "exp=a.test exp=b.test", "redirect=yes.test Redirect=yes.test",
    ])
    func `a malformed term spoils the record, also behind the match`(term: String) throws {
        #expect(try self.check(zone("+all \(term)")) == "permerror")
    }

    @Test(arguments: [0, 1]) func `each limit is exact`(excess: Int) throws {
        let outcome = excess == 0 ? "pass" : "permerror"
        let nested = "\(repeated("include:soft.test", 8 + excess)) include:crm.test"
        #expect(try self.check(zone(nested)) == outcome)
        let empty = "\(repeated("a:gone.test", 2 + excess)) mx:null.test +all"
        #expect(try self.check(zone(empty)) == outcome)
        let hosts = (0..<10 + excess).map { "\($0) out.shop.test" }
        #expect(try self.check(zone("mx", ["shop.test MX": hosts])) == outcome)
        let names = (0..<9 + excess).map { "host\($0).test" } + ["out.shop.test"]
        let reverse = zone("ptr", ["7.2.0.192.in-addr.arpa PTR": names])
        #expect(try self.check(reverse) == (excess == 0 ? "pass" : "neutral"))
    }

    @Test(arguments: ["ptr -all", "a:%{p} -all"])
    func `a failed reverse lookup is temporary`(terms: String) throws {
        var zone = zone(terms)
        zone.failing = ["7.2.0.192.in-addr.arpa"]
        #expect(try self.check(zone) == "temperror")
    }

    @Test(arguments: [
        ("%{ir}.%{v}.%{o}.x.test", "192.0.2.7", "7.2.0.192.in-addr.shop.test.x.test"),
        ("%{i3}.%{i2r}.%{v}.test", "2001:db8::a7", "0.a.7.0.2.ip6.test"),
        ("%{l+}.%{l1r+-}.%{d1}", "192.0.2.7", "no-reply.42.no.test"),
        ("%{S}.x.test", "192.0.2.7", "no-reply%2b42%40shop.test.x.test"),
        ("%{p}.x.test", "192.0.2.8", "unknown.x.test"),
    ])
    func `macros are expanded`(spec: String, client: String, name: String) throws {
        let address = try #require(IPAddress(client))
        let sender = SPFCheck.Sender(
            address: address, domain: "shop.test", localPart: "no-reply+42")
        let zone = zone("exists:\(spec)", ["\(name) A": ["127.0.0.2"]])
        #expect(zone.compute { SPFCheck.checkHost(sender, $0) } == .pass)
    }

    @Test func `escapes stand for a percent sign and for spaces`() {
        #expect(SPFDomainSpec("a%%b%_c%-d.test")?.expanded { _ in "" } == "a%b c%20d.test")
    }

    @Test(arguments: [("abc", 253), ("abcd", 249)])
    func `a long name loses its first labels`(first: String, bytes: Int) throws {
        let spec = try #require(SPFDomainSpec("\(first)\(String(repeating: ".%{d}", count: 25))"))
        let name = spec.expanded { _ in "shop.test" }
        #expect(name.utf8.count == bytes && name.hasSuffix(".shop.test"))
    }
}

@Suite("What follows from an SPF result") struct SPFUseTests {
    private static let nodes = [("a", "203.0.113.1"), ("b", "203.0.113.2")].map { name, address in
        var node = SendingSources.Node(name: name, helo: "\(name).shop.test")
        node.stated = [IPAddress(address)].compactMap(\.self)
        return node
    }

    /// The record lists node a. Nil means that the previous finding about node b stays in force.
    @Test(arguments: [
        ("include:crm.test", true), (repeated("include:soft.test", 11), true),
        ("include:gone.test", true), ("exists:%{h}.listed.test", false),
        ("exists:%{l}.crm.test", false), ("include:down.test", nil),
    ])
    func `a node stops sending only if none of its mail can pass`(rest: String, stops: Bool?) {
        let zone = zone(
            "ip4:203.0.113.1 \(rest) -all", ["b.shop.test.listed.test A": ["127.0.0.2"]])
        let (problems, isUndecided, forbidden) = zone.compute { zone in
            let sources = SendingSources(Self.nodes, domain: "", zone)
            let standing = NodeStanding(of: "b", among: sources, zone)
            return (
                standing.problems(forSPFOf: ["shop.test"]), standing.isUndecided("shop.test"),
                sources.forbidden(by: "shop.test", zone)
            )
        }
        #expect(problems.map(\.domain) == (stops == true ? ["shop.test"] : []))
        #expect(isUndecided == (stops == nil))
        #expect(forbidden?.map(\.node) == stops.map { $0 ? ["b"] : [] })
    }

    @Test func `a record that is broken for all nodes stops none`() {
        let forbidden = zone("ip4:203.0.113.1 allow").compute {
            SendingSources(Self.nodes, domain: "", $0).forbidden(by: "shop.test", $0)
        }
        #expect(forbidden == [])
    }

    @Test func `the lookups of all addresses are asked together`() {
        let zone = Zone()
        let sources = SendingSources(Self.nodes, domain: "", zone)
        _ = sources.forbidden(by: "shop.test", zone)
        zone.learn([.success(["v=spf1 exists:%{i}.crm.test"])])
        _ = sources.forbidden(by: "shop.test", zone)
        #expect(zone.unanswered == [1, 2].map { .ipv4Addresses("203.0.113.\($0).crm.test") })
    }

    @Test func `an account can include the operator's record behind a macro`() {
        let name = DNSPlan.includeName(in: "relay.test")
        var mail = DNSPlan.Mail(domain: "shop.test")
        mail.includeNames = [name]
        mail.isOfAccount = true
        mail.owner = " --account shop"
        func entry(_ terms: String) -> DNSPlan.Entry {
            zone(terms, ["\(name) TXT": ["v=spf1 ip4:203.0.113.0/24 ~all"]]).compute {
                DNSPlan(mail, from: SendingSources(Self.nodes, domain: "", $0), $0)
                    .spf(at: "shop.test")
            }
        }
        let complete = "include:crm.test include:\(name) -all"
        #expect(entry("include:crm.test -all").value == "v=spf1 \(complete)")
        #expect(entry(complete).action == .keep && entry(complete).level == .ok)
        let open = entry("exists:%{l}.crm.test include:\(name) -all")
        #expect(open.level == .warning && open.advice == nil && !open.finding.contains(name))
    }
}
