// ExportText.swift - a window that moves over the text of an export, however long that is.
//
// Takes     UTF-8 or UTF-16, with a byte-order mark or none; lines ended by CRLF, LF or CR.
// Gives     UTF-8 with LF, and always a whole row ahead. Bytes of other code pages pass unchanged,
//           since they are mostly in names, which nobody reads here.
// Limits    `rowBytesMax`. The window holds about twice that.

import CommandIO
import Primitives

struct ExportText {
    static let rowBytesMax = 1 << 20
    static let tooLong = "the row is longer than \(rowBytesMax >> 20) MiB"

    private(set) var bytes: [UInt8] = []
    /// The place in `bytes` up to which the text is consumed.
    private(set) var start = 0
    /// The number of the line that contains `start`, counted from 1.
    private(set) var line = 1

    private let source: ExportSource
    private var hasEnded = false
    private var readBytes = 0
    private var form = SavedText.Form.utf8(markBytes: 0)
    /// Half a UTF-16 unit, or half a surrogate pair.
    private var undecoded: [UInt8] = []
    private var followsReturn = false

    init(_ source: ExportSource) throws(CommandFailure) {
        self.source = source
        var head: [UInt8] = []
        while head.count < OtherFormat.headBytes, !self.hasEnded { head += try self.read() }
        self.form = SavedText.form(head)
        switch self.form {
        case .utf8(let markBytes), .utf16(_, let markBytes):
            self.append(Array(head[markBytes...]))
        }
        if let what = OtherFormat.describe(head, text: self.bytes) {
            throw CommandFailure(.badData, "\(source.name) is \(what)")
        }
        try self.fill()
    }

    var isAtEnd: Bool { self.start == self.bytes.count }

    /// The place that no row may pass, with its line end.
    var limit: Int { min(self.bytes.count, self.start + Self.rowBytesMax + 1) }

    /// How much of the source is consumed; nil if its size is not known.
    var share: Double? {
        let width = if case .utf16 = self.form { 2 } else { 1 }
        return self.source.share(ofBytes: self.readBytes - width * (self.bytes.count - self.start))
    }

    /// Afterwards, earlier places in `bytes` are no longer valid.
    mutating func consume(upTo end: Int) throws(CommandFailure) {
        self.line += self.bytes[self.start..<end].count { $0 == .lineFeed }
        self.start = end
        try self.fill()
    }

    func failure(_ what: String) -> CommandFailure {
        CommandFailure(.badData, "\(self.source.name):\(self.line): \(what)")
    }

    private mutating func fill() throws(CommandFailure) {
        if self.start > Self.rowBytesMax {
            self.bytes.removeFirst(self.start)
            self.start = 0
        }
        while !self.hasEnded, self.bytes.count - self.start <= Self.rowBytesMax {
            self.append(try self.read())
        }
    }

    private mutating func read() throws(CommandFailure) -> [UInt8] {
        let piece = try self.source.read()
        self.hasEnded = piece.isEmpty
        self.readBytes += piece.count
        return piece
    }

    private mutating func append(_ piece: [UInt8]) {
        for byte in self.utf8(piece) {
            if byte != .lineFeed || !self.followsReturn {
                self.bytes.append(byte == 0x0D ? .lineFeed : byte)
            }
            self.followsReturn = byte == 0x0D
        }
    }

    private mutating func utf8(_ piece: [UInt8]) -> [UInt8] {
        guard case .utf16(let isBigEndian, _) = self.form else { return piece }
        let all = self.undecoded + piece
        var units = stride(from: 0, to: all.count - 1, by: 2).map { place in
            let (first, second) = (UInt16(all[place]), UInt16(all[place + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }
        if let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
        self.undecoded = Array(all[(2 * units.count)...])
        // A file that was cut within a character must not end with a shorter, valid address.
        if self.hasEnded, !self.undecoded.isEmpty { units.append(0xFFFD) }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }
}

extension UInt8 {
    static let lineFeed: UInt8 = 0x0A
}
