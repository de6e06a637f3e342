import Foundation
import Settings
import SettingsFiles
import TestSupport
import Testing

@Suite("Settings, generated documents")
struct GeneratedTests {

    private func text(_ path: String) throws -> String {
        try String(contentsOf: Repository.url(path), encoding: .utf8)
    }

    @Test func `the example file is fresh`() throws {
        #expect(
            try self.text("Config/posthouse.toml") == SettingsPrinter.example,
            "run: swift run posthouse docs example > Config/posthouse.toml")
    }

    private var expected: Settings {
        var settings = Settings()
        settings.node.name = "a"
        settings.node.hostname = "relay.example.com"
        settings.listeners = [Settings.Listener()]
        return settings
    }

    @Test func `the example is valid and means the defaults`() throws {
        let settings = try SettingsParser.parse(SettingsPrinter.example, path: "f")
        #expect(withoutWarnings(settings) == self.expected)
    }

    @Test func `the defaults that the example shows in comments are the defaults`() throws {
        var section = ""
        var lines: [Substring] = []
        for line in SettingsPrinter.example.split(separator: "\n") {
            if line.hasPrefix("[") || line.hasPrefix("#[") { section = String(line) }
            let isShown = line.hasPrefix("#") && !line.hasPrefix("# ") && !section.hasPrefix("#")
            lines.append(isShown ? line.dropFirst() : line)
        }
        let text = lines.joined(separator: "\n")
        #expect(text.contains("\nmax_recipients = 1000\n") && text.contains("\nipv6 = true\n"))
        #expect(try withoutWarnings(SettingsParser.parse(text, path: "f")) == self.expected)
    }

    @Test func `the tables that the example leaves out have no unknown keys`() {
        let text = SettingsPrinter.example.split(separator: "\n")
            .map { $0.hasPrefix("#") && !$0.hasPrefix("# ") ? $0.dropFirst() : $0 }
            .joined(separator: "\n")
        #expect(text.contains("\n[[rewrite]]\n") && text.contains("\n[cluster]\n"))
        // The example shows both conditions of a copy, which exclude each other.
        let found = faults(text, files: [:]).filter { !$0.contains("from or to, not both") }
        #expect(found.allSatisfy { $0.contains("/etc/posthouse/") }, "\(found)")
    }

    @Test func `no line of the example is wider than 100 columns`() {
        #expect(SettingsPrinter.example.split(separator: "\n").allSatisfy { $0.count <= 100 })
    }
}
