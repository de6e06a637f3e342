// TransferDecoder.swift - undoes the transfer encoding of one part while it streams by.
//
// Limits    it holds `heldBytes` and one segment.
// Standard  RFC 2045 §6.7, §6.8; RFC 2046 §5.1.1 (the line end before a boundary belongs to that).

import Primitives

struct TransferDecoder: Sendable {
    private static let heldBytes = 32 << 10
    private static let sign = UInt8(ascii: "=")

    private let encoding: MIMEReader.Encoding
    private var held: [UInt8] = []

    init(_ encoding: MIMEReader.Encoding) { self.encoding = encoding }

    /// Returns some of what came before this segment, which may be the last.
    mutating func take(_ segment: LineCutter.Segment) -> [UInt8] {
        defer { self.held += segment.bytes }
        guard self.held.count >= Self.heldBytes else { return [] }
        var end = self.held.count
        if self.encoding == .base64 {
            self.held.removeAll { !Self.isOfBase64($0) }
            let start = self.held.lastIndex(of: Self.sign).map { $0 + 1 } ?? 0
            end = start + (self.held.count - start) / 4 * 4
        } else if !segment.beginsLine {
            end = self.held.suffix(2).firstIndex(of: Self.sign) ?? end
        }
        defer { self.held.removeFirst(end) }
        return self.decode(self.held[..<end])
    }

    mutating func finish(isAtBoundary: Bool) -> [UInt8] {
        var rest = self.held[...]
        self.held = []
        if isAtBoundary, rest.last == 0x0A {
            rest = rest.dropLast(rest.dropLast().last == 0x0D ? 2 : 1)
            if self.encoding == .quotedPrintable, rest.last == Self.sign { rest = rest.dropLast() }
        }
        return self.decode(rest)
    }

    private static func isOfBase64(_ byte: UInt8) -> Bool {
        if (byte | 0x20) &- 0x61 < 26 || Syntax.isDigit(byte) { return true }
        return byte == UInt8(ascii: "+") || byte == UInt8(ascii: "/") || byte == Self.sign
    }

    private func decode(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        switch self.encoding {
        case .base64: Base64.decodeLeniently(bytes)
        case .quotedPrintable: QuotedPrintable.decode(bytes)
        case .plain, .unknown: Array(bytes)
        }
    }
}
