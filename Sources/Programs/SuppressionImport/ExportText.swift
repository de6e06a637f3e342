// ExportText.swift - a window that moves over the text of an export, however long that is.
//
// Takes     whatever `SavedText.Decoder` reads.
// Gives     UTF-8 with LF, and always a whole row ahead. A row that is not UTF-8 is refused when it
//           is consumed.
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
    private var decoder = SavedText.Decoder(head: [])

    init(_ source: ExportSource) throws(CommandFailure) {
        self.source = source
        var head: [UInt8] = []
        while head.count < OtherFormat.headBytes, !self.hasEnded { head += try self.read() }
        self.decoder = SavedText.Decoder(head: head)
        self.append(head)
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
        let width = if case .utf16 = self.decoder.form { 2 } else { 1 }
        return self.source.share(ofBytes: self.readBytes - width * (self.bytes.count - self.start))
    }

    /// Afterwards, earlier places in `bytes` are no longer valid.
    mutating func consume(upTo end: Int) throws(CommandFailure) {
        let consumed = self.bytes[self.start..<end]
        if consumed.contains(where: { $0 >= 0x80 }),
            String(validating: consumed, as: UTF8.self) == nil
        {
            let fault = SavedText.fault(inUTF8: consumed)
            self.line += fault.line - 1
            throw self.failure("\(fault.what); save the file as CSV in UTF-8")
        }
        self.line += consumed.count { $0 == .lineFeed }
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
        self.decoder.append(piece, isLast: self.hasEnded, to: &self.bytes)
    }
}

extension UInt8 {
    static let lineFeed: UInt8 = 0x0A
}
