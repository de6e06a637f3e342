import DKIM
import DNSPlanning
import OpenSSL
import Primitives
import Settings
import Testing

/// A zone with wildcards as RFC 4592 has them. Keys are a name, a space and a type.
struct TestZone {
    var records: [String: [String]]
    var failing: Set<String> = []

    func compute<Value>(_ body: (Zone) -> Value) -> Value {
        let zone = Zone()
        for _ in 0..<100 {
            let value = body(zone)
            if zone.unanswered.isEmpty { return value }
            zone.learn(zone.unanswered.map(self.answer))
        }
        Issue.record("the computation asks without end")
        return body(zone)
    }

    private func answer(_ question: Zone.Question) -> Zone.Answer {
        switch question {
        case .texts(let name): self.find(name, "TXT")
        case .addresses(let name): self.find(name, "A")
        case .ipv4Addresses(let name): self.find(name, "A").map { $0.filter { !$0.contains(":") } }
        case .exchangers(let name): self.find(name, "MX")
        case .alias(let name): self.find(name, "CNAME")
        case .names(let address): self.find(address.reverseName, "PTR")
        }
    }

    private func find(_ name: String, _ type: String) -> Zone.Answer {
        if self.failing.contains(name) { return .failure(Zone.Failure("SERVFAIL")) }
        let names = self.records.keys.map { "." + $0.prefix { $0 != " " } }
        var existing = name[...]
        while !existing.isEmpty, !names.contains(where: { $0.hasSuffix(".\(existing)") }) {
            existing = existing.drop { $0 != "." }.dropFirst()
        }
        let owner = existing == name ? name : "*.\(existing)"
        if type != "CNAME", let target = self.records["\(owner) CNAME"]?.first {
            return self.find(target, type)
        }
        return .success(self.records["\(owner) \(type)"] ?? [])
    }
}

private func node(_ name: String, _ helo: String, _ local: String) -> SendingSources.Node {
    var node = SendingSources.Node(name: name, helo: helo)
    node.local = [IPAddress(local)].compactMap(\.self)
    return node
}

@Suite("The DNS plan") struct DNSPlanTests {
    private static let relay = node("a", "relay.shop.test", "203.0.113.25")
    private static let office = [
        "shop.test MX": ["10 mail.shop.test"], "mail.shop.test A": ["198.51.100.7"],
    ]

    private func plan(
        _ records: [String: [String]], _ mail: DNSPlan.Mail = .init(domain: "shop.test"),
        nodes: [SendingSources.Node] = [Self.relay], failing: Set<String> = []
    ) -> [DNSPlan.Entry] {
        TestZone(records: records, failing: failing).compute { zone in
            let plan = DNSPlan(mail, from: SendingSources(nodes, domain: mail.domain, zone), zone)
            return plan.domainEntries + plan.clusterEntries
        }
    }

    /// The actions and values of the entries with this purpose.
    private func steps(_ purpose: DNSPlan.Purpose, _ plan: [DNSPlan.Entry]) -> [String] {
        plan.filter { $0.purpose == purpose }.map {
            $0.action == .keep ? "keep" : "\($0.action) \($0.value ?? "-")"
        }
    }

    private static func includes(_ count: Int) -> (terms: String, records: [String: [String]]) {
        let names = (0..<count).map { "s\($0).other.test" }
        let records = names.map { ("\($0) TXT", ["v=spf1 ip4:198.51.100.0/28 -all"]) }
        return (
            names.map { "include:\($0)" }.joined(separator: " "),
            .init(uniqueKeysWithValues: records)
        )
    }

