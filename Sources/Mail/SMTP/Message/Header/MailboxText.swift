// MailboxText.swift - turns a message into the form in which a mailbox stores it.
//
// Takes     a queued message in pieces of any size. It has CR only in front of LF.
// Gives     LF line ends; no Return-Path field, because final delivery writes its own.
// Standard  RFC 5321 §4.4 (exactly one return path).

package struct MailboxText: Sendable {
    private enum State { case lineStart, restOfLine, body }
    private static let returnPath = Array("return-path:".utf8)

    private var state = State.lineStart
    /// The start of a header line, while it may still become "Return-Path:".
    private var held: [UInt8] = []
    private var dropsField = false

    package init() {}

    package mutating func convert(_ bytes: UnsafeRawBufferPointer, into out: inout [UInt8]) {
        for byte in bytes where byte != 0x0D {
            switch self.state {
            case .body: out.append(byte)
            case .lineStart: self.begin(byte, &out)
            case .restOfLine:
                if !self.dropsField { out.append(byte) }
                if byte == 0x0A { self.state = .lineStart }
            }
        }
    }

    package func finish(into out: inout [UInt8]) { out += self.held }

    private mutating func begin(_ byte: UInt8, _ out: inout [UInt8]) {
        let isFirst = self.held.isEmpty
        let matches = Syntax.lower(byte) == Self.returnPath[self.held.count]
        self.held.append(byte)
        if matches && self.held.count < Self.returnPath.count { return }
        let isFolded = isFirst && (byte == 0x20 || byte == 0x09)
        if !isFolded { self.dropsField = matches }
        if !self.dropsField { out += self.held }
        self.held.removeAll(keepingCapacity: true)
        self.state = byte != 0x0A ? .restOfLine : isFirst ? .body : .lineStart
    }
}
