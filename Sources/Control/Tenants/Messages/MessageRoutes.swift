// MessageRoutes.swift - `POST /v1/messages`, and `POST /v1/send` for `posthouse send`.
//
// Never     decides about mail: admission does, and its refusal becomes a status here.
// Limits    `relay.max_message` a message; UploadTable for all that are arriving.
// See       Docs/Guides/Sending.md#send-over-http.

import API
import Admission
import Cluster
package import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore
package import MailPolicy
import NIOCore
import Networking
import Primitives
import QueueModel
import SMTP

/// What these routes need of `MessageService`. They take `any`, so that tests need no node.
package protocol MessageServing: AnyObject, Sendable {
    func inject(_ batch: [Injection], of principal: Principal, expandingFor call: Call?)
        async throws -> [InjectionResult]
}

extension RouteList<any MessageServing> {
    package static var messages: Self {
        var routes = Self()
        routes.add(
            API.sendMessage,
            responding: { service, call, input in try await service.inject(call, input.query) })
        routes.add(
            API.sendBatch, responding: { service, call, _ in try await service.injectBatch(call) })
        routes.add(
            API.sendFromCommand, responding: { service, call, _ in try await service.send(call) })
        return routes
    }
}

extension MessageServing {
    fileprivate func inject(_ call: Call, _ query: EnvelopeQuery) async throws -> Response {
        let type = call.headers[.contentType]?.prefix { $0 != ";" && $0 != " " }.lowercased()
        guard type == "application/json" || type == "message/rfc822" else {
            throw APIError.invalid("the Content-Type must be application/json or message/rfc822")
        }
        var mail: Injection
        if type == "application/json" {
            let request = try InjectionRequest(request: await call.messageJSON())
            guard query == EnvelopeQuery() else {
                throw APIError.invalid("a JSON request takes no query")
            }
            if request.hasEntries { return try await self.injectEntries(call, request) }
            mail = try Injection(request, limit: call.rules.messageBytes)
        } else {
            mail = try Injection(
                query: query, content: await call.body(limit: call.rules.messageBytes, as: .raw))
        }
        try call.complete(&mail)
        let receipt = try await self.submit(call, mail)
        return receipt.marking(Response(json: receipt.document(of: mail), status: .accepted))
    }

    fileprivate func send(_ call: Call) async throws -> Response {
        let limit = call.rules.messageBytes
        let bodyLimit = limit + Injection.Limit.envelopeBytes
        let body: ByteBuffer
        do {
            body = try await call.body(type: SendUpload.mediaType, limit: bodyLimit, as: .raw)
        } catch {
            // The room for the envelope is no setting that the sender could look up.
            let isAboveLimit = error.reason == APIError.tooLarge(limit: bodyLimit).reason
            throw isAboveLimit ? APIError.tooLarge(limit: limit) : error
        }
        var mail = try Injection(sent: body)
        try call.complete(&mail)
        let receipt = try await self.submit(call, mail)
        var answer = SendDocument()
        answer.id = receipt.id.text
        return receipt.marking(Response(json: answer))
    }

    /// Queues the message for this caller, whose account owns its key.
    func submit(_ call: Call, _ mail: Injection) async throws -> Receipt {
        try await self.submit(call, [mail])[0].get()
    }

    func submit(_ call: Call, _ batch: [Injection]) async throws -> [Result<Receipt, APIError>] {
        try call.refuseIfCrowded()
        var batch = batch
        for index in batch.indices {
            batch[index].keyOwner = call.defaultAccount
            batch[index].skipsSuppressed = call.isOnAPIPort || call.rules.isDev
        }
        // Reading a large message takes time.
        try call.checkKey()
        let expands = batch.contains { $0.entry != nil }
        let results = try await self.inject(
            batch, of: await call.principal, expandingFor: expands ? call : nil)
        return zip(results, batch).map { result, mail in
            Result { () throws(APIError) in try Receipt(result, of: mail) }
        }
    }
}

extension Call {
    /// JSON's escapes make a text longer than it is in the message.
    var jsonMessageBytes: Int { max(Injection.Limit.jsonBytesMin, 2 * self.rules.messageBytes) }

    /// The body is freed on return, before a message is made of its values.
    func messageJSON() async throws(APIError) -> JSON {
        try Injection.json(await self.body(limit: self.jsonMessageBytes))
    }

