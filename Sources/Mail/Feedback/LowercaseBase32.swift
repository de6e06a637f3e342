// LowercaseBase32.swift - bytes as lower-case letters and digits, which survive any change of case.
//
// Standard  RFC 4648 §6 (base 32), without padding. Bits after the last byte must be zero.

enum LowercaseBase32 {
    static func count(ofBytes bytes: Int) -> Int { (bytes * 8 + 4) / 5 }

    /// - Parameter out: has room for `count(ofBytes:)`.
    /// - Returns: that count.
    static func write(_ bytes: UnsafeRawBufferPointer, to out: UnsafeMutableRawBufferPointer) -> Int
    {
        var (word, bits, count) = (UInt32(0), UInt32(0), 0)
        func put(_ value: UInt32) {
            let digit = UInt8(truncatingIfNeeded: value & 31)
            out[count] = digit &+ (digit < 26 ? 0x61 : 0x32 - 26)
            count &+= 1
        }
        for byte in bytes {
            (word, bits) = (word &<< 8 | UInt32(byte), bits &+ 8)
            while bits >= 5 {
                bits &-= 5
                put(word &>> bits)
            }
        }
        if bits > 0 { put(word &<< (5 &- bits)) }
        return count
    }

    /// Nil unless `write` could have made the text, in any case.
    static func bytes(_ text: some Sequence<UInt8>) -> [UInt8]? {
        var (word, bits, bytes) = (UInt32(0), UInt32(0), [UInt8]())
        for character in text {
            let (letter, digit) = ((character | 0x20) &- 0x61, character &- 0x32)
            guard letter < 26 || digit < 6 else { return nil }
            (word, bits) = (word << 5 | UInt32(letter < 26 ? letter : digit + 26), bits + 5)
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(word >> bits))
            word &= (1 << bits) - 1
        }
        return word == 0 && bits < 5 ? bytes : nil
    }
}
