import MailPolicy
import Primitives
import SMTP
import Settings
import Testing

/// - Parameter file: the content of every file that the tables name.
private func settings(_ tables: String, file: String = "") throws(SettingsFaults) -> Settings {
    let text = """
        [node]
        name = "a"
        hostname = "relay.test"
        [[listener]]
        address = "127.0.0.1:25"
        [delivery]
        postmaster = "ops@corp.test"
        [relay]
        domains = ["ours.test"]
        \(tables)
        """
    return try SettingsParser.parse(text, path: "f", files: FileAccess { _ in Array(file.utf8) })
}

private func alias(_ match: String, _ to: String..., more: String = "") -> String {
    "[[alias]]\nmatch = '\(match)'\nto = \(to)\n\(more)\n"
}

private func rewritten(
    _ settings: Settings, from sender: String = "s@far.test", _ recipients: [Recipient]
) throws -> Envelope {
    var envelope = Envelope(sender: sender, recipients: recipients)
    try AdmissionPolicy(settings).recipients?.apply(to: &envelope, hasCopies: true)
    return envelope
}

private func queued(_ settings: Settings, from sender: String = "s@far.test", _ addresses: String)
    throws -> String
{
    let recipients = addresses.split(separator: " ").map { Recipient(address: String($0)) }
    return try rewritten(settings, from: sender, recipients).recipients.map(\.address)
        .joined(separator: " ")
}

@Suite("Aliases and copies")
struct RecipientRewritingTests {
    @Test(arguments: [
        ("info@ours.test", "ann@ours.test bob@far.test"),
        ("INFO+x@ours.test Bob@far.test", "ann@ours.test bob@far.test"),
        ("info+own@ours.test", "own@ours.test"),
        ("tag+a+b@ours.test", "ann+a+b@ours.test"),
        ("keep@ours.test", "keep@ours.test ann@ours.test bob@far.test"),
        ("info@old.test Jo+x@old.test", "ann@ours.test bob@far.test Jo+x@ours.test"),
        ("dev-jo@ours.test", "jo@dev.test"),
        ("root", "ann@ours.test bob@far.test"), ("root@relay.test", "ann@ours.test bob@far.test"),
        ("root@ours.test", "root@ours.test"), ("www", "cron"), ("postmaster", "postmaster"),
        ("nobody a@far.test", "a@far.test"), ("x@file.test", "x@far.test"),
        ("first@file.test", "ann@ours.test"),
        ("Jo@far.test jo@far.test jo@far.test", "Jo@far.test jo@far.test"),
    ])
    func `a recipient becomes its targets`(given: String, expected: String) throws {
        let tables =
            alias("info@ours.test", "ann@ours.test", "bob@far.test")
            + alias("info+own@ours.test", "own@ours.test")
            + alias("tag@ours.test", "ann@ours.test", more: "keep_tag = true")
            + alias("keep@ours.test", "keep@ours.test", "info@ours.test")
            + alias("*@old.test", "*@ours.test")
            + alias("/^dev-(.+)@ours\\.test$/", "${1}@dev.test") + "[[alias]]\nfile = 'a'"
        let file = """
            root: info@ours.test
            www: cron
            nobody: /dev/null
            *@file.test: *@far.test
            first@file.test: Ann <ann@ours.test>
            """
        #expect(try queued(settings(tables, file: file), given) == expected)
    }

