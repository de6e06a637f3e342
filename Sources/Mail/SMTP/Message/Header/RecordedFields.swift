// RecordedFields.swift - takes From and Subject out of a message that streams in, for its events.
//
// Takes     the content from its first byte, in pieces of any size.
// Hot path  stops after the last field that is wanted. From's address costs no allocation.

package import Primitives

package struct RecordedFields {
    package enum Limit {
        /// A longer subject is cut, and ends with an ellipsis.
        package static let subjectBytes = 300
        /// The part of the field that is decoded.
        static let rawSubjectBytes = 2048
        package static let nameBytes = 100
        static let addressBytes = 320
    }

    private enum State { case lineStart, name, value, done }
    private enum Field { case other, from, subject }

    private var state = State.done
    private var field = Field.other
    /// The last eight bytes of the field's name, in lower case.
    private var name: UInt64 = 0
    private var awaitsFrom = false
    private var awaitsSubject = false
    private var keepsName = false
    /// A From that is longer is not recorded.
    private var from = InlineArray<768, UInt8>(repeating: 0)
    private var fromBytes = 0
    private var subject: [UInt8] = []
    private var hasSubject = false

    package init() {}

    /// Forgets the last message.
    package mutating func begin(keepingSubject: Bool) {
        self.state = .lineStart
        self.field = .other
        self.awaitsFrom = true
        self.awaitsSubject = keepingSubject
        self.keepsName = keepingSubject
        self.fromBytes = 0
        if self.hasSubject { self.subject.removeAll(keepingCapacity: true) }
        self.hasSubject = false
    }

    package mutating func scan(_ bytes: UnsafeRawBufferPointer) {
        var at = 0
        while at < bytes.count {
            switch self.state {
            case .done: return
            case .lineStart: self.beginLine(with: Syntax.lower(bytes[at]))
            case .name:
                self.takeName(bytes[at])
                at += 1
            case .value:
                let end = ByteSearch.lineFeed(bytes, from: at)
                if self.field != .other { self.take(bytes.part(at..<(end ?? bytes.count))) }
                guard let end else { return }
                self.state = .lineStart
                at = end + 1
            }
        }
    }

    private mutating func beginLine(with byte: UInt8) {
        self.state = .value
        if Syntax.isBlank(byte) { return }
        self.field = .other
        self.name = 0
        if byte == 0x0D || byte == 0x0A || !self.awaitsFrom && !self.awaitsSubject {
            self.state = .done
        } else if byte == UInt8(ascii: "f") || byte == UInt8(ascii: "s") {
            self.state = .name
        }
    }

    private mutating func takeName(_ byte: UInt8) {
        if byte == 0x0A { self.state = .lineStart }
        guard byte == UInt8(ascii: ":") else {
            if byte > 0x20 { self.name = self.name << 8 | UInt64(Syntax.lower(byte)) }
            return
        }
        self.state = .value
        // "from" and "subject" as numbers.
        if self.name == 0x6672_6F6D, self.awaitsFrom {
            self.field = .from
            self.awaitsFrom = false
        } else if self.name == 0x73_7562_6A65_6374, self.awaitsSubject {
            self.field = .subject
            self.awaitsSubject = false
            self.hasSubject = true
        }
    }

    private mutating func take(_ line: UnsafeRawBufferPointer) {
        let part = line.last == 0x0D ? line.part(0..<line.count - 1) : line
        if self.field == .subject {
            let room = Limit.rawSubjectBytes - self.subject.count
            return self.subject.append(contentsOf: part.part(0..<min(room, part.count)))
        }
        let start = self.fromBytes
        self.fromBytes += part.count
        withUnsafeMutableBytes(of: &self.from) { room in
            guard start + part.count <= room.count else { return }
            UnsafeMutableRawBufferPointer(rebasing: room[start...]).copyMemory(from: part)
        }
    }

    /// The relay gives this From to a message that has none.
    package mutating func supply(from value: UnsafeRawBufferPointer) {
        self.field = .from
        self.fromBytes = 0
        self.take(value)
    }

    /// Sets the facts `author`, `authorName` and `subject`, as far as the message has them.
    package mutating func put(into facts: inout Facts<MessageFact>, sender: String) {
        if self.hasSubject {
            Self.put(self.subject, as: .subject, most: Limit.subjectBytes, into: &facts)
        }
        let count = self.fromBytes
        let keepsName = self.keepsName
        var sender = sender
        withUnsafeBytes(of: &self.from) { room in
            guard count <= room.count else { return }
            var mailboxes = Mailboxes(room.part(0..<count), isAuthor: true)
            guard let mailbox = mailboxes.next(), case let span = mailbox.address,
                (1...Limit.addressBytes).contains(span.count)
            else { return }
            let isSender = sender.withUTF8 { room.part(span).order(.init($0)) == 0 }
            facts.set(.author, bytes: room.part(isSender ? 0..<0 : span))
            if keepsName { Self.putName(room.part(mailbox.name), into: &facts) }
        }
    }

    private static func putName(
        _ words: UnsafeRawBufferPointer, into facts: inout Facts<MessageFact>
    ) {
        let name = AddressField.unquoted(words)
        guard !name.allSatisfy(Syntax.isBlank) else { return }
        Self.put(name, as: .authorName, most: Limit.nameBytes, into: &facts)
    }

    private static func put(
        _ value: [UInt8], as fact: MessageFact, most: Int, into facts: inout Facts<MessageFact>
    ) {
        let isPlain =
            value.count <= most
            && value.allSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "=") }
        if isPlain {
            return value[...].trimmed.withUnsafeBytes { facts.set(fact, bytes: $0) }
        }
        var raw = value
        let isCut = raw.count == Limit.rawSubjectBytes
        // Half a character would make all of it count as another charset.
        if isCut { Self.cut(&raw, to: raw.count - 1) }
        var text = HeaderText.decoded(raw).utf8.map { $0 < 0x20 || $0 == 0x7F ? 0x20 : $0 }
        if isCut || text.count > most {
            Self.cut(&text, to: most - "…".utf8.count)
            text += "…".utf8
        }
        facts[bytes: fact] = text
    }

    /// Cuts between two characters of UTF-8.
    private static func cut(_ text: inout [UInt8], to most: Int) {
        guard text.count > most else { return }
        var end = most
        while end > most - 3, text[end] & 0xC0 == 0x80 { end -= 1 }
        text.removeLast(text.count - end)
    }
}
