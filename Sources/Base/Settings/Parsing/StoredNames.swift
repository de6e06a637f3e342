// StoredNames.swift - translates the few settings that are stored under another name.
//
// People write and read `[[provider]]`, but the cluster stores `[[site]]`, as HTTP, events and
// metrics call a provider a site. The catalogue knows only the names that people write.
//
// Everything that other nodes or scripts read has the stored names: the text of a version, the
// hashes of adopted settings, and the keys of values in JSON. A settings file with a stored name is
// refused.

package enum StoredNames {
    /// The two paths of a pair differ only in their last part.
    private static let all: [(stored: String, current: String)] = [
        ("site", "provider"), ("brake.reporting_sites", "brake.reporting_providers"),
    ]

    /// The tables that have a stored name, key or value.
    private static let tables = ["site", "provider", "brake"]

    /// Translates a path such as `site["yahoo"].rate`, and returns any other path unchanged.
    package static func current(_ path: String) -> String {
        Self.all.reduce(path) { Self.replacing($1.stored, with: $1.current, in: $0) }
    }

    /// Translates a value in TOML. Only the scope of a provider's rule has a stored name.
    package static func current(value: String, of path: String) -> String {
        let isScope = Self.current(path).hasPrefix("provider") && path.hasSuffix(".scope")
        return isScope && value == "\"site\"" ? "\"provider\"" : value
    }

    /// Returns `key = value` with the current names, for people to read.
    package static func assignment(_ path: String, _ value: String) -> String {
        "\(Self.current(path)) = \(Self.current(value: value, of: path))"
    }

    /// Tells a person who has written a stored name what to write. Nil for any other path.
    package static func remedy(for path: String) -> String? {
        let current = Self.current(path)
        return current == path ? nil : "it is now called \(current)"
    }

    package static func stored(_ path: String) -> String {
        Self.all.reduce(path) { Self.replacing($1.current, with: $1.stored, in: $0) }
    }

    package static func stored(key: String, of table: String) -> String {
        guard Self.tables.contains(where: table.hasPrefix) else { return key }
        return Self.lastPart(of: Self.stored("\(table).\(key)"))
    }

    /// Translates a text as a node prints it, without inline tables. Line numbers do not change.
    package static func current(toml text: String) -> String {
        let bytes = Array(text.utf8)
        var scanner = TOMLScanner(bytes)
        var table = ""
        var result: [UInt8] = []
        var copied = 0
        func replace(_ old: String, with new: String, in range: Range<Int>) {
            guard old != new, let found = bytes[range].firstRange(of: Array(old.utf8)) else {
                return
            }
            result += bytes[copied..<found.lowerBound]
            result += new.utf8
            copied = found.upperBound
        }
        while let statement = scanner.next() {
            let name = statement.path.joined(separator: ".")
            let head = statement.start..<statement.value.lowerBound
            guard statement.kind == .key else {
                table = name
                replace(name, with: Self.current(name), in: head)
                continue
            }
            let path = "\(table).\(name)"
            guard Self.tables.contains(where: (table.isEmpty ? name : table).hasPrefix) else {
                continue
            }
            replace(Self.lastPart(of: path), with: Self.lastPart(of: Self.current(path)), in: head)
            let value = String(decoding: bytes[statement.value], as: UTF8.self)
            replace(value, with: Self.current(value: value, of: path), in: statement.value)
        }
        return String(decoding: result + bytes[copied...], as: UTF8.self)
    }

    private static func replacing(_ old: String, with new: String, in path: String) -> String {
        guard path.hasPrefix(old) else { return path }
        let rest = String(path.dropFirst(old.count))
        guard let next = rest.first else { return new }
        return ".[ ".contains(next) ? new + rest : path
    }

    private static func lastPart(of path: String) -> String {
        String(path.split(separator: ".").last ?? "")
    }
}
