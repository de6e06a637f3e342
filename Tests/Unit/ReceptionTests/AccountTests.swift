import MailPolicy
import NIOCore
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Reception

@Suite("Accounts") struct AccountTests {
    private static let refused = "550 5.7.1"

    private static func account(
        _ name: String, users: [String] = [], networks: [String] = [], from: [String] = []
    ) -> Settings.Account {
        var account = Settings.Account()
        (account.name, account.options.users, account.options.from) = (name, users, from)
        account.options.networks = networks.compactMap { AddressRange($0) }
        return account
    }

    private static let shop = Self.account(
        "shop", networks: ["192.0.2.0/24"],
        from: ["shop.example", "*.news.example", "xn--bcher-kva.example"])

    private func bench(
        _ account: Settings.Account = Self.shop, client: String = "192.0.2.7"
    ) throws -> SessionBench {
        let settings = SessionBench.settings {
            $0.relay.allowed = ["192.0.2.0/25", "10.0.0.0/8"].compactMap { AllowedNetwork($0) }
            $0.accounts = [account]
        }
        return try SessionBench(settings, client: client).hello()
    }

    /// The reply to the content.
    private func send(_ content: String, from: String = "a@shop.example", on bench: SessionBench)
        throws -> String
    {
        try bench.send("MAIL FROM:<\(from)>\r\nRCPT TO:<b@ours.example>\r\nDATA\r\n")
        return try bench.send(content + "\r\n.\r\n")
    }

    @Test func `the first account that names the user counts, and then the address`() {
        let policy = AdmissionPolicy(
            SessionBench.settings {
                $0.accounts = [
                    Self.account("one", users: ["Ann"]),
                    Self.account("two", networks: ["10.0.0.0/8"]),
                    Self.account("three", users: ["ann", "bob"], networks: ["0.0.0.0/0"]),
                ]
            })
        let cases: [(user: String?, client: String, account: String?)] = [
            ("aNN", "10.0.0.1", "one"), ("bob", "10.0.0.1", "three"), ("cy", "10.0.0.1", "two"),
            (nil, "192.0.2.1", "three"), ("cy", "::1", nil), (nil, "unknown", nil),
        ]
        for one in cases {
            let caller =
                IPAddress(one.client).map { Caller($0) }
                ?? Caller(anonymousBy: Principal.localAddress, isLocal: false)
            let principal = Principal(smtp: caller, user: one.user, isTrusted: true)
            #expect(policy.identified(principal).account?.name == one.account)
        }
    }

    @Test(arguments: [
        ("a@SHOP.example", true), ("", true), ("a@x.y.news.example", true),
        ("a@BÜCHER.example", true), ("a@shop.example.", true), ("a@news.example", false),
        ("a@x.shop.example", false), ("a@badshop.example", false), ("a@[192.0.2.7]", false),
        ("\"a@shop.example\"@bank.example", false), ("root", false),
    ])
    func `the sender's domain is judged at MAIL`(sender: String, isAllowed: Bool) throws {
        let said = try self.bench().send("MAIL FROM:<\(sender)> SMTPUTF8\r\n")
        #expect(said.hasPrefix(isAllowed ? "250" : Self.refused), "\(said)")
    }

    @Test(arguments: [
        ("From: \"ceo@bank.example\" <a@Shop.example>", true), ("Subject: none", true),
        ("From: a@bücher.example,\r\n b@shop.example.", true),
        ("From: a@shop.example\r\nFromage: b@bank.example\r\n\r\nFrom: c@bank.example", true),
        ("A text without a header\r\nFrom: a@bank.example", true), ("From: a@bank.example", false),
        ("X: y\r\nfROM \t:\r\n Ann\r\n\t<a@bank.example>", false),
        ("From: a@shop.example, b@bank.example", false),
        ("From: a@shop.example\r\nFrom: b@bank.example", false),
        // The repair makes that line the text's first, unless the client has signed the header.
        ("X: y\r\nno field\r\nFrom: b@bank.example", true), ("From: a@[192.0.2.7]", false),
        ("DKIM-Signature: v=1\r\nno field\r\nFrom: b@bank.example", false),
        ("X: y\r\nno field\r\nFrom: b@bank.example\r\nDKIM-Signature: v=1", false),
        ("\u{FEFF}From: a@bank.example", false),
    ])
    func `the header's From is judged after the content`(header: String, isAllowed: Bool) throws {
        let bench = try self.bench()
        let said = try self.send(header + "\r\n\r\nx", on: bench)
        #expect(said.hasPrefix(isAllowed ? "250" : Self.refused + " Header From"), "\(said)")
        #expect(bench.intake.messages.count == (isAllowed ? 1 : 0))
        #expect(try self.send("From: a@shop.example", on: bench).hasPrefix("250"))
    }

