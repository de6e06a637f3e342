// AuthorCheck.swift - whether a header's From names only domains of the client's account.
//
// Why       recipients see From, and its domain selects the DKIM key.
// Takes     a message from its first byte, rewritten, in pieces of any size; line ends are CRLF.
// Limits    `bytesMax` for all From fields together. Other fields cost no memory.
// See       DKIM's SignedHeader: every From that it finds must be found here.

import Primitives
package import SMTP

package import struct NIOCore.ByteBuffer

/// Checks one message; make another for the next.
package struct AuthorCheck: Sendable {
    package static let bytesMax = 16 << 10
    private static let name = Array("from".utf8)

    private enum State {
        case lineStart
        /// This many bytes of the line are those of the name.
        case name(Int)
        case rest
        case ended
    }

    private let account: Account
    private var state = State.lineStart
    /// The current line belongs to the last of `values`.
    private var isKeeping = false
    private var values: [[UInt8]] = []
    private var keptBytes = 0

    /// Nil if the account may send from any domain.
    package init?(_ account: Account) {
        guard account.isRestricted else { return nil }
        self.account = account
    }

    package mutating func take(_ piece: ByteBuffer) {
        piece.withUnsafeReadableBytes { bytes in
            for byte in bytes {
                guard self.take(byte) else { return }
            }
        }
    }

    /// - Returns: whether more is to be read.
    private mutating func take(_ byte: UInt8) -> Bool {
        let isBlank = byte == 0x20 || byte == 0x09
        switch self.state {
        case .ended: return false
        case .lineStart where byte == 0x0D: self.state = .ended
        case .lineStart where isBlank, .rest:
            self.state = byte == 0x0A ? .lineStart : .rest
            guard self.isKeeping else { break }
            self.values[self.values.count - 1].append(byte)
            self.keptBytes += 1
            if self.keptBytes > Self.bytesMax { self.state = .ended }
        case .lineStart:
            self.isKeeping = false
            self.takeName(byte, after: 0)
        case .name(Self.name.count) where isBlank: break
        case .name(let count): self.takeName(byte, after: count)
        }
        return true
    }

    private mutating func takeName(_ byte: UInt8, after count: Int) {
        if count < Self.name.count, Syntax.lower(byte) == Self.name[count] {
            self.state = .name(count + 1)
            return
        }
        self.state = byte == 0x0A ? .lineStart : .rest
        self.isKeeping = count == Self.name.count && byte == UInt8(ascii: ":")
        if self.isKeeping { self.values.append([]) }
    }

    /// Nil if the message may pass. Not for a text without a header, whose lines are no fields.
    package var refusal: Reply? {
        guard self.keptBytes <= Self.bytesMax else {
            return self.account.refusal("Header From is longer than \(Self.bytesMax) bytes")
        }
        for value in self.values {
            if let refusal = value.withUnsafeBytes(self.refusal(of:)) { return refusal }
        }
        return nil
    }

    private func refusal(of value: UnsafeRawBufferPointer) -> Reply? {
        var spans = AddressSpans(value)
        while let span = spans.next() {
            guard let at = value[span].lastIndex(of: UInt8(ascii: "@")) else { continue }
            var name = value[(at + 1)..<span.upperBound]
            if name.last == UInt8(ascii: ".") { name = name.dropLast() }
            guard let bytes = DomainName.ascii(name) else {
                return self.account.refusal("Header From has no valid domain")
            }
            let domain = String(decoding: bytes, as: UTF8.self)
            if let refusal = self.account.refusal(ofDomain: domain[...], in: "Header From") {
                return refusal
            }
        }
        return nil
    }
}
