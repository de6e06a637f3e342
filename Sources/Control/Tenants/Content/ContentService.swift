// ContentService.swift - finds a queued or kept message for a caller, and reads its content.
//
// Never     tells an account whether another's message exists, or holds a whole body to show it.
// See       KeptListing, Resending; Docs/Internals/Storage.md#kept-content.

import API
package import Cluster
import Directories
import HTTPServer
import Logging
import MailQueue
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Synchronization
import Tables

/// A message whose content a caller may read.
struct ReadableMessage: Sendable {
    let row: KeptMessage
    let envelope: Envelope
    let acceptedAt: WallTime
    let bytes: UInt64
    /// For each recipient, whether it still waits. Nil: the message has left the queue.
    let waits: [Bool]?

    init(_ row: KeptMessage, waits: [Bool]? = nil) {
        let accepted = row.accepted
        self.row = row
        self.envelope = accepted.envelope
        self.acceptedAt = accepted.time
        self.bytes = accepted.bytes
        self.waits = waits
    }

    var account: AccountID { self.envelope.facts.account }
    var isTest: Bool { self.envelope.simulation == .all }

    /// Each recipient as the sender has named it; nil for the operator's copies.
    var named: [String?] {
        let roles = RecipientRoles(in: self.envelope.facts)
        // A client's own ORCPT may name somebody who was no recipient.
        let aliases = self.envelope.hiddenAliases
        return self.envelope.recipients.enumerated().map {
            roles.address(at: $0, queued: $1.address, original: aliases[$0] ?? $1.original)
        }
    }

    var recipients: [String] {
        self.named.compactMap(\.self).withoutDuplicates
    }

    var document: KeptMail {
        var mail = KeptMail()
        mail.id = self.row.id.text
        mail.acceptedAt = self.acceptedAt.rfc3339
        mail.account = self.envelope.facts[text: .account]
        mail.from = self.envelope.sender
        mail.headerFrom = self.envelope.facts[text: .author].map {
            $0.isEmpty ? self.envelope.sender : $0
        }
        mail.fromName = self.envelope.facts[text: .authorName]
        mail.to = self.recipients
        mail.recipients = mail.to.count
        mail.subject = self.envelope.facts[text: .subject]
        mail.size = self.bytes
        mail.isTest = self.isTest
        return mail
    }
}

/// The head of a body, and then its content.
struct BodyPieces: Sendable {
    private let node: NodeAccess
    private let source: BodySource
    /// These header fields are put in front of the message.
    var addedFields = ""
    private var hasBegun = false
    private(set) var isAtEnd = false

    init(_ source: BodySource, _ node: NodeAccess) {
        self.source = source
        self.node = node
    }

    var byteCount: Int { self.addedFields.utf8.count + self.source.byteCount }

    mutating func next() async throws(NodeError) -> ByteBuffer? {
        defer { self.hasBegun = true }
        guard self.hasBegun else {
            var head = ByteBuffer(string: self.addedFields)
            head.writeImmutableBuffer(self.source.head)
            return head
        }
        guard !self.isAtEnd else { return nil }
        do {
            let piece = try await self.node.nextPiece(of: self.source)
            self.isAtEnd = piece.isLast
            return piece.bytes
        } catch {
            throw .bodyUnavailable
        }
    }

    /// Reads the rest of the message, and returns its header, texts and attachments.
    func outline() async throws(NodeError) -> MessageOutline.Found {
        var pieces = self
        var outline = MessageOutline()
        while let piece = try await pieces.next() { outline.take(piece, isLast: pieces.isAtEnd) }
        return outline.found
    }
}

