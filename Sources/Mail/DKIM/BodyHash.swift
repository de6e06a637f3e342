// BodyHash.swift - computes the body hash of a DKIM signature, from pieces of any size.
//
// Mail servers may change white space in transit, so DKIM hashes a canonical form of the body. The
// "simple" form omits the empty lines at the end. The "relaxed" form also omits the blanks at the
// end of each line, and reduces every other run of blanks to one space. For example, the relaxed
// form of "a \t b \r\n\r\n" is "a b\r\n".
//
// The body arrives in pieces, and only later bytes show whether white space is at the end of a line
// or of the body. `BodyHash` therefore withholds such white space until more text follows. It
// stores only a count of line ends and two flags for that, so its memory does not grow with the
// body.
//
// Standard  RFC 6376 §3.4.3 (simple), §3.4.4 (relaxed), §3.7.

import OpenSSL
import SMTP

package struct BodyHash: ~Copyable {
    private let isRelaxed: Bool
    private var hash = SHA256()
    // These bytes are withheld until more text follows, in this order: line ends, a blank, a CR.
    private var lineEnds = 0
    private var hasBlank = false
    private var hasCR = false
    private var hasText = false

    /// This is the largest temporary buffer that Swift allocates on the stack.
    private static let spanBytes = 1024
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
                at += self.addText(UnsafeRawBufferPointer(rebasing: bytes[at...]))
            }
        }
    }

    /// Hashes the first byte, and a span up to a visible character. Nothing in such a span depends
    /// on what follows it. Returns the number of bytes taken.
    private mutating func addText(_ bytes: UnsafeRawBufferPointer) -> Int {
        var count = bytes[0] > 0x20 ? min(bytes.count, Self.spanBytes) : 1
        while count > 1, bytes[count - 1] <= 0x20 { count -= 1 }
        let span = UnsafeRawBufferPointer(rebasing: bytes[..<count])
        guard self.isRelaxed else {
            self.hash.update(span)
            return count
        }
        withUnsafeTemporaryAllocation(byteCount: Self.spanBytes, alignment: 16) { room in
            self.hash.update(RelaxedText.copy(span, into: room))
        }
        return count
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
