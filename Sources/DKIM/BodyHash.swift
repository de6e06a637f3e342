// BodyHash.swift - the hash of a canonical body, from pieces of any size.
//
// Limits    memory does not grow with the body: trailing empty lines are counted, not kept.
// Standard  RFC 6376 §3.4.3 (simple), §3.4.4 (relaxed), §3.7.

import OpenSSL

package struct BodyHash: ~Copyable {
    private let isRelaxed: Bool
    private var hash = SHA256()
    // Withheld until more text follows, in this order: line ends, a blank, a CR.
    private var lineEnds = 0
    private var hasBlank = false
    private var hasCR = false
    private var hasText = false

    private static let lineEndBlock = Array(String(repeating: "\r\n", count: 256).utf8)

    package init(isRelaxed: Bool) { self.isRelaxed = isRelaxed }

    package mutating func add(_ bytes: UnsafeRawBufferPointer) {
        var at = 0
        while at < bytes.count {
            let byte = bytes[at]
            if self.hasCR, byte == 0x0A {
                (self.hasCR, self.hasBlank) = (false, false)
                self.lineEnds += 1
                at += 1
                continue
            }
            if self.hasCR { self.addWithheld() }
            if byte == 0x0D {
                self.hasCR = true
                at += 1
            } else if self.isRelaxed, byte == 0x20 || byte == 0x09 {
                self.hasBlank = true
                at += 1
            } else {
                self.addWithheld()
                let end = Self.endOfCanonicalText(bytes, from: at + 1)
                self.hash.update(UnsafeRawBufferPointer(rebasing: bytes[at..<end]))
                at = end
            }
        }
    }

    /// Visible characters with single spaces or line ends between them need no change.
    private static func endOfCanonicalText(_ bytes: UnsafeRawBufferPointer, from: Int) -> Int {
        var at = from
        let count = bytes.count
        while at < count {
            let byte = bytes[at]
            if byte > 0x20 {
                at += 1
            } else if byte == 0x20, at + 1 < count, bytes[at + 1] > 0x20 {
                at += 2
            } else if byte == 0x0D, at + 2 < count, bytes[at + 1] == 0x0A, bytes[at + 2] > 0x20 {
                at += 3
            } else {
                break
            }
        }
        return at
    }

    private mutating func addWithheld() {
        while self.lineEnds > 0 {
            let count = min(self.lineEnds, Self.lineEndBlock.count / 2)
            Self.lineEndBlock[..<(2 * count)].withUnsafeBytes { self.hash.update($0) }
            self.lineEnds -= count
        }
        if self.hasBlank { withUnsafeBytes(of: UInt8(0x20)) { self.hash.update($0) } }
        if self.hasCR { withUnsafeBytes(of: UInt8(0x0D)) { self.hash.update($0) } }
        (self.hasBlank, self.hasCR, self.hasText) = (false, false, true)
    }

    package mutating func finish() -> [UInt8] {
        if self.hasCR { self.addWithheld() }
        if self.hasText || !self.isRelaxed { self.hash.update([0x0D, 0x0A]) }
        return self.hash.finish().bytes
    }
}
