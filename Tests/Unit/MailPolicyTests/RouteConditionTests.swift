import Primitives
import SMTP
import Settings
import Testing

@testable import MailPolicy

@Suite("Routes by address, sender and account")
struct RouteConditionTests {
    private static func route(
        _ host: String, domains: [String] = [], to: [String] = [], from: [String] = [],
        accounts: [String] = []
    ) throws -> Settings.Route {
        var route = Settings.Route()
        (route.domains, route.accounts, route.via.host) = (domains, accounts, host)
        route.to.entries = try to.map { try .init(parsing: $0) }
        route.from.entries = try from.map { try .init(parsing: $0) }
        return route
    }

    private static func table(_ routes: [Settings.Route]) -> RouteTable {
        var settings = Settings()
        (settings.node.hostname, settings.routes) = ("relay.example", routes)
        return RouteTable(settings)
    }

    private static let ann = Recipient(address: "ann@a.example")
    private static let shop = RouteClient(sender: "x@shop.example", account: nil)

    @Test(arguments: [["*@*", "<>"], ["!nobody@*"], ["/.*/"]])
    func `no pattern of senders matches a stranger`(from: [String]) throws {
        let table = Self.table([try Self.route("h", from: from)])
        #expect(table.route(for: Self.ann, from: Self.shop) != nil)
        #expect(table.route(for: Self.ann, from: .stranger) == nil)
    }

    @Test func `a report is a stranger's unless it says otherwise`() {
        var envelope = Envelope(sender: "", recipients: [Self.ann])
        envelope.facts[text: .account] = "shop"
        #expect(RouteClient(envelope) == .stranger)
        envelope.isTrusted = true
        #expect(RouteClient(envelope) == RouteClient(sender: "", account: "shop"))
        #expect(RouteClient(envelope, isReport: true) == .stranger)
        envelope.facts[number: .reportsOnClient] = 1
        #expect(RouteClient(envelope, isReport: true).sender == "")
    }

    @Test(arguments: 1...20)
    func `the index finds what trying each route finds`(seed: UInt64) throws {
        var generator = Generator(seed: seed)
        func some(_ values: [String]) -> [String] {
            generator.below(2) == 0 ? [] : values.filter { _ in generator.below(4) == 0 }
        }
        let patterns = ["a@x.test", "b@*", "*@x.test", "*@*.x.test", "!a@*", "/^b/", "*@*", "<>"]
        let routes = try (0..<12).map {
            try Self.route(
                "h\($0)", domains: some(["x.test", "*.x.test", "y.test", "*"]), to: some(patterns),
                from: some(patterns), accounts: some(["one", "two"]))
        }.filter { !$0.domains.isEmpty || !$0.isByDomain }
        let table = Self.table(routes)
        let addresses = ["a@x.test", "b@x.test", "a@s.x.test", "b@y.test", "c@z.test"]
        let clients =
            (addresses + [""]).flatMap { sender in
                [nil, "one", "two"].map { RouteClient(sender: sender, account: $0) }
            } + [.stranger]
        for recipient in addresses.map({ Recipient(address: $0) }) {
            for client in clients {
                let expected = routes.first { Self.matches($0, recipient, client) }
                #expect(table.route(for: recipient, from: client) == expected)
            }
        }
    }

    private static func matches(
        _ route: Settings.Route, _ recipient: Recipient, _ client: RouteClient
    ) -> Bool {
        let hasDomain = route.domains.contains {
            $0 == "*" || $0 == recipient.domain
                || $0.hasPrefix("*.") && recipient.domain.hasSuffix($0.dropFirst())
        }
        let sender = client.sender.map { AddressPattern(address: $0) }
        return (route.domains.isEmpty || hasDomain)
            && PatternSet(route.to).contains(AddressPattern(address: recipient.address))
            && (route.accounts.isEmpty || route.accounts.contains(client.account ?? ""))
            && (!route.from.isStated || sender != nil && PatternSet(route.from).contains(sender))
    }

    @Test func `routes have one name only if they hand mail over alike`() throws {
        var routes = try (0..<7).map { try Self.route("h", to: ["\($0)@*"]) }
        for index in routes.indices { (routes[index].user, routes[index].password) = ("u", "one") }
        routes[1].messagesPerConnection = 5
        routes[2].password = "two"
        routes[3].signing.mode = .never
        routes[4].fallbacks = [try Self.route("spare")]
        for index in [5, 6] {
            routes[index] = try Self.route("", to: ["\(index)@*"])
            routes[index].scheme = .mx
        }
        routes[6].signing.mode = .once
        let table = Self.table(routes)
        let names = routes.indices.map {
            table.destination(for: Recipient(address: "\($0)@d.test"), from: .stranger)
        }
        let smart = ["", "", ";route=2", ";route=3", ";route=4"].map { "smtp:h:25;user=u\($0)" }
        #expect(names == smart + ["d.test", "d.test;route=2"])
        #expect(table.destination(ofGroup: "d.test;route=2") == nil)
    }

    @Test func `nobody is asked about a recipient with a sender's sign-in`() throws {
        let table = Self.table([
            try Self.route("own", from: ["*@shop.example"]), try Self.route("all", domains: ["*"]),
        ])
        #expect(table.verifier(of: Self.ann, from: Self.shop) == nil)
        #expect(table.verifier(of: Self.ann, from: .stranger)?.via.host == "all")
    }

    @Test func `a route that refuses all mail spares the postmaster`() throws {
        var route = try Self.route("", domains: ["*"])
        (route.scheme, route.reply) = (.refuse, try StatedReply(parsing: "4.3.2 Later"))
        let table = Self.table([route])
        #expect(table.refusal(of: Self.ann, from: Self.shop)?.summary == "450 4.3.2 Later")
        #expect(table.refusal(of: Recipient(address: "postmaster"), from: .stranger) == nil)
    }
}
