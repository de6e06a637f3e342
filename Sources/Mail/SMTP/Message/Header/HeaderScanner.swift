// HeaderScanner.swift - inspects the header while the message streams in.
//
// Takes     the content from its first byte, in pieces of any size; line ends are CRLF.
// Gives     which fields there are, how many Received fields, whether there is a header at all.
// Never     stores anything except the current field name, the first Message-ID and List-Id,
//           the time in Date, and a hash of the Subject.
// Limits    `Limit.messageIDBytes`; what is longer is cut.
// Standard  RFC 5322 §2.1, §2.2; RFC 5321 §6.3 (loops).
//
// Malformed lines after the first field are skipped. Other parsers may find a Date or Message-ID
// after such a line, so those fields count as present.

package import Primitives

/// Scans one message; make another for the next.
package struct HeaderScanner: Sendable {
    /// Received fields (RFC 5321 §6.3).
    package private(set) var receivedCount = 0
    package private(set) var hasDate = false
    /// The time in the first Date field; nil if there is none, or if it cannot be read.
    package var date: WallTime? { self.dateReader.time }
    /// White space does not count, so the folding of the field does not matter.
    package var subjectHash: UInt64 { self.subject.value }
    package private(set) var hasMessageID = false
    package private(set) var hasFrom = false
    private var replyToCount = 0
    package var hasReplyTo: Bool { self.replyToCount > 0 }
    /// The number of Reply-To fields; nil until the header has ended.
    package var replyToFields: Int? { self.isDone ? self.replyToCount : nil }
    /// The first Message-ID with its angle brackets; nil: none, or an empty one.
    package var messageID: String? { self.identifier.text }
    /// Makes `messageID` the only fact, without allocating. Returns false if there is none.
    package func putMessageID(into facts: inout Facts<MessageFact>) -> Bool {
        self.identifier.put(into: &facts)
    }
    /// The first TLS-Required field says "No" (RFC 8689 §3).
    package var waivesTLSPolicy: Bool { self.tlsRequired == 0x6E6F }
    package private(set) var lists = ListFields()
    /// A byte above 127 in the header (RFC 6532).
    package private(set) var hasUTF8 = false
    /// The first line is not a field, so an empty line must follow the fields we prepend.
    package private(set) var isHeaderless = false
    /// The header is over; nothing more is learnt from what follows.
    package private(set) var isDone = false

    private enum State: UInt8 {
        case lineStart
        case name
        /// Blanks between name and colon (RFC 5322 §4.5.8: obsolete, but met).
        case nameBlanks
        case rest
        /// A CR at the start of a line: the empty line, if LF follows.
        case emptyLine
    }
    private var state = State.lineStart
    private var isFirstLine = true
    /// The first 16 bytes of the name in lower case, the first one highest; and its length.
    private var nameHigh: UInt64 = 0
    private var nameLow: UInt64 = 0
    private var nameBytes = 0
    /// The last bytes of a name that has more than 16.
    private var nameEnd: UInt64 = 0
    private var identifier = MessageIDText()
    /// The last bytes of the first TLS-Required field, in lower case and without blanks.
    private var tlsRequired: UInt32 = 0
    private var isInTLSRequired = false
    private var dateReader = DateReader()
    private var subject = StableHash()
    private var isInSubject = false

    package enum Limit {
        /// Bytes of a Message-ID that are kept. Those in use have up to 150.
        package static let messageIDBytes = 200
    }

    package init() {}

    /// Reads on; once `isDone`, costs nothing.
    package mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        var at = 0
        while at < bytes.count && !self.isDone {
            if self.state == .rest {
                at = self.skipRest(bytes, from: at)
            } else {
                self.take(bytes[at])
                at += 1
            }
        }
    }

    /// The content has ended.
    package mutating func finish() {
        guard !self.isDone else { return }
        if self.isFirstLine { self.isHeaderless = true }
        self.isDone = true
    }

    private mutating func take(_ byte: UInt8) {
        switch self.state {
        case .lineStart:
            self.nameHigh = 0
            self.nameLow = 0
            self.nameBytes = 0
            switch byte {
            case 0x0D: self.state = .emptyLine
            // A folded line; as the first line it is not a field.
            case 0x20, 0x09:
                if self.isFirstLine { return self.skipLine(byte) }
                self.state = .rest
            case _:
                self.identifier.isOpen = false
                self.isInTLSRequired = false
                (self.dateReader.isOpen, self.isInSubject) = (false, false)
                self.lists.begin(nil)
                self.takeName(byte)
            }
        case .name: self.takeName(byte)
        case .nameBlanks:
            if byte == UInt8(ascii: ":") { return self.endName() }
            if byte != 0x20 && byte != 0x09 { self.skipLine(byte) }
        case .emptyLine:
            self.isDone = true
        case .rest: break
        }
    }

    private mutating func takeName(_ byte: UInt8) {
        if byte == UInt8(ascii: ":") {
            if self.nameBytes == 0 { return self.skipLine(byte) }
            return self.endName()
        }
        if byte == 0x20 || byte == 0x09 {
            self.state = .nameBlanks
            return
        }
        guard byte > 0x20, byte < 0x7F else { return self.skipLine(byte) }
        self.state = .name
        let value = UInt64(Syntax.lower(byte))
        if self.nameBytes < 8 {
            self.nameHigh = self.nameHigh << 8 | value
        } else if self.nameBytes < 16 {
            self.nameLow = self.nameLow << 8 | value
        } else {
            self.nameEnd = self.nameEnd << 8 | value
        }
        self.nameBytes += 1
    }

    private mutating func endName() {
        self.state = .rest
        self.isFirstLine = false
        switch (self.nameBytes, self.nameHigh, self.nameLow) {
        // "received", "date", "message-id", "from", "reply-to", "tls-required", "subject".
        case (8, 0x7265_6365_6976_6564, _): self.receivedCount += 1
        case (4, 0x6461_7465, _): (self.dateReader.isOpen, self.hasDate) = (!self.hasDate, true)
        case (10, 0x6D65_7373_6167_652D, 0x6964):
            self.identifier.isOpen = !self.hasMessageID
            self.hasMessageID = true
        case (4, 0x6672_6F6D, _): self.hasFrom = true
        case (8, 0x7265_706C_792D_746F, _): self.replyToCount += 1
        case (12, 0x746C_732D_7265_7175, 0x6972_6564): self.isInTLSRequired = self.tlsRequired == 0
        case (7, 0x73_7562_6A65_6374, _): self.isInSubject = true
        // "list-id", "list-post", "list-unsubscribe", the same with "-post", "precedence".
        case (7, 0x6C_6973_742D_6964, _): self.lists.begin(.id)
        case (9, 0x6C69_7374_2D70_6F73, 0x74): self.lists.begin(.post)
        case (16, 0x6C69_7374_2D75_6E73, 0x7562_7363_7269_6265): self.lists.begin(.unsubscribe)
        case (21, 0x6C69_7374_2D75_6E73, 0x7562_7363_7269_6265)
        where self.nameEnd & 0xFF_FFFF_FFFF == 0x2D_706F_7374:
            self.lists.begin(.unsubscribePost)
        case (10, 0x7072_6563_6564_656E, 0x6365): self.lists.begin(.precedence)
        case _: break
        }
    }

    /// - Parameter byte: the byte that is invalid in a field name.
    private mutating func skipLine(_ byte: UInt8) {
        if self.isFirstLine {
            self.isHeaderless = true
            self.isDone = true
        } else {
            self.state = byte == 0x0A ? .lineStart : .rest
        }
    }

    /// Skips the rest of the line and returns the offset at which to continue.
    private mutating func skipRest(_ bytes: UnsafeRawBufferPointer, from: Int) -> Int {
        var at = from
        var high: UInt8 = 0
        while at < bytes.count {
            let byte = bytes[at]
            high |= byte
            at += 1
            if self.identifier.isOpen { self.identifier.take(byte) }
            if byte == 0x0A {
                self.state = .lineStart
                break
            }
        }
        if high >= 0x80 { self.hasUTF8 = true }
        if self.isInTLSRequired {
            for byte in bytes[from..<at] where byte > 0x20 {
                self.tlsRequired = self.tlsRequired << 8 | UInt32(Syntax.lower(byte))
            }
        }
        if self.dateReader.isOpen {
            for byte in bytes[from..<at] where self.dateReader.isOpen { self.dateReader.take(byte) }
        }
        if self.isInSubject {
            for byte in bytes[from..<at] where byte > 0x20 { self.subject.add(UInt64(byte)) }
        }
        if self.lists.current != nil { self.lists.take(bytes[from..<at]) }
        return at
    }
}

/// A Message-ID value without whitespace (RFC 5322 §3.6.4). Stored inline to avoid an allocation,
/// because most are never read.
private struct MessageIDText: Sendable {
    /// The field is being read.
    var isOpen = false
    private var count = 0
    private var bytes = InlineArray<200, UInt8>(repeating: 0)

    mutating func take(_ byte: UInt8) {
        guard byte > 0x20, self.count < HeaderScanner.Limit.messageIDBytes else { return }
        self.bytes[self.count] = byte
        self.count += 1
        if byte == UInt8(ascii: ">") { self.isOpen = false }
    }

    func put(into facts: inout Facts<MessageFact>) -> Bool {
        guard self.count > 0 else { return false }
        withUnsafeBytes(of: self.bytes) {
            let text = UnsafeRawBufferPointer(start: $0.baseAddress, count: self.count)
            facts.reset(to: .messageID, bytes: text)
        }
        return true
    }

    var text: String? {
        guard self.count > 0 else { return nil }
        // Subscripting the inline array in the closure would copy all of it for each byte.
        let span = self.bytes.span
        return String(decoding: (0..<self.count).map { span[$0] }, as: UTF8.self)
    }
}
