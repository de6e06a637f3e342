// Transcript.swift - what was said in one delivery attempt, or in one transaction of a client.
//
// A final reply alone often does not explain a failure. A transcript therefore has the lines of the
// SMTP dialogue, each with its speaker and time. For example, it can show that a server took 30
// seconds to answer RCPT. It also lists the addresses involved, so that the erasure of an address
// can find and delete the transcript.
//
// Formatting the lines would delay the event loop that serves the connection. The loop therefore
// creates only a `TranscriptDraft`. `finished` later formats the lines and hides the secrets.
//
// Format    the members in their order, for the history's files and for peers. A later version may
//           append members. See Docs/Internals/History.md#transcripts.

package import Primitives

package struct Transcript: Equatable, Sendable {
    package struct Line: Equatable, Sendable {
        package enum Speaker: UInt8, Sendable { case client, server, note }

        package let speaker: Speaker
        /// The time since `Transcript.begunAt`.
        package let offset: Duration
        package let text: String
    }

    /// Rises with each transcript of a node.
    package var number: UInt64 = 0
    /// The log index that the node had applied when the work began. Later erasures apply to it.
    package var logIndex: UInt64 = 0
    package var begunAt = WallTime(milliseconds: 0)
    /// The queue id is nil if the client's message was not accepted.
    package var id: QueueID?
    /// Zero stands for a client's session.
    package var attempt: UInt32 = 0
    package var hasFailed = false
    /// The standing rules that have selected it.
    package var rules: [UInt64] = []
    package var owner = ResourceOwner(account: "")
    package var account = ""
    /// The other end of the connection.
    package var peer = ""
    package var recipients: [String] = []
    /// The further addresses whose erasure deletes it, such as the sender's.
    package var parties: [String] = []
    package var lines: [Line] = []

    package init() {}

    /// Names the people of a message. `recipients` may be some of the message's recipients.
    package mutating func name(
        sender: String, _ recipients: [Recipient], _ facts: Facts<MessageFact>
    ) {
        self.account = facts[text: .account] ?? facts[text: .reportsOnAccount] ?? ""
        self.recipients = recipients.map(\.address)
        self.parties = [sender] + recipients.compactMap(\.original)
        self.parties += MessageFact.authors.compactMap { facts[text: $0] }
        self.parties.removeAll(where: \.isEmpty)
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 2048)
        writer.varint(self.number)
        writer.varint(self.logIndex)
        writer.varint(UInt64(clamping: self.begunAt.milliseconds))
        writer.optional(self.id) { writer, id in
            writer.varint(id.session.raw)
            writer.varint(id.sequence)
        }
        writer.varint(UInt64(self.attempt))
        writer.bool(self.hasFailed)
        writer.varint(self.rules.count)
        for rule in self.rules { writer.varint(rule) }
        self.owner.write(into: &writer)
        writer.string(self.account)
        writer.string(self.peer)
        for addresses in [self.recipients, self.parties] {
            writer.varint(addresses.count)
            for address in addresses { writer.string(address) }
        }
        writer.varint(self.lines.count)
        for line in self.lines {
            writer.u8(line.speaker.rawValue)
            writer.milliseconds(line.offset)
            writer.string(line.text)
        }
        return writer.bytes
    }

    /// - Parameter isWhole: if false, only the members up to `owner` are read.
    package init(_ bytes: [UInt8], isWhole: Bool = true) throws(CodecError) {
        var reader = ByteReader(bytes)
        self.number = try reader.varint()
        self.logIndex = try reader.varint()
        self.begunAt = WallTime(milliseconds: Int64(try reader.count(atMost: 1 << 48)))
        if try reader.bool() {
            let session = SessionID(raw: try reader.varint())
            self.id = QueueID(session: session, sequence: try reader.varint())
        }
        self.attempt = UInt32(try reader.count(atMost: Int(UInt32.max)))
        self.hasFailed = try reader.bool()
        for _ in 0..<(try reader.count(atMost: bytes.count)) {
            self.rules.append(try reader.varint())
        }
        self.owner = try ResourceOwner.read(from: &reader)
        guard isWhole else { return }
        self.account = try reader.string()
        self.peer = try reader.string()
        for _ in 0..<(try reader.count(atMost: bytes.count)) {
            self.recipients.append(try reader.string())
        }
        for _ in 0..<(try reader.count(atMost: bytes.count)) {
            self.parties.append(try reader.string())
        }
        for _ in 0..<(try reader.count(atMost: bytes.count)) {
            let speaker = Line.Speaker(rawValue: try reader.u8()) ?? .note
            self.lines.append(
                Line(speaker: speaker, offset: try reader.milliseconds(), text: try reader.string())
            )
        }
    }
}

/// A transcript whose lines are not made yet, so that no event loop does that work.
package struct TranscriptDraft: Sendable {
    package var transcript = Transcript()
    /// These secrets are hidden even if the other side repeats them.
    package var secrets: [[UInt8]] = []
    private let parts: [Dialogue]
    private let nanoseconds: Int64
    private let time: WallTime

    /// - Parameter nanoseconds: `time` by the clock of the dialogues.
    package init(_ parts: [Dialogue], at nanoseconds: Int64, _ time: WallTime) {
        self.parts = parts
        self.nanoseconds = nanoseconds
        self.time = time
    }

    /// This is an estimate of the draft's memory.
    package var byteCount: Int {
        let addresses = self.transcript.recipients.count + self.transcript.parties.count
        return self.parts.reduce(512 + 64 * addresses) { $0 + $1.byteCount }
    }

    package func finished() -> Transcript {
        let entries = self.parts.flatMap(\.entries)
        let start = entries.first?.nanoseconds ?? self.nanoseconds
        var transcript = self.transcript
        transcript.begunAt = WallTime(
            milliseconds: self.time.milliseconds - (self.nanoseconds - start) / 1_000_000)
        transcript.lines = TranscriptText(entries, secrets: self.secrets).lines
        func masked(_ address: String) -> String {
            String(decoding: TranscriptText.masked(Array(address.utf8)), as: UTF8.self)
        }
        transcript.recipients = transcript.recipients.map(masked)
        transcript.parties = transcript.parties.map(masked)
        return transcript
    }
}

extension ResourceOwner {
    fileprivate func write(into writer: inout ByteWriter) {
        let party: (kind: UInt8, name: String) =
            switch self.party {
            case .noAccount: (0, "")
            case .account(let name): (1, name)
            case .platform(let name): (2, name)
            case .incoming: (3, "")
            }
        writer.u8(party.kind)
        for text in [party.name, self.member, self.stream.rawValue] { writer.string(text) }
    }

    fileprivate static func read(from reader: inout ByteReader) throws(CodecError) -> Self {
        let kind = try reader.count(atMost: 3)
        let name = try reader.string()
        let parties: [Party] = [.noAccount, .account(name), .platform(name), .incoming]
        return Self(
            party: parties[kind], member: try reader.string(),
            stream: MailStream(rawValue: try reader.string()) ?? .transactional)
    }
}
