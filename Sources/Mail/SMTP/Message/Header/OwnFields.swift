// OwnFields.swift - the header fields with which a client that may relay instructs this relay.
//
// Takes     the fields that `HeaderEditor` removes from the message.
// Gives     their values; `AdmissionPolicy` decides what they mean.
// Limits    `valueBytesMax`.
// Standard  RFC 5322 §2.2.3 (unfolding).

package struct OwnFields: Equatable, Sendable {
    package enum Name: String, CaseIterable, Sendable {
        case stream = "Posthouse-Stream"
        case expiresIn = "Posthouse-Expires-In"
        case list = "Posthouse-List"
        case tags = "Posthouse-Tags"
        case meta = "Posthouse-Meta"
        case keep = "Posthouse-Keep"
        case idempotencyKey = "Posthouse-Idempotency-Key"
        /// These two count only where `AddressRewriting.speaksSES`.
        case sesTags = "X-SES-MESSAGE-TAGS"
        case sesList = "X-SES-LIST-MANAGEMENT-OPTIONS"

        /// In any case.
        init?(_ name: UnsafeRawBufferPointer) {
            let found = Self.allCases.first {
                $0.rawValue.utf8.elementsEqual(name) { Syntax.lower($0) == Syntax.lower($1) }
            }
            guard let found else { return nil }
            self = found
        }
    }

    package enum Fault: Equatable, Sendable {
        case tooLong(Name)
        /// The field is there twice, with different values.
        case contradictory(Name)
    }

    /// With the blanks and line ends in it. The most tags fit, also as encoded words.
    package static let valueBytesMax = 16 << 10

    private var values: [Name: String] = [:]
    /// The first one.
    package private(set) var fault: Fault?
    package internal(set) var labels = ProviderLabels()

    package init() {}

    package var isEmpty: Bool { self.values.isEmpty && self.fault == nil && self.labels.isEmpty }

    /// Unfolded, decoded, and without the blanks around it.
    package subscript(name: Name) -> String? { self.values[name] }

    /// The value of `Posthouse-Keep`: true without that field, and nil if the value is invalid.
    package var keepsContent: Bool? {
        switch self.values[.keep]?.lowercased() ?? "yes" {
        case "yes", "true": true
        case "no", "false": false
        case _: nil
        }
    }

    mutating func add(_ name: Name, _ value: UnsafeRawBufferPointer) {
        guard value.count <= Self.valueBytesMax else { return self.note(.tooLong(name)) }
        var line = Array(value)[...].unfolded
        // Mail libraries encode any value that is long, or is not ASCII.
        if line.contains("=?".utf8) { line = EncodedWords.decode(line) }
        var text = String(decoding: line, as: UTF8.self)
        if let earlier = self.values[name], earlier != text {
            guard name == .tags || name == .sesTags else { return self.note(.contradictory(name)) }
            text = earlier + "," + text
            guard text.utf8.count <= Self.valueBytesMax else { return self.note(.tooLong(name)) }
        }
        self.values[name] = text
    }

    /// The parts of `a=1, b, c="2, 3"`. In SES's fields, a semicolon divides them too.
    package func parts(of name: Name) -> [(name: String, value: String?)] {
        let (quote, sign) = (UInt8(ascii: "\""), UInt8(ascii: "="))
        let ends = (name == .tags ? "," : ",;").utf8
        var parts: [(name: String, value: String?)] = []
        var rest = Array((self.values[name] ?? "").utf8)[...]
        while !rest.isEmpty {
            let key = rest.prefix { $0 != sign && !ends.contains($0) }
            rest = rest[key.endIndex...]
            var value: String?
            if rest.first == sign {
                rest = rest.dropFirst().drop(while: Syntax.isBlank)
                let quotedEnd = rest.first == quote ? AddressField.quotedEnd(rest) : nil
                let end =
                    rest[(quotedEnd ?? rest.startIndex)...].firstIndex { ends.contains($0) }
                    ?? rest.endIndex
                let text = rest[..<end].trimmed
                let bytes = text.endIndex == quotedEnd ? AddressField.unquoted(text) : Array(text)
                value = String(decoding: bytes, as: UTF8.self)
                rest = rest[end...]
            }
            rest = rest.dropFirst()
            guard value != nil || !key.trimmed.isEmpty else { continue }
            parts.append((String(decoding: key.trimmed, as: UTF8.self), value))
        }
        return parts
    }

    mutating func note(_ fault: Fault) {
        if self.fault == nil { self.fault = fault }
    }
}
