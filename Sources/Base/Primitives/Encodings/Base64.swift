// Base64.swift - bytes as text in the alphabet of RFC 4648 §4.
//
// Never     tolerant, unless by name: a foreign character, white space or bits left over are
//           refused.

import struct FoundationEssentials.Data

/// Encoding and decoding of base64.
package enum Base64 {
    private static let pad = UInt8(ascii: "=")

    /// For `decodeLeniently`: the value of each character, or 0xFF if it is not in the alphabet.
    private static let values: [UInt8] = {
        let alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8
        var table = [UInt8](repeating: 0xFF, count: 256)
        for (value, character) in alphabet.enumerated() { table[Int(character)] = UInt8(value) }
        return table
    }()

    /// ASCII characters for `bytes`, filled up with `=` to a multiple of four if `padded`.
    package static func encode(_ bytes: [UInt8], padded: Bool = true) -> [UInt8] {
        let characters = Array(Data(bytes).base64EncodedData())
        return padded ? characters : characters.filter { $0 != Self.pad }
    }

    /// `encode` as text.
    package static func text(_ bytes: [UInt8], padded: Bool = true) -> String {
        String(decoding: Self.encode(bytes, padded: padded), as: UTF8.self)
    }

    /// For the content of mail: other characters are skipped (RFC 2045 §6.8), and the text may
    /// end anywhere.
    package static func decodeLeniently(_ characters: some Sequence<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var (word, bits) = (UInt32(0), UInt32(0))
        for character in characters {
            if character == Self.pad { bits = 0 }
            let value = Self.values[Int(character)]
            guard value != 0xFF else { continue }
            (word, bits) = (word << 6 | UInt32(value), bits + 6)
            guard bits >= 8 else { continue }
            bits -= 8
            result.append(UInt8(truncatingIfNeeded: word >> bits))
        }
        return result
    }

    /// The bytes that `characters` stand for; nil if they are not base64. Padding is demanded if
    /// `padded`, refused if not. Bits after the last byte must be zero (RFC 4648 §3.5).
    package static func decode(
        _ characters: some Collection<UInt8>, padded: Bool = true
    ) -> [UInt8]? {
        let padding = repeatElement(Self.pad, count: (4 - characters.count % 4) % 4)
        let given = Array(characters)
        guard let data = Data(base64Encoded: Data(given + padding)) else { return nil }
        // The library also accepts texts such as "zw=w", but a token must have only one spelling.
        let bytes = Array(data)
        return Self.encode(bytes, padded: padded) == given ? bytes : nil
    }
}