    @Test(arguments: [
        (#""J o"@big.test"#, #""all+J o"@ours.test"#),
        (#""info+a b"@ours.test"#, #""ann+a b"@ours.test"#),
        (#""Q q"@ours.test"#, "q@ours.test"),
    ])
    func `a target gets the quotes that it needs`(given: String, expected: String) throws {
        let tables =
            alias("/^(.*)@big\\.test$/", "all+$1@ours.test")
            + alias("info@ours.test", "ann@ours.test", more: "keep_tag = true")
            + alias(#""q q"@ours.test"#, "q@ours.test")
        let envelope = try rewritten(settings(tables), [Recipient(address: given)])
        #expect(envelope.recipients.map(\.address) == [expected])
    }

    @Test func `without a delimiter, addresses have no tags`() throws {
        let tables = "recipient_delimiter = ''\n" + alias("info@ours.test", "ann@ours.test")
        #expect(try queued(settings(tables), "info+x@ours.test") == "info+x@ours.test")
    }

    @Test func `the postmaster's own address does not escape a catch-all`() throws {
        let tables = alias("*@relay.test", "*@*") + alias("*@*", "a@sink.test", "b@sink.test")
        #expect(try queued(settings(tables), "postmaster root") == "a@sink.test b@sink.test")
    }

    @Test func `targets name the original, and only one reports success`() throws {
        let settings = try settings(alias("*@old.test", "a@ours.test", "ö@ours.test"))
        let given = Recipient(address: "jö+1@old.test", notify: [.explicit, .success])
        let envelope = try rewritten(settings, [given])
        #expect(
            envelope.recipients.map(\.notify) == [[.explicit, .success], [.explicit, .never]])
        #expect(envelope.recipients[0].orcpt == "utf-8;j\\x{F6}\\x{2B}1@old.test")
        #expect(envelope.recipients.allSatisfy { $0.original == given.address } && envelope.utf8)
        let forwarded = Recipient(address: "b@old.test", orcpt: "rfc822;first+2B1@far.test")
        #expect(try rewritten(settings, [forwarded]).recipients[0].original == "first+1@far.test")
        #expect(Recipient(address: "a@b.test", orcpt: "RFC822;a@B.test").original == nil)
    }

    @Test func `strangers' mail leaves only by the alias that allows it`() throws {
        let tables =
            alias("a@ours.test", "b@ours.test", more: "allow_outside = true")
            + alias("b@ours.test", "x@far.test") + alias("c@ours.test", "d@ours.test", "root")
            + alias("d@ours.test", "x@far.test", more: "allow_outside = true")
        let rewriting = try #require(AdmissionPolicy(try settings(tables)).recipients)
        #expect(throws: AdmissionRefusal.self) {
            try rewriting.targets(of: "a@ours.test", isStranger: true)
        }
        #expect(try rewriting.targets(of: "a@ours.test") == ["x@far.test"])
        #expect(
            try rewriting.targets(of: "c@ours.test", isStranger: true) == ["x@far.test", "root"])
    }

    @Test(arguments: [
        ("boss@ours.test", "a@far.test", "a@far.test all@x.test private@x.test"),
        ("jo%far.test@ours.test", "a@far.test", "a@far.test all@x.test jo=far.test@x.test"),
        ("jo@ours.test", "a@far.test", "a@far.test all@x.test jo@x.test"),
        ("", "a@ours.test b@ours.test", "a@ours.test b@ours.test all@x.test in@x.test"),
        ("s@far.test", "hr@ours.test", "hr@ours.test all@x.test"),
    ])
    func `the first copy for the sender and for each recipient applies`(
        sender: String, given: String, expected: String
    ) throws {
        let tables = """
            [[copy]]
            from = ["boss@ours.test"]
            bcc = ["private@x.test"]
            [[copy]]
            from = ["*@ours.test"]
            bcc = ["*@x.test"]
            [[copy]]
            to = ["*@ours.test", "!hr@ours.test"]
            bcc = ["in@x.test"]
            [[copy]]
            bcc = ["all@x.test"]
            """
        #expect(try queued(settings(tables), from: sender, given) == expected)
    }

    @Test(arguments: [
        (
            alias("a@ours.test", "b@ours.test") + alias("b@ours.test", "a@ours.test"), "",
            "f:10: aliases loop at a@ours.test, by f:10, f:14"
        ),
        (alias("*@a.test", "*@b.test") + alias("*@b.test", "*@a.test"), "", "f:10: aliases loop"),
        (alias("a@ours.test", "$1@$2"), "", "f:12: $1@$2 names a group"),
        (alias("/^(.*)-a$/", "$1", more: "allow_outside = true"), "", "f:12: $1 makes an open"),
        (alias("/^a-(.*)@/", "a@$1", more: "allow_outside = true"), "", "f:12: a@$1 makes an open"),
        ("[[alias]]\nmatch = 'a@ours.test'", "", "f:10: an alias needs either"),
        ("[[alias]]\nfile = 'a'", "\nx: |/bin/cat", "a:2: |/bin/cat is refused"),
        ("[[alias]]\nfile = 'a'", "x: y\ny: z\nz: x", "a:1: aliases loop at x@relay.test"),
        ("[[copy]]\nbcc = ['archive@*']", "", "f:11: archive@* lets a client choose"),
    ])
    func `a fault has its file and line`(tables: String, file: String, start: String) {
        let faults = #expect(throws: SettingsFaults.self) { try settings(tables, file: file) }
        #expect(faults?.faults.count == 1 && faults?.description.hasPrefix(start) == true)
    }

    @Test(arguments: [
        (1000, 1, ""), (1001, 1, "1000 addresses"), (1, 100, ""), (1, 101, "100 ali"),
    ])
    func `the limits of an alias`(width: Int, depth: Int, words: String) {
        let last = (0..<width).map { "m\($0)@far.test" }.joined(separator: ",")
        let file = (1...depth).map { "n\($0): \($0 == depth ? last : "n\($0 + 1)")\n" }.joined()
        do {
            _ = try settings("[[alias]]\nfile = 'a'", file: file)
            #expect(words.isEmpty)
        } catch {
            #expect(!words.isEmpty && error.description.contains(words))
            #expect(error.description.hasPrefix("a:1: "))
        }
    }

    @Test(arguments: [
        (alias("a@far.test", "a@far.test"), "expands only to itself"),
        (alias("*@*", "a@ours.test") + alias("b@far.test", "c@far.test"), "never matches"),
        (alias("a@ours.test", "b@far.test"), "b@far.test is outside"),
        (alias("a@far.test", "$1@ours.test"), "is used as it is written"),
        ("[[copy]]\nbcc = ['$1@ours.test']", "is used as it is written"),
        ("[[rewrite]]\nfrom = 'a@far.test'\nto = '$1@ours.test'", "is used as it is written"),
        ("[[access]]\nto = ['<>']\ndo = 'refuse'", "no recipient is <>"),
        (
            "[[rewrite]]\nfrom = '*@*'\nto = 'a@ours.test'\n"
                + "[[rewrite]]\nfrom = 'b@far.test'\nto = 'b@ours.test'", "never matches a sender"
        ),
        (alias("a@ours.test", "b@far.test", more: "allow_outside = true"), "SPF will fail"),
    ])
    func `a doubtful alias has a warning`(tables: String, words: String) throws {
        #expect(try settings(tables).warnings.count { $0.what.contains(words) } == 1)
    }

    @Test(arguments: [
        ("root@localhost", "alerts@ours.test"), ("root", "admin@ours.test"),
        ("cron@localhost", "jobs@ours.test"), ("jo@localhost", "all@ours.test"), ("", ""),
        ("a@db1.corp.test", "db1+a@ours.test"),
    ])
    func `a rewrite of the address as written comes before one of its qualified form`(
        written: String, sent: String
    ) throws {
        let tables = [
            ("root@relay.test", "admin"), ("root@localhost", "alerts"), ("cron@relay.test", "jobs"),
            ("/^(.*)@(.*)\\.corp\\.test$/", "$2+$1"), ("*@*", "all"),
        ].map { "[[rewrite]]\nfrom = '\($0)'\nto = '\($1)@ours.test'\n" }.joined()
        let policy = AdmissionPolicy(try settings(tables))
        #expect(policy.rewriting(for: Principal(sendmail: nil)).sender(written) == sent)
    }

    @Test(arguments: [
        ("10.0.0.7", "ann", "wide"), ("10.0.0.7", "bob", "narrow"), ("10.1.0.7", "ann", "wide"),
        ("10.1.0.7", "bob", "all"), ("192.0.2.1", "ann", "all"), ("", "ann", "all"),
    ])
    func `a rewrite holds only for its clients`(client: String, name: String, sent: String) throws {
        let tables = [
            ("ann@*", "wide", "clients = ['10.0.0.0/8']"),
            ("*@*", "narrow", "clients = ['10.0.0.0/24']"),
            ("*@*", "all", ""),
        ].map { "[[rewrite]]\nfrom = '\($0)'\nto = '\($1)@ours.test'\n\($2)\n" }
        let principal = Principal(http: IPAddress(client), localUser: nil, hasToken: true)
        let rewriting = AdmissionPolicy(try settings(tables.joined())).rewriting(for: principal)
        #expect(rewriting.sender("\(name)@a.test") == "\(sent)@ours.test")
    }
}
