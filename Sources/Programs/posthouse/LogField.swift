// LogField.swift - the fields of the log that are numbers or flags; all others are text.
//
// A field must have the same type in every line. Log collectors reject a line, or a whole index,
// when a type changes.

import Primitives

struct LogField {
    private enum Kind { case number, flag, text }

    private static let kinds: [String: Kind] = {
        let numbers = [
            "attempt", "attempts", "boot", "bytes", "changed", "clients", "copies", "count",
            "duplicates", "feature_level", "found", "in_flight", "index", "line", "matched",
            "messages", "offset", "port", "recipients", "seconds", "sessions", "size", "taking",
            "waiting",
        ]
        var kinds: [String: Kind] = ["forced": .flag, "unconfirmed": .flag]
        for name in numbers { kinds[name] = .number }
        return kinds
    }()

    /// `"name":`
    let lead: [UInt8]
    private let kind: Kind

    init(_ name: String) {
        var lead: [UInt8] = []
        JSONText.append(name, to: &lead)
        self.lead = lead + [UInt8(ascii: ":")]
        self.kind = Self.kinds[name] ?? .text
    }

    /// Appends the field's value as JSON.
    func append(_ text: String, to line: inout [UInt8]) {
        switch self.kind {
        case .text: JSONText.append(text, to: &line)
        case .flag: line.append(contentsOf: (text == "true" ? "true" : "false").utf8)
        // Write null for a non-numeric value, so that the field never changes type.
        case .number: line.append(contentsOf: (Self.isNumber(text) ? text : "null").utf8)
        }
    }

    /// Whether `text` is a finite number as Swift prints it, which is always valid JSON.
    private static func isNumber(_ text: String) -> Bool {
        let digits = text.utf8.first == UInt8(ascii: "-") ? text.utf8.dropFirst() : text.utf8[...]
        if digits.allSatisfy({ (0x30...0x39).contains($0) }) { return !digits.isEmpty }
        guard let first = digits.first, let last = digits.last else { return false }
        return (0x30...0x39).contains(first) && (0x30...0x39).contains(last) && Double(text) != nil
    }
}
