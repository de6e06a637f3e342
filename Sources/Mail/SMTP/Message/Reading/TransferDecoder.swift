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
    private let isUUEncoded: Bool

    init(_ encoding: MIMEReader.Encoding, isUUEncoded: Bool = false) {
        self.encoding = encoding
        self.isUUEncoded = isUUEncoded
    }

    /// Returns some of what came before this segment, which may be the last.
    mutating func take(_ segment: LineCutter.Segment) -> [UInt8] {
        if self.isUUEncoded { return Self.uudecode(segment.text) }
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

    /// Each character has six bits, and the first one counts the line's bytes. The lines `begin`
    /// and `end` start outside that alphabet. Trailing spaces may have been lost.
    private static func uudecode(_ line: ArraySlice<UInt8>) -> [UInt8] {
        guard let first = line.first, (0x21..<0x60).contains(first) else { return [] }
        func digit(_ place: Int) -> Int {
            Int(((line.dropFirst(place).first ?? 0x20) &- 0x20) & 63)
        }
        return (0..<digit(0)).map { index -> UInt8 in
            let place: Int = 1 + index * 4 / 3
            let bits: Int = digit(place) * 64 + digit(place + 1)
            let spare: Int = 4 - index % 3 * 2
            return UInt8(truncatingIfNeeded: bits >> spare)
        }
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