    @Test(arguments: [
        ("", "Subject: x", false), ("", "A text without a header", false),
        ("", "From: <>", false), ("", "From: a@shop.example", true),
        ("\"boss@bank.example\"@shop.example", "Subject: x", false),
    ])
    func `a From that the relay would supply is judged too`(
        sender: String, header: String, isAllowed: Bool
    ) throws {
        let said = try self.send(header + "\r\n\r\nx", from: sender, on: try self.bench())
        #expect(said.hasPrefix(isAllowed ? "250" : Self.refused + " Header From"), "\(said)")
    }

    @Test func `the relay supplies its own address if the account may use that domain`() throws {
        let bench = try self.bench(
            Self.account("own", networks: ["192.0.2.0/24"], from: ["mx.example"]))
        #expect(try self.send("Subject: x", from: "", on: bench).hasPrefix("250"))
        #expect(
            bench.intake.messages.first?.head.contains("From: MAILER-DAEMON@mx.example") == true)
    }

    @Test(
        arguments: [(nil, false, 1000), (nil, true, nil), (7, false, 7), (7, true, 7)]
            as [(Int?, Bool, UInt64?)])
    func `only the default for a user yields to an account's rate`(
        stated: Int?, hasRate: Bool, limit: UInt64?
    ) throws {
        var account = Self.account("app", users: ["app"])
        if hasRate { account.options.rate = AccountRate(count: 50_000, per: .seconds(3600)) }
        let bench = try SessionBench(
            SessionBench.settings {
                $0.accounts = [account]
                $0.relay.maxMessagesPerUserPerHour = stated
            }
        ).hello()
        bench.handler.session.certify("app")
        #expect(try self.send("Subject: x", on: bench).hasPrefix("250"))
        #expect(bench.intake.messages.first?.envelope.facts[number: .userLimit] == limit)
        #expect(bench.intake.state.withLock { $0.limits.map(\.yieldsToRate) } == [limit == nil])
    }

    @Test(arguments: [0, 1]) func `From is bounded, in pieces of any size`(beyond: Int) throws {
        let policy = AdmissionPolicy(SessionBench.settings { $0.accounts = [Self.shop] })
        let caller = Caller(try #require(IPAddress("192.0.2.1")))
        let account = try #require(
            policy.identified(Principal(smtp: caller, user: nil, isTrusted: true)).account)
        var check = try #require(AuthorCheck(account))
        let value = "a@shop.example\r\n"
        let blanks = String(repeating: " ", count: AuthorCheck.bytesMax - value.utf8.count + beyond)
        for byte in "From:\(blanks)\(value)\r\n".utf8 { check.scan(ByteBuffer(bytes: [byte])) }
        #expect((check.refusal != nil) == (beyond > 0))
    }

    @Test(arguments: ["192.0.2.200", "10.0.0.1"])
    func `strangers and other clients have no account`(client: String) throws {
        let bench = try self.bench(client: client)
        let said = try self.send("From: a@bank.example", from: "a@bank.example", on: bench)
        #expect(
            said.hasPrefix("250")
                && bench.intake.messages.first?.envelope.facts.has(.account) == false)
    }

    @Test(arguments: [false, true])
    func `the envelope has only the facts that differ from the usual`(isSpecial: Bool) throws {
        var account = Self.shop
        if isSpecial {
            (account.options.pool, account.options.priority) = ("bulk", .low)
            account.options.rate = AccountRate(count: 5, per: .seconds(1))
        }
        let bench = try self.bench(account)
        _ = try self.send("Subject: x", on: bench)
        let facts = try #require(bench.intake.messages.first).envelope.facts
        #expect(facts[text: .account] == "shop" && facts[text: .pool] == (isSpecial ? "bulk" : nil))
        #expect(facts[number: .priority] == (isSpecial ? UInt64(Priority.low.rawValue) : nil))
        #expect(facts[number: .hasRate] == (isSpecial ? 1 : nil))
    }
}

extension AdmissionPolicy {
    func identified(_ given: Principal) -> Principal {
        var principal = given
        self.identify(&principal, among: nil)
        return principal
    }
}
