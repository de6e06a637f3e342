// SavedText.swift - decodes and normalizes a text file saved by any editor.
//
// Takes     the file's bytes: UTF-8 or UTF-16, with a byte-order mark or none; lines ended by CRLF,
//           LF or CR.
// Gives     the text with LF line ends and no byte-order mark, or the unreadable line and the
//           likely cause. Code pages are ambiguous, so they are never guessed.
// Standard  Unicode 15 §23.8 (the byte-order mark).

package enum SavedText {
    package struct Fault: Error, Hashable, Sendable {
        /// Counts from 1.
        package var line: Int
        package var what: String

        package init(line: Int, what: String) {
            self.line = line
            self.what = what
        }
    }

    package enum Form {
        case utf8(markBytes: Int)
        case utf16(isBigEndian: Bool, markBytes: Int)
    }

    package static func read(_ bytes: [UInt8]) throws(Fault) -> String {
        switch Self.form(bytes) {
        case .utf8(let markBytes):
            let text = Self.withUsualLines(bytes[markBytes...])
            guard let result = String(validating: text, as: UTF8.self) else {
                throw Self.fault(in: text)
            }
            return result
        case .utf16(let isBigEndian, let markBytes):
            return try Self.utf16(bytes[markBytes...], isBigEndian)
        }
    }

    /// For the files of other programs, which take any bytes: old ones have comments in Latin-1.
    /// What cannot be decoded becomes U+FFFD.
    package static func readLeniently(_ bytes: [UInt8]) -> String {
        do {
            return try Self.read(bytes)
        } catch {
            let start = if case .utf8(let markBytes) = Self.form(bytes) { markBytes } else { 0 }
            return String(decoding: Self.withUsualLines(bytes[start...]), as: UTF8.self)
        }
    }

    /// The one value in a file, such as a secret: the first line that is not blank, trimmed.
    /// "" if there is none.
    package static func firstLine(_ bytes: [UInt8]) throws(Fault) -> String {
        try Self.read(bytes).split(separator: "\n").lazy.map(Self.trimmed).first { !$0.isEmpty }
            ?? ""
    }

    /// Removes from both ends what cannot be seen, and comes along when text is pasted or files
    /// are joined: white space, zero-width spaces and byte-order marks.
    package static func trimmed(_ text: Substring) -> String {
        let isUnseen = { (scalar: Unicode.Scalar) in
            scalar.properties.isWhitespace || scalar == "\u{200B}" || scalar == "\u{FEFF}"
        }
        var scalars = text.unicodeScalars.drop(while: isUnseen)
        while let last = scalars.last, isUnseen(last) { scalars.removeLast() }
        return String(scalars)
    }

    /// Whether the file has neither a byte-order mark nor UTF-16 encoding.
    package static func isPlain(_ bytes: [UInt8]) -> Bool {
        if case .utf8(markBytes: 0) = Self.form(bytes) { return true }
        return false
    }

    /// Detects the encoding. Without a mark, a zero byte in the first character indicates UTF-16.
    package static func form(_ bytes: [UInt8]) -> Form {
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { return .utf8(markBytes: 3) }
        if bytes.starts(with: [0xFF, 0xFE]) { return .utf16(isBigEndian: false, markBytes: 2) }
        if bytes.starts(with: [0xFE, 0xFF]) { return .utf16(isBigEndian: true, markBytes: 2) }
        guard bytes.count >= 2, (bytes[0] == 0) != (bytes[1] == 0) else {
            return .utf8(markBytes: 0)
        }
        return .utf16(isBigEndian: bytes[0] == 0, markBytes: 0)
    }

    private static func withUsualLines(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        guard bytes.contains(0x0D) else { return Array(bytes) }
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var previous: UInt8 = 0
        for byte in bytes {
            if byte == 0x0D {
                result.append(0x0A)
            } else if byte != 0x0A || previous != 0x0D {
                result.append(byte)
            }
            previous = byte
        }
        return result
    }

    private static func utf16(
        _ bytes: ArraySlice<UInt8>, _ isBigEndian: Bool
    ) throws(Fault) -> String {
        var units: [UInt16] = []
        units.reserveCapacity(bytes.count / 2)
        for at in stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2) {
            let (first, second) = (UInt16(bytes[at]), UInt16(bytes[at + 1]))
            units.append(isBigEndian ? first << 8 | second : second << 8 | first)
        }
        guard bytes.count % 2 == 0, let text = String(validating: units, as: UTF16.self) else {
            let lines = units.split(separator: 0x0A, omittingEmptySubsequences: false)
            let line = lines.firstIndex { String(validating: $0, as: UTF16.self) == nil }
            throw Fault(line: (line ?? lines.count - 1) + 1, what: "broken UTF-16")
        }
        return String(decoding: Self.withUsualLines(Array(text.utf8)[...]), as: UTF8.self)
    }

    /// Reports the first line that is not UTF-8, with its first non-ASCII byte.
    private static func fault(in text: [UInt8]) -> Fault {
        var number = 0
        for line in text.split(separator: 0x0A, omittingEmptySubsequences: false) {
            number += 1
            if String(validating: line, as: UTF8.self) != nil { continue }
            let byte = line.first { $0 >= 0x80 } ?? 0
            let digits = String(byte, radix: 16, uppercase: true)
            return Fault(
                line: number,
                what: "not UTF-8 (byte \(digits); saved as windows-1252 or another code page?)")
        }
        return Fault(line: number, what: "not UTF-8")
    }
}
