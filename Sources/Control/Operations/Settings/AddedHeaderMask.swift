// AddedHeaderMask.swift - hides the values of `add_headers` from those who may not see secrets.
//
// A smart host may take a token in a header field. The cluster stores these values in the plain
// text of its settings, so they are masked when that text is shown. The mask is not a valid value,
// so a masked text cannot be applied by mistake.

import Settings

enum AddedHeaderMask {
    private static let key = "add_headers"

    /// - Parameter text: a stored version, which has each value on one line.
    static func text(_ text: String) -> String {
        let start = "\(Self.key) = "
        return text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            guard line.hasPrefix(start) else { return String(line) }
            return start + Self.table(String(line.dropFirst(start.count)))
        }.joined(separator: "\n")
    }

    /// - Parameter key: such as `route["*"].add_headers`.
    static func value(_ toml: String, of key: String) -> String {
        key.hasSuffix(".\(Self.key)") ? Self.table(toml) : toml
    }

    /// Keeps the names of the fields.
    private static func table(_ toml: String) -> String {
        let mask = RawNode.text("…")
        // What cannot be read is hidden whole.
        guard let entries = try? RawNode.document("fields = \(toml)"),
            case .table(let fields)? = entries.first?.value
        else { return mask.toml }
        return RawNode.table(fields.map { RawNode.Entry(key: $0.key, value: mask) }).toml
    }
}
