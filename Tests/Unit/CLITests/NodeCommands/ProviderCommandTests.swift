import Testing

@Suite("posthouse provider test, provider show")
struct ProviderCommandTests {
    private let folder = Folder()

    private func config(_ more: String = "") -> String {
        self.folder.write(
            "posthouse.toml",
            "[node]\nname = 'a'\nhostname = 'relay.example.com'\n[[listener]]\n"
                + "address = '127.0.0.1:2525'\n" + more)
    }

    @Test(arguments: [
        "421 4.7.28 An unusual rate of mail from your DKIM domain",
        "421-4.7.28 An unusual rate of mail from your DKIM\r\n421 4.7.28 domain",
        "smtp;421-4.7.28 An unusual rate of mail from your DKIM 421 4.7.28 domain",
        #"{"size":512,"reply":"421 4.7.28 An unusual rate of mail from your DKIM\ndomain"}"#,
        "smtp[550]: size=512 (host a[192.0.2.1]:465 said: 421 4.7.28 An unusual rate of mail from "
            + "your DKIM domain (in reply to end of DATA command))",
    ])
    func `a reply is found as people copy it`(text: String) {
        #expect(
            run("provider", "test", text, "--config", self.config(), "-o", "json").out
                == #"{"schema":"posthouse.site_test/1","class":"rate_limited","#
                + #""scope":"sender_domain","action":"pause","rule":"google-domain-rate","#
                + #""alerts":false,"recipient":"deferred"}"# + "\n")
    }

    @Test func `a provider's own rule applies by name, other name or domain`() {
        let path = self.config(
            "[[provider]]\nname = 'yahoo'\non = [{reply = 'nope', do = 'slower'}]")
        for provider in ["Yahoo", "aol", "ymail.com"] {
            let outcome = run(
                "provider", "test", "550 Nope", "--provider", provider, "--config", path)
            #expect(
                outcome.out.contains("provider yahoo: nope") && outcome.out.contains("deferred"))
        }
        #expect(
            run("provider", "test", "-", "--config", path, input: "550 Nope").out.contains("failed")
        )
        #expect(
            run("provider", "test", "550 Nope", "--provider", "yaho", "--config", path).status == 66
        )
        #expect(run("provider", "test", "Nope", "--config", path).status == 65)
        #expect(run("provider", "test", "250 Ok", "--config", path).status == 65)
    }

    @Test func `a quota fails the recipient, unless a smart host names it`() {
        let path = self.config()
        for (host, result) in [("mx", "failed"), ("smart-host", "deferred")] {
            let outcome = run(
                "provider", "test", "552 Over quota", "--host", host, "--config", path)
            #expect(outcome.out.contains("recipient  \(result)"))
        }
        #expect(run("provider", "test", "552 No", "--host", "other", "--config", path).status == 64)
    }

    @Test func `show says which facts the settings replace`() {
        let path = self.config(
            "[[provider]]\nname = 'google'\nrate = '5/s'\ndomains = ['a.example']")
        for name in ["gmail", "jo@A.example"] {
            let rows = run("provider", "show", name, "--config", path).out.split(separator: "\n")
                .map { $0.split(separator: " ").joined(separator: " ") }
            #expect(rows.contains("rate [[provider]] at most 5/s"), "\(rows)")
            #expect(rows.contains("connections built in 5, up to 100"), "\(rows)")
        }
        let all = run("provider", "show", "--config", path, "-o", "json").out
        #expect(all.contains(#""overridden":["domains","rate"]"#) && all.contains("yahoodns"))
    }
}