package final class ContentService: Sendable {
    let node: NodeAccess
    let messages: MessageService
    /// By account. Reading a large message keeps a core busy.
    let turns = KeyedLock()
    /// The most recently used index comes last.
    let partIndexes = Mutex<[PartIndex]>([])
    let tokens: ReportTokens
    /// This waits until the mail that `sendmail` has accepted is in the queue.
    let pickup = Mutex<Pickup>(Pickup {})

    package init(_ node: NodeAccess, messages: MessageService, tokens: ReportTokens) {
        self.tokens = tokens
        self.node = node
        self.messages = messages
    }

    /// From then on it counts as absent, although its row may stay for another minute.
    func end(of message: ReadableMessage) -> QueueTime {
        let row = self.messages.accounts.row(message.account.name)
        let time = self.node.contentPolicies.readableTime(of: message.account, row: row)
        return message.row.keptAt + time
    }

    func belongs(_ message: ReadableMessage, to call: Call) -> Bool {
        if let platform = call.wholePlatform {
            guard let row = self.messages.accounts.row(message.account.name) else { return false }
            return row.platform == platform && row.id == message.account
        }
        return call.account.map { self.messages.accounts.row($0)?.id == message.account } ?? true
    }

    func find(_ id: QueueID, for call: Call) async throws -> ReadableMessage {
        // Another node may have accepted the message a moment ago.
        let isKnown = try await self.node.read { queue, _ in queue.isResolved(id) }
        if !isKnown { await self.node.readBarrierIfClustered() }
        let (queued, now) = try await self.node.read { queue, now in (queue.unfinished(id), now) }
        var found = queued.map { ReadableMessage($0.message, waits: $0.waits) }
        if found == nil, let row = try await self.keptRow(id) {
            let kept = ReadableMessage(row)
            if now < self.end(of: kept) { found = kept }
        }
        guard let found, self.belongs(found, to: call) else { throw Self.noContent(id) }
        try call.checkKey()
        // Test keys lie in CI systems, and real mail holds sign-in links.
        try call.checkAccess(isTestData: found.isTest)
        try await call.checkAccess(isNotKept: found.envelope.facts.has(.isNotKept))
        if found.waits == nil, await call.subjectAccess == .noMail {
            throw APIError.needsReadKept("\(id.text) has left the queue, so its content")
        }
        return found
    }

    func keptRow(_ id: QueueID) async throws -> KeptMessage? {
        try await self.node.tables.row(KeptMessage.self, KeptMessage.key(id))?.row
    }

    static func noContent(_ id: QueueID) -> APIError {
        APIError(.noContent, "\(id.text) is not in the queue, and its content is not kept")
    }

    func open(_ message: ReadableMessage) async throws -> BodyPieces {
        var row = message.row
        do {
            if message.waits != nil {
                do {
                    return BodyPieces(try await self.node.openBody(of: row.id), self.node)
                } catch {
                    // It may have left the queue just now.
                    guard let kept = try await self.keptRow(row.id) else { throw error }
                    row = kept
                }
            }
            return BodyPieces(try await self.node.openBody(of: row), self.node)
        } catch BodyReadError.gone {
            throw Self.noContent(row.id)
        } catch is BodyReadError {
            throw NodeError.bodyUnavailable
        }
    }

    /// The audit log has the read before the caller has a byte.
    func read(
        _ id: QueueID, for call: Call, part: Int? = nil
    ) async throws -> (message: ReadableMessage, pieces: BodyPieces) {
        let message = try await self.find(id, for: call)
        var pieces = try await self.open(message)
        if call.rules.isDev, part == nil {
            pieces.addedFields = try await self.unsubscribeFields(of: message, for: call)
        }
        var facts: Logger.Metadata = ["id": "\(id.text)"]
        facts["account"] = message.envelope.facts[text: .account].map { .string($0) }
        facts["part"] = part.map { .string("\($0)") }
        await call.audit("content read", facts)
        return (message, pieces)
    }

    func inTurn<Value>(of call: Call, _ work: () async throws -> Value) async throws -> Value {
        try await self.turns.holding([call.account ?? ""], work)
    }

    func document(of id: QueueID, for call: Call) async throws -> ContentDocument {
        let (message, pieces) = try await self.read(id, for: call)
        var document = ContentDocument(try await pieces.outline(), of: message.document)
        document.resendTo = message.obstacleToResending == nil ? message.finishedRecipients : []
        document.waiting = message.waitingRecipients
        if message.waits == nil {
            document.keptUntil = await self.node.wallTime(of: self.end(of: message)).rfc3339
        }
        return document
    }
}

extension ContentDocument {
    fileprivate init(_ found: MessageOutline.Found, of mail: KeptMail) {
        self.init()
        self.mail = mail
        self.mail.subject = found.fields.first { $0.name.lowercased() == "subject" }?.value
        self.header = found.fields.map { field in
            var line = HeaderLine()
            line.name = field.name
            line.value = field.value
            return line
        }
        self.text = found.text?.text
        self.html = found.html?.text
        self.attachments = found.attachments.map { part in
            var listed = ListedPart()
            listed.part = part.number
            listed.name = part.name
            listed.file = part.fileName
            listed.type = part.type
            listed.size = part.byteCount
            listed.contentID = part.contentID
            listed.content = part.content.isEmpty ? nil : Base64.text(part.content)
            return listed
        }
        if found.isHeaderCut { self.cut.append("header") }
        if found.text?.isCut == true { self.cut.append("text") }
        if found.html?.isCut == true { self.cut.append("html") }
        if found.unlistedAttachments > 0 { self.cut.append("attachments") }
    }
}
