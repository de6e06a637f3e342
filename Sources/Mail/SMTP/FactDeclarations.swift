// FactDeclarations.swift - the size limit, level, privacy and copies of each fact of a message.
//
// A fact of a message reaches many places: the log, events, recorded refusals, resends and
// erasures. If each place had its own list of facts, a new fact could be missing from one list, and
// an erased address could survive in that fact. So each fact is declared once. The code that
// copies, limits or masks facts reads the declaration.
//
// For example, the subject is declared as personal text that events and refusals repeat. An
// erasure therefore masks the address in each of those copies.
//
// To add    a fact, add a case to `MessageFact`. The compiler then demands its declaration here.
//           The searches by address are the exception, because they are written for speed. They
//           name each fact of the kinds `author`, `addresses` and `recipients`, so
//           FactDeclarationTests fails for a new one, and lists the places that need it.
// Limits    the limits of all facts must fit into one `Facts`; FactDeclarationTests adds them up.

package import Primitives

package struct FactDeclaration: Sendable {
    /// Whether a fact can name a person, and what an erasure then does with the fact.
    package enum Personal: Sendable {
        case no
        /// The fact is free text. An erasure masks the address in the text.
        case text
        /// The fact has addresses, one on each line. An erasure replaces the erased address.
        case addresses
        /// The fact is one address, and the message counts as that person's own mail.
        case author
        /// The fact has addresses of recipients. Each address is erased with its recipient.
        case recipients
    }

    /// The places that get a copy of a fact.
    package struct Copies: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Each event of the message repeats the fact; see `MessageDetails`.
        package static let events = Self(rawValue: 1)
        /// The record of a refused message takes the fact from what the client has sent.
        package static let refusals = Self(rawValue: 2)
        /// A resend takes the fact from its original.
        package static let resends = Self(rawValue: 4)
    }

    /// The writer of the fact must keep the value within this size.
    package let bytesMax: Int
    /// Log entries below this feature level leave the fact out. `apply` may ignore the fact until a
    /// later level.
    package let level: UInt8
    package let personal: Personal
    package let copies: Copies
    /// A sender sets the fact with an option, so the fact counts for an idempotency key.
    package let isOption: Bool

    fileprivate init(
        _ bytesMax: Int, level: UInt8, personal: Personal, copies: Copies, isOption: Bool = false
    ) {
        self.isOption = isOption
        self.bytesMax = bytesMax
        self.level = level
        self.personal = personal
        self.copies = copies
    }
}

/// The sizes that several facts share, in bytes.
private enum Size {
    /// A number below 128.
    static let small = 1
    static let number = 10
    /// The name of an account or a pool.
    static let name = 63
    /// An envelope's address, which may have quotes around its local part.
    static let path = Path.Limit.localBytes + 3 + DomainName.Limit.domainBytes
    static let headerAddress = RecordedFields.Limit.addressBytes
    /// A byte that is not UTF-8 may become the three bytes of U+FFFD.
    static let messageID = 3 * HeaderScanner.Limit.messageIDBytes
    static let queueID = 32
    /// One bit for each of the 5,000 recipients that `relay.max_recipients` allows at most.
    static let requestBits = 5000 / 8
    /// Two bits for each of the 10,000 recipients that a message can have with its copies.
    static let recipientRoles = 10_000 / 4
}

