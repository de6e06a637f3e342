import Primitives
import Settings
import Testing

@Suite("posthouse.d")
struct SettingsFolderTests {
    private func load(_ main: String, _ others: [String: String]) throws -> Settings {
        var texts = ["/main": good(main)]
        for (name, text) in others { texts["/posthouse.d/\(name)"] = text }
        var files = memory(texts)
        files.list = { $0 == "/posthouse.d" ? others.keys.sorted(by: >) : [] }
        files.exposure = { _ in .readable }
        return try SettingsParser.load("/main", files: files)
    }

    private static func route(_ domain: String) -> String {
        "[[route]]\ndomains = ['\(domain)']\nvia = 'smtps://h.example'\n"
    }

    @Test func `a later file replaces values and adds to the lists of a customer`() throws {
        let settings = try self.load(
            "[relay]\ndomains = ['m.example']\n[delivery]\nretry = ['1m']\n",
            [
                "1.toml": "node.name = 'b'\nrelay.allow = ['10.0.0.0/8']\ndelivery.retry = ['2m']",
                "2.toml": "\u{FEFF}node.name = 'c'\r\nrelay.domains = ['M.example', 'c.example']",
                ".#2.toml": "?", "2.toml.dpkg-old": "?",
            ])
        #expect(settings.node.name == "c" && settings.node.hostname == "relay.example.com")
        #expect(
            settings.relay.allow.map(\.description) == ["127.0.0.0/8", "::1/128", "10.0.0.0/8"])
        #expect(settings.relay.domains == ["m.example", "c.example"])
        #expect(settings.delivery.retry == [.seconds(120)])
    }

    @Test(arguments: [true, false])
    func `the route for all domains comes last, whichever file has it`(isInMain: Bool) throws {
        let settings = try self.load(
            Self.route("*.example") + (isInMain ? Self.route("*") : ""),
            ["1.toml": isInMain ? "" : Self.route("*"), "2.toml": Self.route("c.example")])
        #expect(settings.routes.flatMap(\.domains) == ["c.example", "*.example", "*"])
    }

    @Test(arguments: [
        ("\n[relay", "/posthouse.d/1.toml:2: not TOML"),
        ("\nnode.name = 5", "/posthouse.d/1.toml:2: node.name: expected"),
        ("\nrelay.allow = ['0.0.0.0/0']", "/posthouse.d/1.toml:2: 0.0.0.0/0 makes an open relay"),
        ("\n[[listener]]", "/posthouse.d/1.toml:2: listener.address is missing"),
        (
            Self.route("m.example"),
            "/main:7: m.example never uses this route: the route on line 1 of /posthouse.d/1.toml"
        ),
    ])
    func `a fault names its own file and line`(text: String, start: String) {
        let later = "node.name = 'c'\nrelay.allow = ['10.0.0.0/8']"
        let faults = #expect(throws: SettingsFaults.self) {
            try self.load(Self.route("m.example"), ["1.toml": text, "2.toml": later])
        }
        #expect(faults?.faults.count == 1 && faults?.description.hasPrefix(start) == true)
    }

    @Test func `the warning of a readable password names the file that holds it`() throws {
        let settings = try self.load("", ["1.toml": Self.route("*") + "user = 'u'\npassword = 'p'"])
        #expect(settings.warnings.last?.remedy == "chmod o-rwx /posthouse.d/1.toml")
    }

    @Test func `a folder that cannot be listed is a fault`() {
        var files = memory(["/main": good()])
        files.list = { _ throws(FileAccess.Failure) in throw .notPermitted }
        #expect(throws: SettingsFaults.self) { try SettingsParser.load("/main", files: files) }
    }
}
