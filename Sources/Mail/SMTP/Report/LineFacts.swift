// LineFacts.swift - whether a message can go to any host as it is.
//
// Standard  RFC 5321 §4.5.3.1.6 (1000 bytes of a line with its end), RFC 2045 §2.7 (7bit data: no
//           NUL, no byte above 127).

/// What is known of the bytes that were scanned.
struct LineFacts {
    /// Bytes of a line without its end.
    static let lineBytes = 998

    private(set) var hasEightBit = false
    /// A line is too long, or holds a NUL.
    private(set) var isBroken = false
    private var column = 0

    init() {}

    init(_ bytes: ArraySlice<UInt8>) {
        bytes.withUnsafeBytes { self.scan($0) }
    }

    mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        var high: UInt8 = 0
        for byte in bytes {
            high |= byte
            if byte == 0x0A {
                self.column = 0
            } else if byte != 0x0D {
                self.column += 1
                if self.column > Self.lineBytes || byte == 0 { self.isBroken = true }
            }
        }
        if high >= 0x80 { self.hasEightBit = true }
    }

    /// - Parameter allowingEightBit: the hosts on the way have 8BITMIME.
    func fits(allowingEightBit: Bool = false) -> Bool {
        !self.isBroken && (allowingEightBit || !self.hasEightBit)
    }
}
