import Settings
import Testing

@Suite("Lists and aliases, as people edit them")
struct UntidyFileTests {
    private static let aliases = "[[alias]]\nfile = \"/file\"\ndomains = [\"x.org\"]"
    private static let list = "[[access]]\nto_file = \"/file\"\ndo = \"refuse\""

    /// Returns the settings, and the lines of the file that have a warning.
    private func load(_ table: String, _ file: String) throws -> (Settings, lines: [Int]) {
        let settings = try SettingsParser.parse(
            good(table), path: "f", files: memory(["/file": file]))
        return (settings, settings.warnings.filter { $0.file == "/file" }.map(\.line))
    }

    private func targets(of name: String, _ settings: Settings) -> String {
        let targets = settings.aliasTable?.expand("\(name)@x.org")?.targets ?? []
        return targets.map(\.address).joined(separator: " ")
    }

    @Test(
        arguments: [
            ("root: a@y.org\n\n# team\n ops: b@y.org", "a@y.org", "b@y.org", [4]),
            ("root: a@y.org\n ops: b@y.org,\n  c@y.org", "a@y.org", "b@y.org c@y.org", [2]),
            ("root: a@y.org,\n ops: b@y.org,\n  c@y.org", "a@y.org b@y.org c@y.org", "", [1]),
            (" root: a@y.org\n ops: b@y.org", "a@y.org", "b@y.org", [2]),
            ("root: a@y.org\n ops: b@y.org\nops: c@y.org", "a@y.org", "c@y.org", [2, 2]),
            ("root: a@y.org\n  Bob <b@y.org>", "a@y.org b@y.org", "", [2]),
            ("root: a@y.org Bob <b@y.org>", "a@y.org b@y.org", "", [1]),
            ("root: Ann <a@y.org> Bob <b@y.org>", "a@y.org b@y.org", "", [1]),
            ("root: a@y.org ops: b@y.org", "a@y.org b@y.org", "", [1]),
            ("root: a\u{200B}b@y.org", "a\u{200B}b@y.org", "", [1]),
            ("\u{200E}root: \u{202A}a@y.org\u{202C}, b@y.org", "a@y.org b@y.org", "", []),
            ("root: a@y.org,\n ops: b@y.org,\n c@y.org;", "a@y.org b@y.org c@y.org", "", []),
            ("root: a@y.org\n b@y.org", "a@y.org b@y.org", "", []),
            ("root: a@y.org <a@y.org>, \"c@y.org\"\n <b@y.org>", "a@y.org b@y.org", "", []),
        ] as [(String, String, String, [Int])])
    func `no address of an alias is dropped`(
        file: String, root: String, ops: String, warned: [Int]
    ) throws {
        let (settings, lines) = try self.load(Self.aliases, file)
        #expect(self.targets(of: "root", settings) == root)
        #expect(self.targets(of: "ops", settings) == ops)
        #expect(lines == warned)
    }

    @Test func `a loop that only a repair reveals is refused`() {
        let found = faults(
            good(Self.aliases), files: ["/file": "root: ops@x.org\n ops: root@x.org"])
        #expect(found.first?.contains("aliases loop") == true)
    }

    @Test(arguments: ["\u{200B}no alias", "root: a@y.org\n ops: /var/file"])
    func `a repaired alias with a fault is refused`(file: String) {
        #expect(faults(good(Self.aliases), files: ["/file": file]).count == 1)
    }

    @Test func `an entry of a list works, or its line is named`() throws {
        let file = "\u{FEFF}a@y.org\n\u{A0}!b@y.org\u{200E}\nc\u{200B}c@y.org\n"
        let (settings, lines) = try self.load(Self.list, file)
        let entries = settings.access.flatMap(\.to.entries).map(\.description)
        #expect(entries == ["a@y.org", "!b@y.org", "c\u{200B}c@y.org"])
        #expect(lines == [3])
        let found = faults(good(Self.list), files: ["/file": file + "\u{200B}@y.org\n"])
        #expect(found.first?.hasPrefix("/file:4:") == true)
    }

    @Test func `an invisible character in a setting is named`() throws {
        let table = "[[access]]\nto = [\"\u{200B}a@y.org\"]\ndo = \"refuse\""
        let warning = try self.load(table, "").0.warnings.first { $0.line == 7 }
        #expect(warning?.what == "access.to has the invisible character U+200B")
    }

    @Test func `a certificate that OpenSSL would skip is named`() throws {
        let table = "[relay]\nclient_ca = \"/file\""
        #expect(try self.load(table, certificate + "  " + certificate).lines == [4])
        #expect(try self.load(table, certificate + "\u{FEFF}" + certificate).lines == [])
    }

    @Test func `a list that is too large is not called unreadable`() {
        let files = FileAccess { _ throws(FileAccess.Failure) in throw .tooLarge }
        let error = #expect(throws: SettingsFaults.self) {
            try SettingsParser.parse(good(Self.list), path: "f", files: files)
        }
        #expect(error?.description.contains("larger than 16 MiB; shorten it") == true)
    }
}