    @Test func `a zone that follows the plan has nothing left to do`() throws {
        var mail = DNSPlan.Mail(domain: "shop.test")
        let name = try #require(KeyName(domain: "shop.test", selector: "s"))
        mail.keys = [DNSPlan.Key(name, try SigningKey.generate(.ed25519).publicKey)]
        mail.returnDomain = "bounces.shop.test"
        var records = Self.office
        let first = self.plan(records, mail)
        #expect(self.steps(.mx, first) == ["keep", "add 10 relay.shop.test"])
        #expect(
            self.steps(.spf, first)
                == ["add v=spf1 ip4:203.0.113.25 ?all", "add v=spf1 ip4:203.0.113.25 ~all"])
        for entry in first where entry.action == .add {
            records["\(entry.name) \(entry.type)"] = entry.value.map { [$0] }
        }
        #expect(self.plan(records, mail).allSatisfy { $0.action == .keep && $0.level == .ok })
    }

    @Test(arguments: [
        (["v=spf1 mx -all"], "change v=spf1 ip4:203.0.113.25 mx -all"),
        (["v=spf1 ip4:203.0.113.0/24 -all", "site-verification=1"], "keep"),
        (
            ["v=spf1 mx ~all", "v=spf1 ip4:192.0.2.1 -all"],
            "change v=spf1 ip4:203.0.113.25 ip4:192.0.2.1 mx -all"
        ),
        (
            ["v=spf1 ip4:203.0.113.25 ~all", "v=spf1 mx ~all"],
            "change v=spf1 ip4:203.0.113.25 mx ~all"
        ),
        (["v=spf1 ipv4:192.0.2.1 -all"], "ask -"),
    ])
    func `SPF gains the relay and loses nothing`(texts: [String], step: String) {
        let records = Self.office.merging(["shop.test TXT": texts]) { $1 }
        #expect(self.steps(.spf, self.plan(records)) == [step])
    }

    @Test(arguments: [9, 10]) func `an include is added only within ten lookups`(count: Int) {
        var (terms, records) = Self.includes(count)
        records["shop.test TXT"] = ["v=spf1 \(terms) -all"]
        records["_spf.host.test TXT"] = ["v=spf1 ip4:192.0.2.0/24 ~all"]
        #expect(
            self.steps(.spf, self.plan(records)) == ["change v=spf1 ip4:203.0.113.25 \(terms) -all"]
        )
        var mail = DNSPlan.Mail(domain: "shop.test")
        mail.isDirect = false
        mail.showsNodes = false
        mail.includes = ["_spf.host.test"]
        terms += " include:_spf.host.test"
        let expected = count == 9 ? "change v=spf1 \(terms) -all" : "ask -"
        #expect(self.steps(.spf, self.plan(records, mail)) == [expected])
        records["shop.test TXT"] = ["v=spf1 ip4:192.0.2.0/24 -all"]
        #expect(self.steps(.spf, self.plan(records, mail)) == ["keep"])
    }

    @Test func `a block of addresses becomes one range, and no range has a stranger`() {
        var pool = Self.relay
        pool.stated = (3...8).compactMap { IPAddress("203.0.113.\($0)") }
        let terms = "ip4:203.0.113.3 ip4:203.0.113.4/30 ip4:203.0.113.8"
        #expect(self.steps(.spf, self.plan([:], nodes: [pool])) == ["add v=spf1 \(terms) ~all"])
    }

    @Test(arguments: [
        (
            ["v=DMARC1; p=reject; rua=mailto:a@x.test; mailto:b@x.test"],
            "change v=DMARC1; p=reject; rua=mailto:a@x.test,mailto:b@x.test"
        ),
        (["v=dmarc1, p = None, adkim=s"], "change v=DMARC1; p=none; adkim=s"),
        (["v=DMARC1; p=report"], "ask -"), (["v=DMARC1 p=reject"], "ask -"),
        (["v=DMARC1; p=reject", "v=DMARC1; p=reject; fo=1"], "ask -"),
        (["\"v=DMARC1; p=reject\"", "v=DMARC1; p=reject"], "change v=DMARC1; p=reject"),
        (["v=DMARC1; p=none", "v=DMARC1; p=reject"], "ask -"),
        (["v=DMARC1; p=reject"], "keep"), ([], "add v=DMARC1; p=none"),
    ])
    func `a repair of DMARC changes no policy in force`(texts: [String], step: String) {
        #expect(self.steps(.dmarc, self.plan(["_dmarc.shop.test TXT": texts])) == [step])
    }

    @Test func `two strict DMARC records can become one strict record`() {
        let plan = self.plan(["_dmarc.shop.test TXT": ["v=DMARC1; p=reject", "v=DMARC1;p=reject"]])
        let advice = plan.first { $0.purpose == .dmarc }?.advice ?? ""
        #expect(advice.contains("p=none") && advice.contains("p=reject"))
    }

    @Test func `a subdomain's repaired record keeps the parent's policy`() {
        let records = [
            "_dmarc.shop.test TXT": ["v=DMARC1; p=quarantine; sp=reject"],
            "_dmarc.news.shop.test TXT": ["v=dmarc1"],
        ]
        let plan = self.plan(records, .init(domain: "news.shop.test"))
        #expect(self.steps(.dmarc, plan) == ["change v=DMARC1; p=reject"])
    }

    @Test(arguments: [
        ["relay.shop.test A": ["198.51.100.7"]], ["relay.shop.test CNAME": ["www.host.test"]],
        ["*.shop.test A": ["198.51.100.7"], "shop.test MX": ["10 relay.shop.test"]],
    ])
    func `the name of another machine is not taken`(records: [String: [String]]) {
        let plan = self.plan(records)
        #expect(self.steps(.ehlo, plan) + self.steps(.ptr, plan) == ["ask -", "ask -"])
    }

    @Test func `nothing is added beside a CNAME`() {
        let records = [
            "news.shop.test CNAME": ["x.host.test"], "_dmarc.news.shop.test CNAME": ["d.host.test"],
        ]
        let plan = self.plan(records, .init(domain: "news.shop.test"))
        #expect(self.steps(.spf, plan) + self.steps(.dmarc, plan) == ["ask -", "ask -"])
    }

    @Test func `a wildcard is no owner, and its records survive`() {
        let records = [
            "*.shop.test A": ["198.51.100.7"], "*.shop.test MX": ["10 mx.host.test"],
            "*.shop.test TXT": ["v=spf1 -all"],
        ]
        let plan = self.plan(records, .init(domain: "news.shop.test"))
        #expect(self.steps(.ehlo, plan) == ["add 203.0.113.25"])
        #expect(self.steps(.spf, plan) == ["add v=spf1 ip4:203.0.113.25 -all"])
        #expect(self.steps(.mx, plan) == ["add 10 mx.host.test", "add 198.51.100.7"])
    }

    @Test func `behind NAT, the plan asks, and a wildcard is no answer`() {
        let hidden = node("a", "relay.shop.test", "192.168.1.5")
        let records = ["*.shop.test A": ["198.51.100.7"], "shop.test TXT": ["v=spf1 mx -all"]]
        let plan = self.plan(records, nodes: [hidden])
        #expect(self.steps(.ehlo, plan) + self.steps(.spf, plan) == ["ask -", "ask -"])
        #expect(plan.contains { $0.advice?.contains("--public-address") == true })
    }

    @Test(arguments: [
        ["relay.shop.test A": ["198.51.100.7"], "shop.test MX": ["10 relay.shop.test"]],
        ["relay.shop.test CNAME": ["lb.host.test"], "lb.host.test A": ["198.51.100.7"]],
    ])
    func `behind NAT, a mail server or an alias is no answer`(records: [String: [String]]) {
        let plan = self.plan(records, nodes: [node("a", "relay.shop.test", "192.168.1.5")])
        #expect(self.steps(.ehlo, plan) + self.steps(.spf, plan) == ["ask -", "ask -"])
        #expect(self.steps(.ptr, plan).isEmpty)
        let published = records.merging(["shop.test TXT": ["v=spf1 mx -all"]]) { $1 }
        let doubts = self.plan(published, nodes: [node("a", "relay.shop.test", "192.168.1.5")])
            .filter { $0.purpose == .ehlo || $0.purpose == .spf }
        #expect(doubts.map(\.level) == [.warning, .warning])
    }

    @Test func `an assumed address gives a warning, and its reverse name stays`() {
        let records = [
            "relay.shop.test A": ["198.51.100.7"], "7.100.51.198.in-addr.arpa PTR": ["x.host.test"],
        ]
        let plan = self.plan(records, nodes: [node("a", "relay.shop.test", "192.168.1.5")])
        #expect(plan.filter { $0.purpose == .ehlo }.map(\.level) == [.warning])
        #expect(self.steps(.ptr, plan) + self.steps(.spf, plan) == ["ask -", "ask -"])
    }

    @Test(arguments: [
        ("exchange.shop.test", "ask -"), ("203-0-113-25.host.test", "change relay.shop.test"),
        ("vps-1a2b.host.test", "change relay.shop.test"),
    ])
    func `a reverse name that another sender may need stays`(name: String, step: String) {
        let records = ["25.113.0.203.in-addr.arpa PTR": [name], "\(name) A": ["203.0.113.25"]]
        #expect(self.steps(.ptr, self.plan(records)) == [step])
    }

    @Test(arguments: [true, false]) func `a wildcard's SPF record survives`(isUsed: Bool) {
        let text = "v=spf1 ip4:203.0.113.25 -all"
        var mail = DNSPlan.Mail(domain: "news.shop.test")
        if !isUsed { mail.envelopeDomain = nil }
        #expect(self.steps(.spf, self.plan(["*.shop.test TXT": [text]], mail)) == ["add \(text)"])
    }

    /// The expected steps are those without an MX record, with one that names the node, and with
    /// one that names a load balancer.
    @Test(arguments: [
        (["0.0.0.0 25"], "add error, keep ok, keep ok"),
        (["0.0.0.0 2525"], "add error, keep ok, keep ok"),
        (["127.0.0.1 25"], "add error, keep warning, keep warning"),
        (["0.0.0.0 25 submission"], "add error, keep error, keep error"),
        (["0.0.0.0 25 implicit"], "add error, keep error, keep error"),
        (["0.0.0.0 25 proxy"], "ask error, keep error, keep ok"),
        (["0.0.0.0 25 proxy submission"], "ask error, keep error, keep error"),
        (["0.0.0.0 25 submission", "0.0.0.0 2525 proxy"], "add error, keep error, keep ok"),
    ])
    func `the return domain's MX record needs a listener`(lines: [String], expected: String) {
        var mail = DNSPlan.Mail(domain: "shop.test")
        mail.returnDomain = "bounces.shop.test"
        mail.bouncePath = BouncePath(
            lines.map { line in
                let words = line.split(separator: " ").map(String.init)
                var listener = Settings.Listener()
                listener.address = Endpoint(host: words[0], port: words[1] == "25" ? 25 : 2525)
                listener.proxyProtocol = words.contains("proxy")
                if words.contains("submission") { listener.mode = .submission }
                if words.contains("implicit") { listener.tls = .implicit }
                return listener
            })
        let steps = [[], ["10 relay.shop.test"], ["10 balancer.shop.test"]].flatMap { hosts in
            let records: [String: [String]] = [
                "relay.shop.test A": ["203.0.113.25"], "balancer.shop.test A": ["203.0.113.9"],
                "bounces.shop.test MX": hosts,
            ]
            return self.plan(records, mail).filter {
                $0.name == mail.returnDomain && $0.purpose == .mx
            }
        }
        #expect(steps.map { "\($0.action) \($0.level)" }.joined(separator: ", ") == expected)
    }

    @Test func `nothing is added beside a null MX record`() {
        var mail = DNSPlan.Mail(domain: "shop.test")
        mail.returnDomain = "bounces.shop.test"
        let records = ["shop.test MX": [Zone.nullMX], "bounces.shop.test MX": [Zone.nullMX]]
        #expect(self.steps(.mx, self.plan(records, mail)) == ["ask -", "ask -"])
    }

    @Test func `the plan of an unverified domain repeats nothing of the zone`() {
        let zone = TestZone(records: [
            "shop.test MX": ["10 inner.shop.test"], "shop.test TXT": ["v=spf1 a:inner.test -all"],
            "_dmarc.shop.test TXT": ["v=DMARC1; p=none; mailto:inner@shop.test"],
        ])
        let plan = zone.compute {
            let sources = SendingSources([Self.relay], domain: "shop.test", $0)
            return DNSPlan(.init(domain: "shop.test"), from: sources, $0).unverifiedEntries
        }
        #expect(plan.map(\.purpose) == [.spf, .dmarc])
        #expect(!"\(plan)".contains("inner"))
    }

    @Test(arguments: ["", "ip4:203.0.113.25 "])
    func `a broken include is reported, also behind the relay's term`(term: String) {
        let plan = self.plan(["shop.test TXT": ["v=spf1 \(term)include:gone.test ~all"]])
        let entry = plan.first { $0.purpose == .spf }
        #expect(entry?.value == "v=spf1 ip4:203.0.113.25 include:gone.test ~all")
        #expect(entry?.level != .ok)
        #expect(entry?.advice?.contains("gone.test") == true)
    }

    @Test func `a node that has not answered is not said to be behind NAT`() {
        let silent = SendingSources.Node(name: "c", helo: "relay.shop.test")
        let text = "\(self.plan(["relay.shop.test A": ["203.0.113.27"]], nodes: [silent]))"
        #expect(text.contains("c is down") && !text.contains("NAT"))
    }

    @Test func `a wildcard does not revoke a new key`() throws {
        var mail = DNSPlan.Mail(domain: "shop.test")
        let name = try #require(KeyName(domain: "shop.test", selector: "s"))
        mail.keys = [DNSPlan.Key(name, try SigningKey.generate(.ed25519).publicKey)]
        let entry = self.plan(["*._domainkey.shop.test TXT": ["v=DKIM1; p="]], mail)[0]
        #expect(entry.action == .add && entry.finding.hasPrefix("there is no record"))
    }

    @Test func `a failed lookup proposes nothing`() {
        let plan = self.plan([:], failing: ["shop.test", "_dmarc.shop.test", "relay.shop.test"])
        for purpose in [DNSPlan.Purpose.spf, .dmarc, .ehlo, .ptr] {
            #expect(self.steps(purpose, plan) == ["unknown -"])
        }
    }

    @Test func `a node has a problem only beside a node that lacks it`() {
        var zone = TestZone(records: [
            "relay.shop.test A": ["203.0.113.25"],
            "25.113.0.203.in-addr.arpa PTR": ["relay.shop.test"],
            "shop.test TXT": ["v=spf1 ip4:203.0.113.25 -all"],
        ])
        let nodes = [
            Self.relay, node("b", "b.shop.test", "203.0.113.26"),
            node("c", "c.localdomain", "10.0.0.3"),
        ]
        func problems() -> [[String?]] {
            nodes.map { own in
                zone.compute {
                    NodeStanding(of: own.name, among: SendingSources(nodes, domain: "", $0), $0)
                        .problems(forSPFOf: ["shop.test"]).map(\.domain)
                }
            }
        }
        func undecided(_ domain: String?) -> [Bool] {
            ["a", "b"].map { name in
                zone.compute {
                    NodeStanding(of: name, among: SendingSources(nodes, domain: "", $0), $0)
                        .isUndecided(domain)
                }
            }
        }
        #expect(problems() == [[], [nil, "shop.test"], [nil]])
        #expect(undecided(nil) + undecided("shop.test") == [false, false, false, false])
        zone.failing = ["shop.test", "b.shop.test"]
        #expect(undecided(nil) + undecided("shop.test") == [false, true, true, true])
        #expect(problems() == [[], [], [nil]])
        zone = TestZone(records: ["shop.test TXT": ["v=spf1 -all"]])
        #expect(problems() == [[], [], [nil]])
    }

    @Test func `an account includes the operator's record once that is published`() {
        let name = DNSPlan.includeName(in: "relay.test")
        var mail = DNSPlan.Mail(domain: "shop.test")
        (mail.includeNames, mail.isOfAccount) = ([name], true)
        func spf(_ own: String, _ shared: [String: [String]]) -> [String] {
            self.steps(.spf, self.plan(shared.merging(["shop.test TXT": [own]]) { $1 }, mail))
        }
        let (listed, included) = ("v=spf1 ip4:203.0.113.25 -all", "v=spf1 include:\(name) -all")
        let outdated = ["\(name) TXT": ["v=spf1 ip4:203.0.113.9 ~all"]]
        #expect(spf("v=spf1 -all", [:]) == ["change \(listed)"])
        #expect(spf("v=spf1 -all", ["*.relay.test TXT": [listed]]) == ["change \(listed)"])
        #expect(spf("v=spf1 -all", outdated) == ["change \(listed)"])
        #expect(spf("v=spf1 -all", ["\(name) TXT": [listed]]) == ["change \(included)"])
        #expect(spf(included, ["\(name) TXT": [listed]]) == ["keep"])
        #expect(spf(included, outdated) == ["ask -"])
    }

    @Test func `behind NAT, only forward and reverse DNS together give the address`() {
        let name = "relay.shop.test"
        func found(_ more: [String: [String]]) -> String? {
            let records = ["\(name) A": ["203.0.113.25"]].merging(more) { $1 }
            return TestZone(records: records).compute {
                try? SendingSources.confirmedAddress(of: name, domain: "shop.test", $0)
            }?.description
        }
        let reverse = ["25.113.0.203.in-addr.arpa PTR": [name]]
        #expect(found(reverse) == "203.0.113.25")
        #expect(found([:]) == nil)
        #expect(found(reverse.merging(["shop.test MX": ["10 \(name)"]]) { $1 }) == nil)
        let several = ["\(name) A": ["203.0.113.25", "203.0.113.26"]]
        #expect(found(reverse.merging(several) { $1 }) == nil)
    }
}
