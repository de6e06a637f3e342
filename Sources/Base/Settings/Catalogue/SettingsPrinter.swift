// SettingsPrinter.swift - the example file and the reference, printed from the catalogue.

/// Generated documents; checked in, and compared by a test.
package enum SettingsPrinter {
    /// `Config/posthouse.toml`: complete. What must be chosen is set; the rest appears as comments
    /// `#key = default`, so that removing the `#` changes nothing.
    package static var example: String {
        var lines = [
            "# Posthouse: all settings. Check with: posthouse check config --config FILE",
            "#",
            "# A line \"#key = value\" shows the default. Sizes: \"25MB\"; durations: \"90s\",",
            "# \"5m\", \"4h\", \"5d\". The same text as a reference: Docs/Reference/Settings.md",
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
            "A TOML file, given by `--config`. Unknown keys are errors. Sizes are written "
                + "`\"25MB\"` (B, KB, MB, GB by thousands; KiB, MiB, GiB by 1024), durations "
                + "`\"90s\"` (ms, s, m, h, d). `posthouse check config` names every fault with its "
                + "line and remedy, and warns of valid but risky settings. *Reload*: a change "
                + "takes effect with SIGHUP; else with a restart. Certificates and keys are read "
                + "again when their files change. "
                + "`Config/posthouse.toml` is a complete example.",
            "",
            "The files `posthouse.d/*.toml` beside it are read after it, sorted by name, so that "
                + "each customer can have a file:",
            "",
            "- A key in a later file replaces the earlier value. Some lists, marked below, are "
                + "added to instead, also when the main file leaves them at their default.",
            "- Repeated tables add up. Routes, rewrites, aliases, copies, TLS overrides and "
                + "accounts of `posthouse.d` are tried before those of the main file. "
                + "One for the domain `\"*\"` is tried after those of all other files.",
            "",
            "The cluster can keep settings too; see Docs/Guides/Configure.md. *From* says which "
                + "value counts. `any`: that of the node's files, else the cluster's. `node`: "
                + "only that of the node's files. `cluster`: the cluster's, else that of the "
                + "files.",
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