extension MessageFact {
    package var declaration: FactDeclaration {
        typealias Fact = FactDeclaration
        let everywhere: Fact.Copies = [.events, .refusals, .resends]
        let record: Fact.Copies = [.events, .refusals]
        return switch self {
        case .account, .pool: Fact(Size.name, level: 3, personal: .no, copies: .events)
        case .customerIndex: Fact(Size.number, level: 3, personal: .no, copies: .events)
        case .accountOptions: Fact(Size.number, level: 5, personal: .no, copies: .events)
        case .priority, .hasRate: Fact(Size.small, level: 3, personal: .no, copies: [])
        case .userLimit: Fact(Size.number, level: 4, personal: .no, copies: [])
        case .queueMessagesMax, .queueBytesMax:
            Fact(Size.number, level: 3, personal: .no, copies: [])

        case .messageID: Fact(Size.messageID, level: 3, personal: .text, copies: record)
        case .author: Fact(Size.headerAddress, level: 5, personal: .author, copies: record)
        case .replyTo: Fact(Size.headerAddress, level: 6, personal: .addresses, copies: record)
        case .givenSender: Fact(Size.path, level: 5, personal: .author, copies: .events)
        case .senderAfterErasure: Fact(Size.path, level: 5, personal: .addresses, copies: [])
        case .subject:
            Fact(RecordedFields.Limit.subjectBytes, level: 5, personal: .text, copies: record)
        case .authorName:
            Fact(RecordedFields.Limit.nameBytes, level: 5, personal: .text, copies: record)
        case .meta: Fact(MessageMeta.bytesMax, level: 3, personal: .text, copies: everywhere)
        case .tags: Fact(MessageTags.Limit.bytes, level: 4, personal: .text, copies: everywhere)

        case .idempotencyKey: Fact(16, level: 3, personal: .no, copies: [])
        case .requestHash, .keysMax, .keyLifetime:
            Fact(Size.number, level: 3, personal: .no, copies: [])
        case .keyOwner: Fact(Size.name, level: 3, personal: .no, copies: [])
        case .keySkipped: Fact(Size.requestBits, level: 3, personal: .no, copies: [])

        case .recipientRoles: Fact(Size.recipientRoles, level: 3, personal: .no, copies: .events)
        case .hiddenAliases:
            Fact(Envelope.hiddenAliasesBytesMax, level: 5, personal: .recipients, copies: [])
        case .skipped: Fact(Envelope.skippedMax / 2, level: 3, personal: .no, copies: [])

        case .list: Fact(MailList.nameBytesMax, level: 3, personal: .no, copies: everywhere)
        case .sesList:
            Fact(MailList.nameBytesMax, level: 5, personal: .no, copies: [.events, .resends])
        case .stream: Fact(Size.small, level: 5, personal: .no, copies: everywhere)
        case .bulkEvidence: Fact(Size.small, level: 6, personal: .no, copies: [.events, .resends])
        case .listID:
            Fact(MailList.discussionIDBytesMax, level: 6, personal: .no, copies: .events)
        case .routeDraw, .forwarding: Fact(Size.number, level: 6, personal: .no, copies: [])
        case .bouncesIfSuppressed: Fact(Size.small, level: 6, personal: .no, copies: [])
        case .simulation: Fact(Size.small, level: 3, personal: .no, copies: .events)
        case .countsAsTest, .keepsContent: Fact(Size.small, level: 5, personal: .no, copies: [])
        case .acceptingCluster: Fact(Size.number, level: 6, personal: .no, copies: .events)
        case .isNotKept:
            Fact(Size.small, level: 6, personal: .no, copies: .refusals, isOption: true)
        case .resendOf: Fact(Size.queueID, level: 5, personal: .no, copies: [.events, .resends])
        case .statedReturnPath: Fact(Size.small, level: 3, personal: .no, copies: .resends)
        case .sendAt: Fact(Size.number, level: 3, personal: .no, copies: .events)
        case .expiresIn: Fact(Size.number, level: 3, personal: .no, copies: [.events, .resends])

        case .reportsOnAccount: Fact(Size.name, level: 3, personal: .no, copies: [])
        case .reportsOnClient: Fact(Size.small, level: 4, personal: .no, copies: [])
        case .reportsFailure: Fact(Size.small, level: 3, personal: .no, copies: [])
        case .passedReport, .reportDigest: Fact(Size.number, level: 3, personal: .no, copies: [])
        }
    }

    /// The facts whose declaration passes the test, in the order of their cases.
    package static func all(where test: (FactDeclaration) -> Bool) -> [Self] {
        Self.allCases.filter { test($0.declaration) }
    }

    package static let inRefusals = Self.all { $0.copies.contains(.refusals) }
    package static let inResends = Self.all { $0.copies.contains(.resends) }
    package static let options = Self.all { $0.isOption }
    package static let personal = Self.all { $0.personal != .no }
    package static let authors = Self.all { $0.personal == .author }
}

extension Facts<MessageFact> {
    /// For each feature level, the facts that it lacks. The list ends where a level has all facts.
    private static let missingAtLevel: [[MessageFact]] = (0..<UInt8.max)
        .map { level in MessageFact.all { $0.level > level } }.filter { !$0.isEmpty }

    /// The facts that a log entry of this feature level may have; nil if none must be left out.
    package func reduced(to level: UInt8) -> Self? {
        guard Int(level) < Self.missingAtLevel.count else { return nil }
        let missing = Self.missingAtLevel[Int(level)]
        guard missing.contains(where: self.has) else { return nil }
        var facts = self
        for fact in missing { facts[bytes: fact] = nil }
        return facts
    }

    /// Takes the values of these facts from `other`. A fact that `other` lacks is removed.
    package mutating func copy(_ facts: [MessageFact], from other: Self) {
        for fact in facts { self[bytes: fact] = other[bytes: fact] }
    }

    /// The lines of a fact that is declared as `addresses`.
    package func addresses(in fact: MessageFact) -> [String] {
        (self[bytes: fact] ?? []).split(separator: 0x0A).map { String(decoding: $0, as: UTF8.self) }
    }
}
