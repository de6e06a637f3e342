// SystemCharsets.swift - converts text to UTF-8 with the tables of this machine's C library.

import CText

package enum SystemCharsets {
    /// Nil if the library lacks the charset. What is not valid in it becomes U+FFFD.
    package static func text(_ bytes: [UInt8], from name: String) -> String? {
        var written = 0
        let text = String(unsafeUninitializedCapacity: 3 * bytes.count + 16) { out in
            written = posthouse_to_utf8(name, bytes, bytes.count, out.baseAddress, out.count)
            return max(0, written)
        }
        return written < 0 ? nil : text
    }
}
