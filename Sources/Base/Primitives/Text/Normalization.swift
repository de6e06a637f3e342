// Normalization.swift - Unicode normalization to NFC, for passwords.
//
// The standard library can publicly test for NFC, but not convert to it. So the result of its
// `_nfcCodeUnits` is checked: it must be NFC and equal to the input. If that API ever changes,
// the caller gets no result instead of a wrong one.
// Standard  Unicode Standard Annex 15. See Docs/Internals/Architecture.md#dependencies.

package enum Normalization {
    /// `text` in NFC; nil if the library's result fails the checks.
    package static func nfc(_ text: String) -> String? {
        if Self.isNFC(text) { return text }
        // String equality is canonical equivalence, so composition does not affect it.
        guard let result = String(validating: text._nfcCodeUnits, as: UTF8.self),
            Self.isNFC(result), result == text
        else { return nil }
        return result
    }

    static func isNFC(_ text: String) -> Bool {
        var span = text.utf8Span
        return span.checkForNFC(quickCheck: false)
    }
}
