// PlaceholderSearch.swift - finds the mark where Amazon SES would put an unsubscribe link.
//
// Takes     a message in pieces of any size. It finds the mark in plain text, quoted-printable and
//           base64 without reading MIME, so also in an attachment.
// Hot path  a line end cuts the mark at most once, so 11 of its bytes stand together. Looking at 4
//           bytes of every 8 is then enough; only the bytes around a hit are matched (Shift-And).

import Primitives

/// Searches one message; make another for the next.
package struct PlaceholderSearch: Sendable {
    private struct Patterns {
        /// Each byte of each form of the mark has a bit. These are the bits of each byte value.
        var places = [UInt128](repeating: 0, count: 256)
        var firsts: UInt128 = 0
        var lasts: UInt128 = 0
        /// A bit for the hash of any four bytes that follow each other in a form.
        var samples = [UInt8](repeating: 0, count: 1 << 13)

        init() {
            // Without its braces, which templates escape within a link.
            let mark = Array("amazonSESUnsubscribeUrl".utf8)
            var bit: UInt128 = 1
            for form in [mark] + (0..<3).map({ Base64.encode(Array(mark[$0..<$0 + 21])) }) {
                self.firsts |= bit
                for byte in form {
                    self.places[Int(byte)] |= bit
                    bit <<= 1
                }
                self.lasts |= bit >> 1
                for at in 0...form.count - 4 {
                    let hash = form.withUnsafeBytes { Self.hash($0, at) }
                    self.samples[hash >> 3] |= 1 << (hash & 7)
                }
            }
        }

        static func hash(_ bytes: UnsafeRawBufferPointer, _ at: Int) -> Int {
            Int((bytes.loadUnaligned(fromByteOffset: at, as: UInt32.self) &* 0x9E37_79B1) >> 16)
        }
    }

    private static let patterns = Patterns()
    /// More than the longest form has, with a line end in it.
    private static let reachBytes = 32

    package private(set) var isFound = false
    /// The places up to which the last bytes match.
    private var matched: UInt128 = 0

    package init() {}

    package mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        let samples = Self.patterns.samples
        var done = self.match(bytes, around: 0, after: 0)
        var at = 0
        while at + 4 <= bytes.count {
            let hash = Patterns.hash(bytes, at)
            if samples[hash >> 3] & (1 << (hash & 7)) != 0 {
                done = self.match(bytes, around: at, after: done)
            }
            at += 8
        }
        _ = self.match(bytes, around: bytes.count, after: done)
    }

    /// Returns up to where the bytes are matched now. No byte is matched twice.
    private mutating func match(_ bytes: UnsafeRawBufferPointer, around at: Int, after done: Int)
        -> Int
    {
        let patterns = Self.patterns
        let start = max(done, at - Self.reachBytes)
        let end = min(bytes.count, at + Self.reachBytes)
        if start > done { self.matched = 0 }
        for byte in bytes[start..<end] {
            if byte == 0x0D || byte == 0x0A || byte == UInt8(ascii: "=") { continue }
            self.matched = (self.matched << 1 | patterns.firsts) & patterns.places[Int(byte)]
            if self.matched & patterns.lasts != 0 { self.isFound = true }
        }
        return end
    }
}
