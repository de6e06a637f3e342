// OwnFields.swift - the header fields with which a client that may relay instructs this relay.
//
// Takes     the fields that `HeaderEditor` removes from the message.
// Gives     their values; `AdmissionPolicy` decides what they mean.
// Limits    `valueBytesMax`.
// Standard  RFC 5322 §2.2.3 (unfolding).

package struct OwnFields: Equatable, Sendable {
    package enum Name: String, CaseIterable, Sendable {
        case expiresIn = "Posthouse-Expires-In"
        case list = "Posthouse-List"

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

    /// With the blanks and line ends in it.
    package static let valueBytesMax = 998

    private var values: [Name: String] = [:]
    /// The first one.
    package private(set) var fault: Fault?

    package init() {}

    package var isEmpty: Bool { self.values.isEmpty && self.fault == nil }

    /// Unfolded, and without the blanks around it.
    package subscript(name: Name) -> String? { self.values[name] }

    mutating func add(_ name: Name, _ value: UnsafeRawBufferPointer) {
        guard value.count <= Self.valueBytesMax else { return self.note(.tooLong(name)) }
        let words = value.split { $0 <= 0x20 }.joined(separator: [0x20])
        let text = String(decoding: Array(words), as: UTF8.self)
        if self.values.updateValue(text, forKey: name) ?? text != text {
            self.note(.contradictory(name))
        }
    }

    mutating func note(_ fault: Fault) {
        if self.fault == nil { self.fault = fault }
    }
}
