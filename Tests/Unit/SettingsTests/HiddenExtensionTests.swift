import Settings
import Testing

@Suite("hide_extensions and min_tls")
struct HiddenExtensionTests {
    private static func route(_ lines: String) throws(SettingsFaults) -> Settings.Route {
        let text = good("[[route]]\ndomains = ['*']\nvia = 'smtp://localhost'\n\(lines)")
        return try SettingsParser.parse(text, path: "f", files: memory([:])).routes[0]
    }

    @Test func `words count in any case`() throws {
        let route = try Self.route("hide_extensions = ['Dsn', 'auth  plain']")
        #expect(route.hiddenExtensions == ["DSN", "AUTH PLAIN"])
    }

    @Test(arguments: [
        ("hide_extensions = ['PIPELINIG']", "did you mean \"PIPELINING\""),
        ("hide_extensions = ['LOGIN']", "did you mean \"AUTH LOGIN\""),
        ("hide_extensions = ['STARTTLS']\ntls = 'encrypt'", "requires TLS"),
        ("hide_extensions = ['AUTH']\nuser = 'a'\npassword = 'b'", "every way to sign in"),
        ("hide_extensions = ['AUTH PLAIN', 'AUTH LOGIN']\nuser = 'a'\npassword = 'b'", "every way"),
        ("min_tls = '1.3'\ntls = 'none'", "without TLS"),
        (
            "[[listener]]\naddress = '[::1]:587'\nmode = 'submission'\nhide_extensions = ['AUTH']",
            "AUTH is hidden"
        ),
    ])
    func `a misspelling or a contradiction is refused`(lines: String, words: String) {
        let error = #expect(throws: SettingsFaults.self) { try Self.route(lines) }
        #expect(error?.faults.contains { "\($0.what) \($0.remedy)".contains(words) } == true)
    }
}
