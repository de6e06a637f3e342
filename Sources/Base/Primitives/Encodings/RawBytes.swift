// RawBytes.swift - cuts and compares bytes in place.

extension UnsafeRawBufferPointer {
    package func part(_ range: Range<Int>) -> Self { Self(rebasing: self[range]) }

    /// As memcmp orders them: negative if these bytes come first, 0 if both are equal.
    package func order(_ other: Self) -> Int {
        let count = Swift.min(self.count, other.count)
        var at = 0
        while at + 8 <= count,
            self.loadUnaligned(fromByteOffset: at, as: UInt64.self)
                == other.loadUnaligned(fromByteOffset: at, as: UInt64.self)
        {
            at += 8
        }
        while at < count, self[at] == other[at] { at += 1 }
        return at < count ? Int(self[at]) - Int(other[at]) : self.count - other.count
    }
}
