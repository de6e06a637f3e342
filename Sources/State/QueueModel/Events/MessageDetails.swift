// MessageDetails.swift - what all events of a message repeat, and its bytes.
//
// Format    fixed fields, and then the facts that are declared for events.
// See       FactDeclarations.swift; EventRecords.swift, which copies the same bytes from a row.

package import Primitives
package import SMTP

/// What all events of a message repeat. A later version may append fields.
package struct MessageDetails: Hashable, Sendable {
    package var acceptedAt = WallTime(milliseconds: 0)
    package var bytes: UInt64 = 0
    package var recipients = 0
    package var isReport = false
    /// See `Envelope.isIncoming`.
    package var isIncoming = false
    package var user = ""
    package var client = ""
    package var account = AccountID.noAccount
    package var pool = ""
    package var meta = ""
    /// See `MessageFact.author`.
    package var author: String?
    package var givenSender: String?
    package var resendOf: String?
    /// These two are only for those who may read content.
    package var subject: String?
    package var authorName: String?
    /// The timing is nil if the message's sender has set no time.
    package var timing: Timing?
    package var tags = MessageTags()
    package var list = ""
    /// See `MessageFact.sesList`.
    package var sesList: String?
    /// The mark is nil for unmarked mail.
    package var streamMark: StreamMark?
    package var simulation: Simulation?
    package var roles = RecipientRoles()
    /// Those of an `[[account]]`, for a later complaint.
    var carriedOptions = CarriedOptions()
    /// The facts from level 6 on that are declared for events. They need no property of their own.
    package var furtherFacts = Facts<MessageFact>()

    /// The facts up to level 5 have properties, since the order of their bytes is frozen.
    private static let further = MessageFact.all {
        $0.copies.contains(.events) && $0.level > FeatureLevel.messageRecord
    }

    /// Below `FeatureLevel.incoming`, the byte of these two bits is a Boolean.
    private static let reportBit: UInt8 = 1
    private static let incomingBit: UInt8 = 2

    package static func flags(isReport: Bool, isIncoming: Bool) -> UInt8 {
        (isReport ? Self.reportBit : 0) | (isIncoming ? Self.incomingBit : 0)
    }

    package init() {}

    package var isBulk: Bool { self.streamMark.map { $0 == .bulk } ?? !self.list.isEmpty }

    package var stream: MailStream { MailStream(isBulk: self.isBulk, simulation: self.simulation) }

    /// No bytes: the message had left the queue before the event.
    package init(from reader: inout ByteReader) throws(CodecError) {
        guard reader.remaining > 0 else { return }
        self.acceptedAt = WallTime(milliseconds: Int64(try reader.count(atMost: .max)))
        self.bytes = try reader.varint()
        self.recipients = try reader.count(atMost: Enqueue.recipientsMax)
        let flags = try reader.u8()
        guard flags <= Self.reportBit | Self.incomingBit else { throw .unknown("message flags") }
        self.isReport = flags & Self.reportBit != 0
        self.isIncoming = flags & Self.incomingBit != 0
        self.user = try reader.lenientString()
        self.client = try reader.lenientString()
        let accountName = try reader.lenientString()
        self.pool = try reader.lenientString()
        self.meta = try reader.lenientString()
        self.account = AccountID(name: accountName, createdIndex: nil)
        guard reader.remaining > 0 else { return }
        self.read(try Facts<MessageFact>(from: &reader))
    }

    /// What stays when the person who sent the message is erased.
    package var withoutSender: MessageDetails {
        var bare = MessageDetails()
        bare.acceptedAt = self.acceptedAt
        bare.bytes = self.bytes
        bare.recipients = self.recipients
        bare.isReport = self.isReport
        bare.isIncoming = self.isIncoming
        bare.account = self.account
        var facts = self.closingFacts
        // The schedule and the original of a resend also say what the sender has done.
        for fact in MessageFact.personal + [.sendAt, .expiresIn, .resendOf] {
            facts[bytes: fact] = nil
        }
        bare.read(facts)
        return bare
    }

    /// The addresses in Reply-To; see `MessageFact.replyTo`.
    package var replyTo: [String] { self.furtherFacts.addresses(in: .replyTo) }

    /// See `ListFields.discussionList`.
    var discussionList: String? {
        self.furtherFacts.bulkEvidence == .discussion ? self.furtherFacts[text: .listID] : nil
    }

    /// Takes the facts that end a record.
    package mutating func read(_ facts: Facts<MessageFact>) {
        if let index = facts[number: .customerIndex] {
            self.account = .customer(self.account.name, createdIndex: index)
        }
        self.tags = MessageTags(text: facts[text: .tags] ?? "")
        self.author = facts[text: .author]
        self.givenSender = facts[text: .givenSender]
        self.subject = facts[text: .subject]
        self.authorName = facts[text: .authorName]
        self.resendOf = facts[text: .resendOf]
        self.roles = RecipientRoles(in: facts)
        self.list = facts[text: .list] ?? ""
        self.sesList = facts[text: .sesList]
        self.streamMark = facts.streamMark
        self.carriedOptions = CarriedOptions(in: facts)
        if facts.has(.sendAt) || facts.has(.expiresIn) {
            self.timing = Timing(facts, acceptedAt: self.acceptedAt)
        }
        self.simulation = facts[number: .simulation].flatMap(Simulation.init)
        self.furtherFacts.copy(Self.further, from: facts)
    }
}

extension MessageDetails {
    /// What `init(from:)` reads.
    package var bytesOfRecord: [UInt8] {
        var writer = ByteWriter()
        writer.wallTime(self.acceptedAt)
        writer.varint(self.bytes)
        writer.varint(self.recipients)
        writer.u8(Self.flags(isReport: self.isReport, isIncoming: self.isIncoming))
        for text in [self.user, self.client, self.account.name, self.pool, self.meta] {
            writer.string(text)
        }
        self.closingFacts.encode(into: &writer)
        return writer.bytes
    }

    /// The facts that end a record. `read` takes them back.
    var closingFacts: Facts<MessageFact> {
        var facts = Facts<MessageFact>()
        if !self.tags.text.isEmpty { facts[text: .tags] = self.tags.text }
        if !self.list.isEmpty { facts[text: .list] = self.list }
        if !self.roles.bytes.isEmpty { facts[bytes: .recipientRoles] = self.roles.bytes }
        facts.streamMark = self.streamMark
        self.carriedOptions.carry(in: &facts)
        facts[number: .customerIndex] = self.account.createdIndex
        facts[number: .simulation] = self.simulation.map { UInt64($0.rawValue) }
        if let timing {
            facts[number: .sendAt] = UInt64(clamping: timing.start.milliseconds)
            facts[number: .expiresIn] = timing.end.map {
                UInt64(clamping: ($0 - timing.start).inMilliseconds)
            }
        }
        facts[text: .author] = self.author
        facts[text: .givenSender] = self.givenSender
        facts[text: .subject] = self.subject
        facts[text: .sesList] = self.sesList
        facts[text: .authorName] = self.authorName
        facts[text: .resendOf] = self.resendOf
        facts.copy(Self.further, from: self.furtherFacts)
        return facts
    }
}
