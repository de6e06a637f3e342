import SMTP
import Settings
import Testing
import Throttle

@Suite("Sites")
struct ProviderDirectoryTests {
    private let usual = ProviderDirectory(Settings())

    @Test func `the settings know the built-in names, classes and scopes`() {
        #expect(BuiltInProvider.all.map(\.name) == Settings.Provider.builtInNames)
        #expect(
            Settings.Provider.aliases.values.allSatisfy(Settings.Provider.builtInNames.contains))
        #expect(ReplyClass.allCases.map(\.label) == Settings.ReplyRule.classes)
        #expect(ReplyScope.allCases.map(\.label) == Settings.ReplyRule.scopes)
    }

    @Test(arguments: [
        ("ASPMX.L.Google.com.", "google"), ("a-com.mail.protection.outlook.com", "microsoft365"),
        ("live-com.olc.protection.outlook.com", "outlook"), ("mx.notgoogle.com", "notgoogle.com"),
        ("mx1.example.org", "example.org"), ("smtp-2.example.org", "example.org"),
        ("anna.example.org", "anna.example.org"), ("mail.org", "mail.org"),
        ("mail.co.uk", "mail.co.uk"),
    ])
    func `the MX host names the provider`(host: String, provider: String) {
        #expect(self.usual.name("x.example", (10, host)) == provider)
    }

    @Test func `with hosts of two providers the preferred one counts, in any order`() {
        let (google, yahoo) = ("aspmx.l.google.com", "mta5.am0.yahoodns.net")
        #expect(self.usual.name("x.example", (20, google), (10, yahoo)) == "yahoo")
        #expect(self.usual.name("x.example", (10, google), (10, yahoo)) == "google")
        #expect(self.usual.name("x.example", (10, yahoo), (10, google)) == "google")
        #expect(self.usual.name("X.example") == "x.example")
    }

    @Test func `the operator's domains and hosts come first`() throws {
        let directory = ProviderDirectory(
            try settings(
                """
                [[provider]]
                name = "partner"
                domains = ["*.corp.example"]
                [[provider]]
                name = "alt"
                mx = ["*.l.google.com"]
                """))
        #expect(directory.name("a.corp.example", (1, "aspmx.l.google.com")) == "partner")
        #expect(directory.name("corp.example", (1, "aspmx.l.google.com")) == "alt")
        #expect(directory.name("corp.example", (1, "smtp.google.com")) == "google")
        #expect(directory.provider(ofDomain: "gmail.com")?.name == "google")
        #expect(directory.provider(ofRouteHost: "smtp.google.com", domain: "gmail.com") == nil)
        #expect(
            directory.provider(ofRouteHost: "a.l.google.com", domain: "gmail.com")?.name == "alt")
    }

    @Test func `a table changes only the facts that it states`() throws {
        let directory = ProviderDirectory(
            try settings("[[provider]]\nname = \"Gmail\"\nconnections = 30"))
        var expected = self.usual.provider(named: "google")
        #expect(expected.connections == Provider.Limit(start: 5, most: 100))
        #expect(expected.rate?.isCeiling == false)
        (expected.connections, expected.isShared) = (Provider.Limit(start: 30, most: 30), true)
        #expect(directory.provider(named: "google") == expected)
        #expect(directory.name("gmail.com", (1, "smtp.google.com")) == "google")
    }

    @Test(arguments: [3, 20])
    func `a stated connections_per_destination limits built-in providers too`(most: Int) throws {
        let directory = ProviderDirectory(
            try settings("[delivery]\nconnections_per_destination = \(most)"))
        #expect(
            directory.provider(named: "google").connections
                == .init(start: min(5, most), most: most))
        var expected = Provider(
            name: "x.example", isNamed: false, connections: .init(start: most, most: most))
        expected.isShared = true
        #expect(directory.provider(named: "x.example") == expected)
    }

    @Test func `a provider's rules come before those for all providers, and those before ours`()
        throws
    {
        let directory = ProviderDirectory(
            try settings(
                """
                [[provider]]
                name = "*"
                on = [
                  { reply = "messages FROM * deferred", do = "defer 15m" },
                  { reply = "spamhaus", do = "nothing" }, { reply = "unknown", do = "alert" },
                  { reply = "budget", do = "pause 1h", scope = "sender_domain", class = "loop" },
                ]
                [[provider]]
                name = "yahoo"
                on = [{ reply = "[TSS04]", do = "slower" }, { reply = "nobody", do = "pause 1m" }]
                """))
        let deferred = "421 4.7.0 [TSS04] Messages  from 192.0.2.1 temporarily deferred"
        #expect(
            directory.judge(deferred, provider: "yahoo").summary == "rate_limited source slower !")
        #expect(directory.judge(deferred, provider: "yahoo").rule == "site yahoo: [TSS04]")
        #expect(directory.judge(deferred).action == .defer(.seconds(900)))
        #expect(
            directory.judge("554 IP listed at Spamhaus").summary
                == "reputation_block source nothing")
        #expect(directory.judge("550 User unknown").summary == "bad_mailbox recipient nothing !")
        #expect(directory.judge("550 No budget").summary == "loop sender_domain pause 1h")
        #expect(directory.judge("550 5.1.1 <budget@example.org>").action == .nothing)
        #expect(directory.judge("250 budget") == .unmatched)
        #expect(
            directory.judge("550 5.1.1 Nobody", provider: "yahoo").summary
                == "reputation_block source pause 1m")
    }
}
