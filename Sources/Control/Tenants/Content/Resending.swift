// Resending.swift - makes a new message of a kept one, and hands it to admission.
//
// Never     to anybody whom the sender has not named, so it cannot carry content elsewhere.
// See       Docs/Guides/KeptContent.md.

import API
import Admission
import Cluster
import HTTPServer
import HTTPTypes
import History
import Logging
import MailPolicy
import NIOCore
import Primitives
import QueueModel
import SMTP
import Tables

extension ReadableMessage {
    static func comparable(_ address: String) -> String {
        (Path.address(address)?.address ?? address).lowercased()
    }

    var obstacleToResending: String? {
        // It would be signed as ours, whatever its From says.
        guard self.envelope.isTrusted else { return "it came from a client that may not relay" }
        return self.envelope.facts.has(.keepsContent) ? nil : "its content is not to be kept"
    }

    var waitingRecipients: [String] {
        let finished = Set(self.finishedRecipients)
        return self.recipients.filter { !finished.contains($0) }
    }

    /// One that still waits would get the message twice, or in spite of a hold.
    var finishedRecipients: [String] {
        let waiting = Set(zip(self.named, self.waits ?? []).compactMap { $1 ? $0 : nil })
        return self.recipients.filter { !waiting.contains($0) }
    }

    fileprivate func recipients(among asked: [String]?) throws(APIError) -> [String] {
        let finished = self.finishedRecipients
        let waits = APIError(.conflict, "the message still waits in the queue; retry or release it")
        guard let asked else {
            if finished.isEmpty { throw waits }
            return finished
        }
        let wanted = Set(asked.map(Self.comparable))
        guard !wanted.isEmpty, wanted.isSubset(of: self.recipients.map(Self.comparable)) else {
            throw .invalid("to takes one or more recipients of the original message, and no others")
        }
        guard wanted.isSubset(of: finished.map(Self.comparable)) else { throw waits }
        return finished.filter { wanted.contains(Self.comparable($0)) }
    }
}

extension ContentService {
    func resend(_ id: QueueID, to asked: [String]?, for call: Call) async throws -> ResentDocument {
        let original = try await self.find(id, for: call)
        if let obstacle = original.obstacleToResending {
            throw APIError(.conflict, "\(id.text) cannot be sent again: \(obstacle)")
        }
        let recipients = try original.recipients(among: asked)
        try await self.refuseEnded(recipients, of: original, for: call)
        var mail = Injection(
            sender: original.envelope.sender, recipients: recipients,
            content: Self.renewed(try await self.wholeBody(of: original, for: call)))
        mail.facts.copy(MessageFact.inResends, from: original.envelope.facts)
        mail.facts[text: .resendOf] = id.text
        // No header field has a line end, so this cannot use up a key of the account's programs.
        mail.key = try call.headers[named: "Idempotency-Key"].map { try Injection.key($0) + "\n" }
        mail.keyOwner = original.account.customerName ?? call.account
        var principal = await call.principal
        principal.resend(for: original.account, isTest: original.isTest)
        let routes = self.messages.admission.rules.policy.routes
        if routes.conditions.has(.user) || routes.conditions.has(.client) {
            principal.submitter = try await self.submitter(of: original, for: call)
        }
        try await self.refuseResendIfErased(id, for: call)
        let receipt = try Receipt(
            try await self.messages.inject([mail], of: principal)[0], of: mail)
        if receipt.isReplayed {
            call.changedNothing()
        } else {
            let facts: Logger.Metadata = [
                "id": "\(id.text)", "new_id": "\(receipt.id.text)",
                "recipients": "\(mail.recipients.count)",
            ]
            await call.audit("message sent again", facts)
        }
        var answer = ResentDocument()
        answer.accepted = receipt.document(of: mail)
        if asked == nil { answer.waiting = original.waitingRecipients }
        return answer
    }

    /// An earlier resend may name the caller who asked for it, so this looks for the first message.
    private func submitter(of message: ReadableMessage, for call: Call) async throws
        -> Principal.Submitter
    {
        let origin = MessageOrigin(text: message.row.accepted.receivedFrom)
        guard origin?.wayIn == .http,
            let id = QueueID(text: message.envelope.facts[text: .resendOf] ?? "")
        else { return (message.envelope.user, origin) }
        do {
            return try await self.submitter(of: self.find(id, for: call), for: call)
        } catch let error as APIError where error.code == .noContent {
            throw APIError(
                .conflict, "its route depends on who submitted \(id.text), which is no longer kept")
        }
    }

