// LineIndex.swift - finds the line of a key in a TOML document.
//
// Takes     a text that the TOML library has accepted, so that it may be lenient.
// Gives     the line of `relay.allow`, `listener[1]`, `listener[1].tls`; of the parent if the key
//           itself is in an inline table.
// Standard  TOML 1.0.0: keys, tables, arrays of tables, the four kinds of strings.

/// Lines of the keys and tables of one document, by path; array tables count from 0.
struct LineIndex {
    private var lines: [String: Int] = [:]
    private var arrays: [String: Int] = [:]

    init(lines: [String: Int]) { self.lines = lines }

    init(_ text: String) {
        var scanner = TOMLScanner(Array(text.utf8))
        var prefix = ""
        while let statement = scanner.next() {
            switch statement.kind {
            case .table:
                prefix = self.resolve(statement.path)
                self.note(prefix, statement.line)
            case .arrayTable:
                let path = self.resolve(statement.path)
                let count = self.arrays[path, default: 0]
                self.arrays[path] = count + 1
                self.note(path, statement.line)
                prefix = "\(path)[\(count)]"
                self.note(prefix, statement.line)
            case .key:
                var path = prefix
                for part in statement.path {
                    path = path.isEmpty ? part : "\(path).\(part)"
                    self.note(path, statement.line)
                }
            }
        }
    }

    /// The line of `path`, or of the nearest parent that has one; 0 for the whole file.
    func line(of path: String) -> Int { Self.nearest(to: path, in: self.lines) ?? 0 }

    static func nearest<Value>(to path: String, in values: [String: Value]) -> Value? {
        var rest = Substring(path)
        while !rest.isEmpty {
            if let value = values[String(rest)] { return value }
            guard let cut = rest.lastIndex(where: { $0 == "." || $0 == "[" }) else { break }
            rest = rest[..<cut]
        }
        return nil
    }

    private mutating func note(_ path: String, _ line: Int) {
        if self.lines[path] == nil { self.lines[path] = line }
    }

    /// Where a parent is an array of tables, its last element is meant.
    private func resolve(_ parts: [String]) -> String {
        var path = ""
        for (index, part) in parts.enumerated() {
            path = path.isEmpty ? part : "\(path).\(part)"
            if index < parts.count - 1, let count = self.arrays[path] {
                path += "[\(count - 1)]"
            }
        }
        return path
    }
}
