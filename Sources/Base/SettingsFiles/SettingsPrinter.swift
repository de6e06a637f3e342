// SettingsPrinter.swift - the example file and the reference, printed from the catalogue.

import Settings

/// Generated documents; checked in, and compared by a test.
package enum SettingsPrinter {
    /// `Config/posthouse.toml`: complete. What must be chosen is set; the rest appears as comments
    /// `#key = default`, so that removing the `#` changes nothing.
    package static var example: String {
        var lines = [
            "# Posthouse: all settings. Check with: posthouse check config --config FILE",
            "#",
            "# A line \"#key = value\" shows the default. Sizes: \"25MB\"; durations: \"90s\",",
            "# \"5m\", \"4h\", \"5d\". See also Docs/Reference/Settings.md",
        ]
        for section in Catalogue.all {
            let isOff = section.isArray ? section.name != "listener" : section.name == "cluster"
            lines += ["", isOff ? "#\(section.header)" : section.header]
            lines += Self.wrapped(section.text)
            for key in section.keys {
                lines.append("")
                lines += Self.wrapped("\(key.text) (\(key.kind))")
                lines.append(Self.assignment(key, isOff: isOff))
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func assignment(_ key: SectionText.KeyText, isOff: Bool) -> String {
        guard let preset = key.preset, !key.showsExample else {
            return "\(isOff ? "#" : "")\(key.name) = \(key.example ?? "\"\"")"
        }
        return "#\(key.name) = \(preset)"
    }

    /// `Docs/Reference/Settings.md`.
    package static var reference: String {
        var lines = [
            "# Settings",
            "",
            "Generated from `Sources/Base/Settings/Catalogue` by `posthouse docs settings`; do "
                + "not edit.",
            "",
            Self.introduction,
        ]
        for section in Catalogue.all {
            lines += ["", "## `\(section.header)`", "", section.text]
            if section.isArray { lines[lines.count - 1] += " This table may be repeated." }
            lines += ["", "| key | value | default | change | from | meaning |"]
            lines.append("|---|---|---|---|---|---|")
            for key in section.keys {
                let preset = key.preset.map { "`\($0)`" } ?? "**required**"
                let owner = section.isArray ? section.owner : key.owner
                lines.append(
                    "| `\(key.name)` | \(Self.cell(key.kind)) | \(Self.cell(preset)) | "
                        + "\(key.effect) | \(owner.rawValue) | \(Self.cell(key.text)) |")
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static let introduction = """
        Settings are written in TOML. Store them with the `config` commands (see \
        Docs/Guides/Configure.md), or write them in a node's files. Unknown keys are errors. Write \
        a size as `"25MB"` (B, KB, MB and GB are powers of 1000; KiB, MiB and GiB are powers of \
        1024), and a duration as `"90s"` (ms, s, m, h or d). `posthouse check config` reports \
        every error with its line and a remedy, and warns about valid but risky settings. \
        `Config/posthouse.toml` is a complete example.

        The column *change* shows whether a change takes effect only after a restart. Any other \
        change takes effect when a command stores it, or when you reload (SIGHUP) the node whose \
        file you have edited.

        A node reads its main file, and then the files `posthouse.d/*.toml` beside it, in the \
        order of their names. These files combine with the settings that commands have stored:

        - A key in a later file replaces the value of an earlier file. Some lists, which are \
        marked below, are extended instead, even if the main file leaves them at their default.
        - If all nodes share such a list, the list also has the entries that commands have stored. \
        A file and a command cannot give different values to any other key that all nodes share.
        - Repeated tables are combined. The routes, access rules, rewrites, aliases, copies, tags, \
        TLS overrides and accounts of the commands are tried first, then those in `posthouse.d`, \
        and then those in the main file. A table for the domain `"*"` is tried after the tables of \
        all other sources.

        The column *from* shows which nodes a value applies to. With `cluster`, all nodes have one \
        value, whether a command or a node's file gives it; see Docs/Guides/Files.md. With `any`, \
        a node's own files apply to that node, and the other nodes use the cluster's value. With \
        `node`, the value can only be set in the node's files.
        """

    private static func cell(_ text: String) -> String {
        text.split(separator: "|", omittingEmptySubsequences: false).joined(separator: "\\|")
    }

    /// Comment lines of at most 96 columns.
    private static func wrapped(_ text: String) -> [String] {
        var lines: [String] = []
        var line = "#"
        for word in text.split(separator: " ") {
            if line.count + 1 + word.count > 96 {
                lines.append(line)
                line = "#"
            }
            line += " \(word)"
        }
        return lines + [line]
    }
}
