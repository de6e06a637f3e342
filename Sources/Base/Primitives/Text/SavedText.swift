// SavedText.swift - the one reader of text that people have saved, pasted or put in a variable.
//
// A file can look right in an editor and still hold other bytes than its author meant. For example,
// `cat a.txt b.txt` joins two lists from Windows, and leaves a byte-order mark before the first
// address of b.txt. A reader that splits at line feeds takes the mark for a part of the address, so
// the entry never matches. Every line-based input therefore goes through this type, in three steps:
//
// 1. This file decodes the bytes: UTF-8 or UTF-16, with or without a byte-order mark, and with
//    lines that end in CRLF, LF or CR. Other encodings are reported with their line.
// 2. SavedText+Lines.swift cuts the text into numbered lines and removes comments.
// 3. SavedText+Invisible.swift removes invisible characters from the edges of a line, and describes
//    those that remain inside, so that the caller can warn.
//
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

    /// Returns the text with LF line ends and without a byte-order mark.
    ///
    /// - Throws: the first line that cannot be decoded, with the likely cause.
    package static func read(_ bytes: [UInt8]) throws(Fault) -> String {
        let (text, isBrokenUTF16) = Self.decode(bytes)
        if !isBrokenUTF16, let result = String(validating: text, as: UTF8.self) { return result }
        guard isBrokenUTF16 else { throw Self.fault(inUTF8: text[...]) }
        let lines = text.split(separator: 0x0A, omittingEmptySubsequences: false)
        let index = lines.firstIndex { $0.firstRange(of: "\u{FFFD}".utf8) != nil }
        throw Fault(line: (index ?? 0) + 1, what: "broken UTF-16")
    }

    /// Describes the first line that is not UTF-8, in a text that has such a line.
    package static func fault(inUTF8 text: ArraySlice<UInt8>) -> Fault {
        let lines = text.split(separator: 0x0A, omittingEmptySubsequences: false)
        let index = lines.firstIndex { String(validating: $0, as: UTF8.self) == nil } ?? 0
        let byte = String(lines[index].first { $0 >= 0x80 } ?? 0, radix: 16, uppercase: true)
        return Fault(line: index + 1, what: "not UTF-8 (byte \(byte); \(Self.codePageHint))")
    }

    /// Reads the files of other programs, which accept any bytes: old files often have comments in
    /// Latin-1. Bytes that cannot be decoded become U+FFFD, which `flaw(in:)` reports.
    package static func readLeniently(_ bytes: [UInt8]) -> String {
        String(decoding: Self.decode(bytes).text, as: UTF8.self)
    }

    /// Whether the file has neither a byte-order mark nor UTF-16 encoding.
    package static func isPlain(_ bytes: [UInt8]) -> Bool {
        if case .utf8(markBytes: 0) = Self.form(bytes) { return true }
        return false
    }

    /// Detects the encoding. Without a mark, a zero byte in the first character indicates UTF-16.
    /// Stored settings keep their files byte for byte, so such a file must remain readable.
    package static func form(_ bytes: [UInt8]) -> Form {
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { return .utf8(markBytes: 3) }
        if bytes.starts(with: [0xFF, 0xFE]) { return .utf16(isBigEndian: false, markBytes: 2) }
        if bytes.starts(with: [0xFE, 0xFF]) { return .utf16(isBigEndian: true, markBytes: 2) }
        guard bytes.count >= 2, (bytes[0] == 0) != (bytes[1] == 0) else {
            return .utf8(markBytes: 0)
        }
        return .utf16(isBigEndian: bytes[0] == 0, markBytes: 0)
    }

    static let codePageHint = "saved as windows-1252 or another code page?"

    private static func decode(_ bytes: [UInt8]) -> (text: [UInt8], isBrokenUTF16: Bool) {
        var decoder = Decoder(head: bytes)
        var text: [UInt8] = []
        decoder.append(bytes, isLast: true, to: &text)
        return (text, decoder.isBrokenUTF16)
    }
}

extension SavedText {
    /// Converts a file piece by piece, so that a file of any length needs little memory.
    package struct Decoder {
        package let form: Form
        /// True after invalid UTF-16 was replaced by U+FFFD.
        private(set) var isBrokenUTF16 = false

        private var markBytesLeft: Int
        /// Half of a UTF-16 unit, or half of a surrogate pair, at the end of the last piece.
        private var undecoded: [UInt8] = []
        private var followsReturn = false

        /// - Parameter head: the beginning of the file, which is only inspected here.
        package init(head: [UInt8]) {
            self.form = SavedText.form(head)
            switch self.form {
            case .utf8(let markBytes), .utf16(_, let markBytes): self.markBytesLeft = markBytes
            }
        }

        /// Appends the next piece as UTF-8 with LF line ends. Bytes of code pages pass unchanged.
        package mutating func append(_ piece: [UInt8], isLast: Bool, to text: inout [UInt8]) {
            let content = piece.dropFirst(self.markBytesLeft)
            self.markBytesLeft -= piece.count - content.count
            let bytes = self.utf8(content, isLast: isLast)
            guard self.followsReturn || bytes.contains(0x0D) else {
                return text.append(contentsOf: bytes)
            }
            for byte in bytes {
                if byte != 0x0A || !self.followsReturn { text.append(byte == 0x0D ? 0x0A : byte) }
                self.followsReturn = byte == 0x0D
            }
        }

        private mutating func utf8(_ piece: ArraySlice<UInt8>, isLast: Bool) -> ArraySlice<UInt8> {
            guard case .utf16(let isBigEndian, _) = self.form else { return piece }
            let all = self.undecoded + Array(piece)
            var units = stride(from: 0, to: all.count - 1, by: 2).map { place in
                let (first, second) = (UInt16(all[place]), UInt16(all[place + 1]))
                return isBigEndian ? first << 8 | second : second << 8 | first
            }
            if let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
            self.undecoded = Array(all[(2 * units.count)...])
            // A file that was cut within a character must not end with a shorter, valid address.
            if isLast, !self.undecoded.isEmpty {
                units.append(0xFFFD)
                self.isBrokenUTF16 = true
            }
            if let text = String(validating: units, as: UTF16.self) { return ArraySlice(text.utf8) }
            self.isBrokenUTF16 = true
            return ArraySlice(String(decoding: units, as: UTF16.self).utf8)
        }
    }
}
