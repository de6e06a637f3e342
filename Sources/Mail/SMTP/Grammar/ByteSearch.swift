// ByteSearch.swift - the next line feed, eight bytes a step.

package enum ByteSearch {
    /// The first LF at or after `from`; nil: there is none.
    package static func lineFeed(_ bytes: UnsafeRawBufferPointer, from: Int) -> Int? {
        let low: UInt64 = 0x0101_0101_0101_0101
        let high: UInt64 = 0x8080_8080_8080_8080
        var at = from
        while at + 8 <= bytes.count {
            let word = UInt64(
                littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self))
            let zero = word ^ (low &* 0x0A)
            let found = (zero &- low) & ~zero & high
            // The lowest set bit is exact; higher ones may result from carries.
            if found != 0 { return at + found.trailingZeroBitCount / 8 }
            at += 8
        }
        while at < bytes.count {
            if bytes[at] == 0x0A { return at }
            at += 1
        }
        return nil
    }
}