    /// Somebody has decided that this mail must not arrive. Only who may end mail may undo that.
    private func refuseEnded(
        _ recipients: [String], of message: ReadableMessage, for call: Call
    ) async throws {
        guard await !call.has(.operateAccount) else { return }
        let indexes = Set(try await message.row.endedByOperator + self.endedInHistory(message))
        let ended = message.named.enumerated().compactMap { indexes.contains($0) ? $1 : nil }
        let barred = Set(ended.map(ReadableMessage.comparable))
        let address = recipients.first { barred.contains(ReadableMessage.comparable($0)) }
        guard let address else { return }
        throw APIError(
            .forbidden,
            "the mail for \(address) was dropped or bounced by an operator; ask an administrator "
                + "to resend it")
    }

    /// Rows from before `FeatureLevel.endedByOperator` do not say who has ended a recipient.
    private func endedInHistory(_ message: ReadableMessage) async throws -> [Int] {
        guard self.node.history != nil else { return [] }
        let id = message.row.id
        let found = try await self.messages.history.trace(id.text, since: nil, limit: 1)
        return found.trace.messages.joined().filter { event in
            let isBounce =
                event.kind == .returned && event.details.attempt == 0
                && event.details.verdict?.isOperatorsBounce == true
            return event.id == id && (event.kind == .dropped || isBounce)
        }.map(\.details.recipient)
    }

    private func wholeBody(of message: ReadableMessage, for call: Call) async throws -> ByteBuffer {
        try call.refuseIfCrowded()
        var pieces = try await self.open(message)
        try call.countAsUpload(pieces.byteCount)
        var body = ByteBuffer()
        body.reserveCapacity(pieces.byteCount)
        while let piece = try await pieces.next() { body.writeImmutableBuffer(piece) }
        return body
    }

    /// Removes what admission adds anew. Mailboxes hide a second message with the same Message-ID.
    /// But that is better than a broken signature of the sender's own.
    private static func renewed(_ body: consuming ByteBuffer) -> ByteBuffer {
        let start = Array(body.readableBytesView.prefix(MessageOutline.Limit.headerBytes))
        let fields = HeaderFields(start, start.indices).fields
        let isSigned = fields.contains { $0.name == "dkim-signature" }
        let trace = fields.firstIndex { $0.name == "received" }
        var header = start
        for (index, field) in fields.enumerated().reversed()
        where index == trace || !isSigned && ["date", "message-id"].contains(field.name) {
            // A field that the limit has cut stays.
            guard field.range.upperBound < MessageOutline.Limit.headerBytes else { continue }
            header.removeSubrange(field.range)
        }
        var message = body
        message.moveReaderIndex(forwardBy: start.count - header.count)
        message.setBytes(header, at: message.readerIndex)
        return message
    }
}

extension ContentService {
    /// Call just before a resend is queued, since reading its original may have taken long.
    func refuseResendIfErased(_ id: QueueID, for call: Call) async throws {
        // A node that lags may still have a message that the others have erased.
        if self.node.isClustered, await !self.node.tryReadBarrier() {
            throw APIError(.catchingUp, "this node is not up to date; try again, or another")
        }
        let envelope = try await self.find(id, for: call).envelope
        let requests = await self.node.peekRows(ErasureRequest.self)
        let asked = requests.map { $0.person.scoped(in: self.messages.accounts) }
        // The requests have different reaches, and `People` takes that of its first person.
        let people = People(
            asked.filter { $0.covers(mailOf: envelope.facts.account) }
                .sorted { !$0.isConfined && $1.isConfined })
        // The envelope of a resend does not say whom its original has named.
        let isConcerned =
            !people.parties(to: envelope).isEmpty || !people.inReplyTo(of: envelope).isEmpty
            || !people.all.isEmpty && envelope.facts.has(.resendOf)
        guard isConcerned || !envelope.facts.has(.keepsContent) else { return }
        throw APIError(.conflict, "\(id.text) cannot be sent again: an address is being erased")
    }
}
