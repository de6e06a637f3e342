import Primitives
import Settings
import SettingsFiles
import Testing

@Suite("Bundles of settings")
struct BundleTests {
    private static let hookFile = ["/hook": "whsec_" + String(repeating: "QUJD", count: 8)]
    private static let everyKind = """
        # password = 'in-a-comment'
        \(tlsListener)\(signedInRoute("a.example", password: "first-\\\"pw"))
        \(route("b.example", "user = 'jo'\npassword_file = '/secret'"))
        [relay]
        allow = ['10.0.0.0/8']
        max_message = '1500KiB'
        [delivery]
        retry = ['1500ms', '90s']
        [[webhook]]
        url = 'https://app.example/token-in-path'
        secret_file = '/hook'
        [[provider]]
        name = 'Yahoo'
        rate = '600/m'
        on = [{ reply = '[TSS04] "x"', do = 'pause 2h' }, { reply = 'later', do = 'defer' }]
        [[pool]]
        name = 'default'
        addresses = ['198.51.100.1']
        warm_up = 2026-12-20
        [[tls_override]]
        domains = ['old.example']
        tls = 'may'
        until = 2099-01-31
        [[account]]
        name = 'shop'
        users = ['jo']

        """

    private func changes(_ old: SettingsBundle?, _ new: SettingsBundle) -> [String] {
        SettingsDifference(from: old, to: new).changes.map {
            "\($0.key): \($0.old ?? "-") > \($0.new ?? "-") \($0.note)"
        }
    }

    @Test func `stored settings mean what their file means`() throws {
        let bundle = try stored(Self.everyKind, Self.hookFile)
        let kept = try combined("", over: bundle).settings
        let own = try combined(Self.everyKind, Self.hookFile, over: nil).settings
        #expect(kept.relay == own.relay && kept.delivery == own.delivery)
        #expect(kept.providers == own.providers && kept.pools == own.pools)
        #expect(kept.tlsOverrides == own.tlsOverrides && kept.accounts == own.accounts)
        #expect(kept.routes.map(\.password) == ["first-\\\"pw", "0123456789abcdef"])
        #expect(kept.webhooks[0].name == own.webhooks[0].name)
        #expect(kept.webhooks[0].secrets == own.webhooks[0].secrets)
        #expect(try SettingsBundle(encoded: bundle.encoded) == bundle)
    }

    @Test func `no secret is in the text, the difference or the effective values`() throws {
        let bundle = try stored(Self.everyKind, Self.hookFile)
        let shown = [
            bundle.text, "\(self.changes(nil, bundle))", "\(try combined("", over: bundle).values)",
            "\(try combined(Self.everyKind, Self.hookFile, over: nil).values)",
        ]
        for secret in ["in-a-comment", "first-", "0123456789abcdef", "token-in-path", "QUJD"] {
            #expect(!shown.contains { $0.contains(secret) }, "\(secret)")
        }
    }

    @Test func `a fault does not quote a secret`() {
        let text = "[[webhook]]\nurl = 'ftp://jo:token@app.example/'\nsecret_file = '/secret'"
        let said = refusal { try combined(text, over: SettingsBundle()) }
        #expect(said.contains("webhook.url: the value is not an http") && !said.contains("token"))
    }

    @Test func `the shown text can be edited and applied twice, and keeps its secrets`() throws {
        let first = try stored(
            tlsListener + signedInRoute("a.example", password: "one")
                + signedInRoute("b.example", password: "two"))
        #expect(self.changes(first, try stored(first.text, over: first)).isEmpty)
        let edited =
            signedInRoute("new.example", password: "three")
            + first.text.replacing("smtps://b.example", with: "smtps://c.example")
        let second = try stored(edited, ["/c.key": "a stale copy"], over: first)
        let third = try stored(edited, over: second)
        #expect(self.changes(second, third).isEmpty)
        let routes = try combined("", over: third).settings.routes
        #expect(routes.map(\.password) == ["three", "one", "two"])
        #expect(refusal { try stored(first.text) }.contains("the cluster keeps no /c.key"))
    }

    @Test func `an export is an ordinary file with the same meaning`() throws {
        let (text, files) = try stored(Self.everyKind, Self.hookFile).unpacked()
        #expect(files.map(\.name) == ["1-c.pem", "2-c.key", "3-secret", "4-hook"])
        let folder = files.map { ("/ops/\($0.name)", String(decoding: $0.bytes, as: UTF8.self)) }
        let again = try stored(text, Dictionary(uniqueKeysWithValues: folder))
        let difference = SettingsDifference(
            from: try stored(Self.everyKind, Self.hookFile), to: again)
        #expect(difference.changes == [] && difference.opensRelaying == [])
        let settings = try combined("", over: again).settings
        #expect(settings.routes.map(\.password) == ["first-\\\"pw", "0123456789abcdef"])
        #expect(settings.webhooks[0].url.path == "/token-in-path")
    }

    @Test func `a node's file brings its folder, and leaves the machine's keys`() throws {
        let files = machine([
            "/etc/own.toml": nodeFile("[admin]\nlisten = '10.0.0.1:8680'\ntoken_file = '/none'\n"),
            "/etc/all.toml": "admin.listen = '0.0.0.0:8680'",
            "/etc/posthouse.d/1.toml": "relay.allow = ['10.0.0.0/8']",
        ])
        let draft = try SettingsBundle.read("/etc/own.toml", files: files)
        #expect(draft.left == ["node.name", "node.hostname", "admin.listen", "admin.token_file"])
        let allow = #"allow = ["127.0.0.0/8", "::1/128", "10.0.0.0/8"]"#
        #expect(draft.bundle.text == "[relay]\n\(allow)\n")
        let other = try SettingsBundle.read("/etc/all.toml", files: files)
        #expect(other.bundle.text == "[admin]\nlisten = \"0.0.0.0:8680\"\n")
    }

