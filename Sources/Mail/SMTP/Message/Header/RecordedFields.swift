// RecordedFields.swift - extracts From, Reply-To and Subject while a message streams in.
//
// People search the history by author and subject, and an erasure must find a person's address in
// Reply-To. Neither should have to read the content. So admission copies these fields from the
// outgoing header into the envelope's metadata, called facts. The subject is decoded here, because
// the replicated queue must not depend on the charsets that a machine has installed.
//
// For example, `Subject: =?utf-8?q?Caf=C3=A9?=` is stored as "Café". A From address that equals the
// envelope sender is stored as an empty fact, which takes two bytes.
//
// The scan runs for every message, so it stops after the last field that it needs. The address in
// From and a single address in Reply-To cost no allocation. Pieces may have any size.

package import Primitives

package struct RecordedFields {
    /// These are the ASCII bytes of "reply-to", packed like `name`.
    private static let packedReplyTo: UInt64 = 0x7265_706C_792D_746F

    package enum Limit {
        /// A longer subject is cut, and ends with an ellipsis.
        package static let subjectBytes = 300
        /// Only this many bytes of the Subject field are decoded.
        static let rawSubjectBytes = 2048
        package static let nameBytes = 100
        /// The limit for From's address, and for all addresses of Reply-To together.
        package static let addressBytes = 320
        /// The limit for the Reply-To fields as they are written.
        static let rawReplyToBytes = 2048
    }

    private enum State { case lineStart, name, value, done }
    private enum Field { case other, from, replyTo, subject }

    private var state = State.done
    private var field = Field.other
    /// The last eight bytes of the field's name, in lower case.
    private var name: UInt64 = 0
    private var nameBytes = 0
    private var awaitsFrom = false
    private var awaitsSubject = false
    private var keepsName = false
    private var keepsReplyTo = false
    /// The Reply-To fields that have been read, and how many the header has at most.
    private var replyToFields = (seen: 0, all: 0)
    /// A From that is longer is not recorded.
    private var from = InlineArray<768, UInt8>(repeating: 0)
    private var fromBytes = 0
    private var subject: [UInt8] = []
    private var hasSubject = false
    /// The values of all Reply-To fields, with commas between them. It is cut just above its limit.
    private var replyTo: [UInt8] = []

    package init() {}

    /// Forgets the last message.
    package mutating func begin(keepingSubject: Bool, keepingReplyTo: Bool = true) {
        self.keepsReplyTo = keepingReplyTo
        self.replyToFields = (0, keepingReplyTo ? .max : 0)
        self.state = .lineStart
        self.field = .other
        self.awaitsFrom = true
        self.awaitsSubject = keepingSubject
        self.keepsName = keepingSubject
        self.fromBytes = 0
        if self.hasSubject { self.subject.removeAll(keepingCapacity: true) }
        self.hasSubject = false
        if !self.replyTo.isEmpty { self.replyTo.removeAll(keepingCapacity: true) }
    }

    package var isDone: Bool { self.state == .done }

    /// - Parameter replyToFields: see `HeaderScanner.replyToFields`. Without that number, the scan
    ///   must go on to the end of the header.
    package mutating func scan(_ bytes: UnsafeRawBufferPointer, replyToFields: Int? = nil) {
        if let replyToFields, self.keepsReplyTo { self.replyToFields.all = replyToFields }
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
        self.nameBytes = 0
        let awaitsReplyTo = self.replyToFields.seen < self.replyToFields.all
        let awaitsField = self.awaitsFrom || self.awaitsSubject || awaitsReplyTo
        if byte == 0x0D || byte == 0x0A || !awaitsField {
            self.state = .done
        } else if byte == UInt8(ascii: "f") || byte == UInt8(ascii: "r") && awaitsReplyTo
            || byte == UInt8(ascii: "s") && self.awaitsSubject
        {
            self.state = .name
        }
    }

    private mutating func takeName(_ byte: UInt8) {
        if byte == 0x0A { self.state = .lineStart }
        guard byte == UInt8(ascii: ":") else {
            guard byte > 0x20 else { return }
            self.name = self.name << 8 | UInt64(Syntax.lower(byte))
            self.nameBytes += 1
            return
        }
        self.state = .value
        // The numbers are the bytes of "from", "subject" and "reply-to".
        if self.name == 0x6672_6F6D, self.awaitsFrom {
            self.field = .from
            self.awaitsFrom = false
        } else if self.name == 0x73_7562_6A65_6374, self.awaitsSubject {
            self.field = .subject
            self.awaitsSubject = false
            self.hasSubject = true
        } else if self.name == Self.packedReplyTo, self.nameBytes == 8 {
            self.field = .replyTo
            self.replyToFields.seen += 1
            if (1...Limit.rawReplyToBytes).contains(self.replyTo.count) {
                self.replyTo.append(UInt8(ascii: ","))
            }
        }
    }

    private mutating func take(_ line: UnsafeRawBufferPointer) {
        let part = line.last == 0x0D ? line.part(0..<line.count - 1) : line
        if self.field == .subject {
            let room = Limit.rawSubjectBytes - self.subject.count
            return self.subject.append(contentsOf: part.part(0..<min(room, part.count)))
        }
        if self.field == .replyTo {
            let room = Limit.rawReplyToBytes + 1 - self.replyTo.count
            return self.replyTo.append(contentsOf: part.part(0..<min(room, part.count)))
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

    /// Sets the facts `author`, `authorName`, `subject` and `replyTo`, as far as the message has
    /// them.
    package mutating func put(into facts: inout Facts<MessageFact>, sender: String) {
        defer { if self.keepsReplyTo { self.putReplyTo(into: &facts, sender: sender) } }
        // A subject often has the one-time code that the sender wants to hide.
        if self.hasSubject, !facts.has(.isNotKept) {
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

    /// A Reply-To above its limit leaves the fact absent, so an erasure reads the header instead.
    private func putReplyTo(into facts: inout Facts<MessageFact>, sender: String) {
        guard !self.replyTo.isEmpty else {
            return facts.set(.replyTo, bytes: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        if self.putSingleReplyTo(into: &facts, sender: sender) { return }
        let author = facts[text: .author].map { $0.isEmpty ? sender : $0 }
        let lines = Self.addresses(in: self.replyTo).filter { $0 != author }.joined(separator: "\n")
        let fits =
            self.replyTo.count <= Limit.rawReplyToBytes && lines.utf8.count <= Limit.addressBytes
        facts[text: .replyTo] = fits ? lines : nil
    }

    /// Handles the usual field, which has one plain address. Returns false for any other field.
    private func putSingleReplyTo(into facts: inout Facts<MessageFact>, sender: String) -> Bool {
        guard self.replyTo.count <= Limit.addressBytes else { return false }
        var sender = sender
        return self.replyTo.withUnsafeBytes { bytes -> Bool in
            var mailboxes = Mailboxes(bytes, isAuthor: true)
            guard let mailbox = mailboxes.next(), mailboxes.next() == nil else { return false }
            let address = bytes.part(mailbox.address)
            guard Self.isPlain(address) else { return false }
            var isAuthor = false
            let isSender = facts.has(.author) && sender.withUTF8 { address.order(.init($0)) == 0 }
            facts.withBytes(of: .author) {
                isAuthor = $0.isEmpty ? isSender : address.order($0) == 0
            }
            facts.set(.replyTo, bytes: isAuthor ? bytes.part(0..<0) : address)
            return true
        }
    }

    private static func isPlain(_ address: UnsafeRawBufferPointer) -> Bool {
        address.allSatisfy { $0 > 0x22 && $0 < 0x80 }
    }

    /// The addresses in the value of an address field, with their domains in A-labels.
    package static func addresses(in value: [UInt8]) -> [String] {
        value.withUnsafeBytes { bytes in
            var mailboxes = Mailboxes(bytes, isAuthor: true)
            var found: [String] = []
            while let mailbox = mailboxes.next() {
                let written = bytes.part(mailbox.address)
                let text = String(decoding: written, as: UTF8.self)
                found.append(Self.isPlain(written) ? text : Path.address(text)?.address ?? text)
            }
            return found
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
