// TransferEncoding.swift - base64 and quoted-printable for the content of messages, at speed.
//
// Unsafe    the inner loops are in C, and work on borrowed bytes.
// Standard  RFC 2045 §6.7, §6.8.

import CText

/// Base64 as programs write it: with or without line ends and padding. Blanks are refused, so that
/// a text that was never encoded does not pass.
package struct Base64Text: Equatable, Sendable {
    package struct Fault: Error, Equatable {
        package let offset: Int
    }

    /// Only digits, without padding.
    private var digits: Substring

    package init(_ text: String) throws(Fault) {
        var text = text
        let (run, isAll) = text.withUTF8 { bytes in
            let run = posthouse_base64_digits(bytes.baseAddress, bytes.count)
            return (run, bytes[run...].allSatisfy { $0 == UInt8(ascii: "=") })
        }
        if isAll {
            self.digits = text[..<text.utf8.index(text.startIndex, offsetBy: run)]
        } else {
            self.digits = try text.withUTF8(Self.joined).get()[...]
        }
        guard self.digits.utf8.count % 4 != 1 else { throw Fault(offset: text.utf8.count) }
    }

    private static func joined(_ bytes: UnsafeBufferPointer<UInt8>) -> Result<String, Fault> {
        var at = 0
        let digits = String(unsafeUninitializedCapacity: bytes.count) { out in
            guard let source = bytes.baseAddress, let target = out.baseAddress else { return 0 }
            var count = 0
            while at < bytes.count {
                let run = posthouse_base64_digits(source + at, bytes.count - at)
                (target + count).update(from: source + at, count: run)
                (at, count) = (at + run, count + run)
                guard at < bytes.count, source[at] == 10 || source[at] == 13 else { break }
                at += 1
            }
            return count
        }
        let fault = bytes[at...].firstIndex { $0 != UInt8(ascii: "=") && $0 != 10 && $0 != 13 }
        return fault.map { .failure(Fault(offset: $0)) } ?? .success(digits)
    }

    package func starts(with digits: String) -> Bool { self.digits.utf8.starts(with: digits.utf8) }

    package var byteCount: Int { self.digits.utf8.count * 3 / 4 }

    package var bytes: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: self.byteCount) { out, count in
            count = self.decode(into: UnsafeMutableRawBufferPointer(out))
        }
    }

    /// - Returns: `byteCount`, for which `out` must have room.
    package func decode(into out: UnsafeMutableRawBufferPointer) -> Int {
        invariant(out.count >= self.byteCount, "the caller has made room")
        var digits = self.digits
        return digits.withUTF8 {
            posthouse_base64_decode($0.baseAddress, $0.count, out.baseAddress)
        }
    }

    private static let columns = 76

    /// The length of the padded text in lines, with CRLF between them.
    package var wrappedCount: Int {
        let padded = (self.digits.utf8.count + 3) / 4 * 4
        return padded + max(0, padded - 1) / Self.columns * 2
    }

    /// - Returns: `wrappedCount`, for which `out` must have room.
    package func wrap(into out: UnsafeMutableRawBufferPointer) -> Int {
        var digits = self.digits
        let total = self.wrappedCount
        invariant(out.count >= total, "the caller has made room")
        digits.withUTF8 { bytes in
            guard let source = bytes.baseAddress, let target = out.baseAddress else { return }
            var (at, end) = (0, 0)
            while at < bytes.count {
                if at > 0 { (out[end], out[end + 1], end) = (13, 10, end + 2) }
                let run = min(Self.columns, bytes.count - at)
                (target + end).copyMemory(from: source + at, byteCount: run)
                (at, end) = (at + run, end + run)
            }
            for pad in end..<total { out[pad] = UInt8(ascii: "=") }
        }
        return total
    }
}

/// Encodes one text, in as many steps as its room demands. LF and CRLF both become CRLF.
package struct QuotedPrintableWriter {
    /// A step with less room does nothing.
    package static let roomMin = 32

    private var text: String
    private var read = 0
    private var column = 0

    package init(_ text: String) { self.text = text }

    package var unreadBytes: Int { self.text.utf8.count - self.read }

    /// - Returns: the bytes written.
    package mutating func write(into out: UnsafeMutableRawBufferPointer) -> Int {
        var column = self.column
        let start = self.read
        let step = self.text.withUTF8 { bytes in
            posthouse_quoted_printable(
                bytes.baseAddress?.advanced(by: start), bytes.count - start, out.baseAddress,
                out.count, &column)
        }
        (self.read, self.column) = (start + step.read, column)
        return step.written
    }
}