    @Test func `a request can set no machine's key, and make no node read a file`() {
        let own = SettingsBundle(text: "node.data = '/tmp'")
        #expect(refusal { try own.completed(from: nil) }.contains("belongs to one machine"))
        let named = SettingsBundle(text: "relay.users = '/dev/null'")
        #expect(refusal { try named.completed(from: nil) }.contains("/dev/null does not exist"))
    }

    @Test func `a node's fault names the operator's line, or that of the version`() throws {
        let bundle = try stored("\n\n# open\n[relay]\nallow = ['0.0.0.0/0']\n" + anyListener)
        let candidate = refusal { try combined("", over: bundle, version: nil) }
        #expect(candidate.hasPrefix("/ops/all.toml:5: 0.0.0.0/0 makes an open relay"))
        #expect(refusal { try combined("", over: bundle) }.hasPrefix("cluster version 7:5: "))
        let newer = SettingsBundle(text: anyListener + "[relay]\nlater = 1\n")
        #expect(refusal { try combined("", over: newer) }.contains("unknown key relay.later"))
    }

    @Test func `the size has a limit`() throws {
        // The text is not compressed, so each byte of it counts.
        let make = { (count: Int) in
            try stored(
                "[[account]]\nname = 'a'\nusers = ['\(String(repeating: "u", count: count))']")
        }
        let room = SettingsBundle.bytesMax - (try make(1 << 21).encoded.count - (1 << 21))
        #expect(try make(room).encoded.count == SettingsBundle.bytesMax)
        #expect(refusal { try make(room + 1) }.contains("larger than the 3 MiB"))
    }

    @Test func `long files are compressed, and have a limit of their own`() throws {
        let make = { (count: Int) in
            try stored("relay.users = '/big'", ["/big": String(repeating: "#", count: count)])
        }
        let largest = try make(SettingsBundle.fileBytesMax)
        #expect(try SettingsBundle(encoded: largest.encoded) == largest)
        let refused = refusal { try make(SettingsBundle.fileBytesMax + 1) }
        #expect(refused.hasPrefix("/ops/all.toml:1: with /big,"))
    }

    @Test func `bytes that are cut short are refused`() throws {
        let bytes = try stored(tlsListener).encoded
        for count in 0..<bytes.count {
            #expect(throws: CodecError.self) { try SettingsBundle(encoded: Array(bytes[..<count])) }
        }
    }

    @Test func `the difference is by value`() throws {
        let (a, b) = (signedInRoute("a.example", password: "one"), route("b.example"))
        let old = try stored("relay.idle_timeout = '120s'\n" + tlsListener + a + b)
        let same = try stored(a + b + tlsListener + "[relay] # spelled anew\nidle_timeout = '2m'")
        #expect(self.changes(old, same).isEmpty)
        let new = try stored(
            "node.log = 'debug'\n" + tlsListener + b + signedInRoute("a.example", password: "two"),
            ["/c.pem": certificate + certificate])
        #expect(
            self.changes(old, new) == [
                #"node.log: - > "debug" "#,
                #"listener["0.0.0.0:25"].certificate: "/c.pem" > "/c.pem" the file changed"#,
                #"route["a.example"].password: (secret) > (secret) the secret changed"#,
                #"route["b.example"]: - > - now comes before route["a.example"]"#,
                #"relay.idle_timeout: "2m" > - "#,
            ])
        let restarts = SettingsDifference(from: old, to: new).changes.filter(\.needsRestart)
        #expect(restarts.map(\.key) == ["node.log"])
    }

    private static let balanced = "proxy_protocol = true\nproxy_trusted = ['10.0.0.9']\n"

    @Test(arguments: [
        ("relay.allow = ['10.0.0.0/8']", "relay.allow = ['10.1.0.0/16']", ""),
        ("relay.allow = ['10.1.0.0/16']", "relay.allow = ['10.0.0.0/8']", "10.0.0.0/8 may send"),
        ("", "relay.allow = ['host']", "the node's host may send"),
        ("relay.allow = []", "", "127.0.0.0/8, ::1/128 may send"),
        ("", "relay.domains = ['x.example']", "x.example will get mail"),
        ("", "relay.users = '/users'", "the users of /users may sign in"),
        ("relay.users = '/users'", "relay.users = '/users'", ""),
        ("", "relay.auth = 'dovecot:/run/auth'", "the users of the Dovecot"),
        (
            "relay.domains = ['x.example']\n" + anyListener + "mode = 'submission'",
            "relay.domains = ['x.example']\n" + anyListener, "any client at 0.0.0.0:25"
        ),
        ("", "relay.client_ca = '/c.pem'", "further client certificates"),
        (
            "relay.client_ca = '/c.pem'\nrelay.client_names = ['a.example']",
            "relay.client_ca = '/c.pem'", "further client certificates"
        ),
        (anyListener, anyListener + "xclient_trusted = ['10.0.0.9']", "may relay as any client"),
        (anyListener, anyListener + Self.balanced, "may claim any client's address"),
        (
            "relay.allow = ['10.0.0.0/8']\n" + anyListener + Self.balanced,
            "relay.allow = ['10.0.0.0/8']\n" + anyListener, "every client behind that balancer"
        ),
    ])
    func `a change that opens relaying is named`(old: String, new: String, words: String) throws {
        let found = SettingsDifference(from: try stored(old), to: try stored(new)).opensRelaying
        #expect(words.isEmpty ? found.isEmpty : found.count == 1 && found[0].contains(words))
    }
}
