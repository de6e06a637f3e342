// IDNA.swift - converts an international domain name to A-labels, with libidn2.
//
// Gives     the library's result, whose ASCII the caller must still check.
// Never     called while a log entry is applied: the library's tables differ between systems.
// Standard  RFC 5891 §5; Unicode Technical Standard 46, non-transitional processing.

import CIDN2

enum IDNA {
    /// The characters that transitional processing would replace or drop (UTS 46 §1.3.2).
    private static let deviations: [Unicode.Scalar] = ["ß", "ς", "\u{200C}", "\u{200D}"]

    /// Nil if `text` is no valid name. It must not contain NUL.
    static func aLabels(_ text: String) -> [UInt8]? {
        // Tables before Unicode 15.1 make "ss" of the capital sharp s, later ones make "ß".
        let scalars = text.unicodeScalars.map { $0 == "\u{1E9E}" ? "ß" : $0 }
        let name = String(String.UnicodeScalarView(scalars))
        let (status, labels) = Self.lookup(name, IDN2_NONTRANSITIONAL)
        guard status == IDN2_DISALLOWED.rawValue else { return labels }
        // Some registries sell names with symbols such as emoji. The library takes those only in
        // transitional processing, which would turn a name with a deviation into another name.
        let deviates = name.lowercased().unicodeScalars.contains { Self.deviations.contains($0) }
        return deviates ? nil : Self.lookup(name, IDN2_TRANSITIONAL).labels
    }

    private static func lookup(
        _ name: String, _ mode: idn2_flags
    ) -> (status: Int32, labels: [UInt8]?) {
        var output: UnsafeMutablePointer<UInt8>?
        let flags = Int32(mode.rawValue | IDN2_NFC_INPUT.rawValue)
        let status = idn2_lookup_u8(Array(name.utf8) + [0], &output, flags)
        guard status == IDN2_OK.rawValue, let output else { return (status, nil) }
        defer { idn2_free(output) }
        return (status, Array(String(cString: output).utf8))
    }
}