    var principal: Principal {
        get async {
            var user: LocalUser?
            if self.caller.credential == .localUser, let id = await self.caller.user {
                user = LocalUser(id: id, name: await SocketOwner.lookUpName(ofUser: id))
            }
            var principal = Principal(
                http: self.caller.address, localUser: user,
                hasToken: self.caller.credential == .token,
                key: self.caller.key.map { KeyIdentity(name: $0.name, id: $0.id) })
            if let account = self.defaultAccount {
                principal.bind(to: account, isTest: self.hasTestKey)
            }
            principal.keyStream = self.caller.key?.stream
            principal.person = self.caller.person?.name
            return principal
        }
    }

    /// Adds what the request's header says.
    func complete(_ mail: inout Injection) throws(APIError) {
        if let text = self.headers[named: "Posthouse-Meta"] {
            guard mail.meta == nil else { throw .invalid("meta appears twice") }
            try mail.set(meta: try Injection.json(ByteBuffer(string: text), "Posthouse-Meta"))
        }
        mail.key = try self.headers[named: "Idempotency-Key"].map(Injection.key)
    }
}

/// A message is in the queue.
struct Receipt: Sendable {
    let id: QueueID
    /// The indexes of suppressed recipients.
    let skipped: [Int]
    let isReplayed: Bool

    init(_ result: InjectionResult, of mail: Injection) throws(APIError) {
        switch result {
        case .accepted(let id, let skipped):
            (self.id, self.skipped, self.isReplayed) = (id, skipped, false)
        case .repeated(let id, let skipped):
            (self.id, self.skipped, self.isReplayed) = (id, skipped, true)
        case .failed(let error): throw error
        case .keyReused:
            throw APIError(.keyReused, "this Idempotency-Key has queued another message")
        case .batchChanged(let index):
            throw APIError(
                .keyReused,
                "this request has queued nothing: the message that its Idempotency-Key has queued "
                    + "at index \(index) is changed or missing; keep each message in its place")
        case .tooManyKeys(let wait):
            let reason =
                mail.keyOwner == nil
                ? "admin.max_idempotency_keys keys are in use"
                : "this account holds as many idempotency keys as it may"
            throw APIError(.tooManyKeys, reason, retryAfter: wait)
        case .refused(let refusal, let recipients):
            throw APIError(refusal, of: recipients.map { (mail.recipients[$0.index], $0.refusal) })
        }
    }

    func document(of mail: Injection) -> AcceptedDocument {
        AcceptedDocument(id: self.id.text, recipients: mail.recipients, skipped: self.skipped)
    }

    fileprivate func marking(_ response: Response) -> Response {
        var response = response
        if self.isReplayed { response.headers[named: "Idempotent-Replayed"] = "true" }
        return response
    }
}

extension APIError {
    /// How long a client should wait after a temporary refusal by a filter or an account.
    private static let deferral = Duration.seconds(60)

    /// - Parameter recipients: those that are refused, each with its own cause.
    init(_ refusal: AdmissionRefusal, of recipients: [(address: String, AdmissionRefusal)]) {
        let named = recipients.map { address, cause in
            guard case .suppressed(let reply) = cause else {
                return "\(address): \(cause.reply.summary)"
            }
            return address + reply.lines[0].trimmingPrefix("Recipient")
        }
        let reason =
            "nothing is queued; "
            + (named.isEmpty ? refusal.reply.summary : named.joined(separator: "; "))
        self =
            switch refusal {
            case .queue(let refusal): NodeError.refused(refusal).apiError
            case .memory: APIError(.busy, "too many large messages are arriving; try again")
            case .tooLarge(let limit): .tooLarge(limit: Int(clamping: limit))
            case .recipientCount(let limit): .invalid("a message needs 1 … \(limit) recipients")
            case .tooManyHops: .invalid("the message has more hops than relay.max_received")
            case .badAddress(let text): NodeError.badAddress(text).apiError
            case .headerTooLarge, .ownField, .relay, .unknownRecipient, .report: .invalid(reason)
            case .account where refusal.isTemporary, .filter where refusal.isTemporary,
                .access where refusal.isTemporary, .alias where refusal.isTemporary,
                .route where refusal.isTemporary:
                APIError(.deferred, reason, retryAfter: Self.deferral)
            case .account: APIError(.senderNotAllowed, reason)
            case .suppressed: APIError(.suppressed, reason)
            case .filter, .access, .alias, .route: APIError(.rejected, reason)
            }
    }
}
