// BatchRoutes.swift - requests with several messages: a batch, or a message with `each`.
//
// Gives     each message the result that it would have got alone.
// Limits    `BatchRequest.messagesMax`; `relay.max_message` for all messages together, in
//           which the content of a message with `each` counts once.
// See       MessageRoutes; Docs/Guides/Sending.md#send-over-http.

import API
import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore
import NIOCore
import Primitives

extension MessageServing {
    func injectBatch(_ call: Call) async throws -> Response {
        try call.require(type: "application/json")
        let read = try call.batch(await call.messageJSON())
        let results = try await self.submit(call, entries: read)
        var answer = BatchDocument()
        for (entry, queued) in zip(read, results) {
            do throws(APIError) {
                let receipt = try queued.get()
                var result = BatchDocument.Result()
                (result.id, result.isReplayed) = (receipt.id.text, receipt.isReplayed)
                result.messages = receipt.document(of: try entry.get()).messages
                answer.results.append(result)
            } catch {
                answer.results.append(BatchDocument.Result(call.redacted(error)))
            }
        }
        if answer.results.allSatisfy({ $0.id == nil }), let refusal = results.last?.error {
            call.countRefusal(refusal)
        }
        return Response(json: answer).summarizing(results)
    }

    /// Answers `POST /v1/messages` for a message with `each`.
    func injectEntries(_ call: Call, _ request: InjectionRequest) async throws -> Response {
        let read = try call.entries(of: request)
        let results = try await self.submit(call, entries: read)
        // A client that looks only at the status must notice that nothing is sent.
        let errors = results.compactMap(\.error)
        if errors.count == results.count { throw errors.mostTelling }
        var answer = AcceptedDocument()
        for (index, entry) in (request.each ?? []).enumerated() {
            do throws(APIError) {
                let mail = try read[index].get()
                answer.messages += try results[index].get().document(of: mail).messages
            } catch {
                answer.messages.append(.init(to: entry.to, refusal: call.redacted(error)))
            }
        }
        return Response(json: answer).summarizing(results)
    }

    /// Queues the valid messages. Throws if all messages are refused temporarily, because clients
    /// repeat a request after such a status.
    func submit(
        _ call: Call, entries: [Result<Injection, APIError>]
    ) async throws -> [Result<Receipt, APIError>] {
        var valid: [Injection] = []
        var expandedBytes = 0
        for case (let index, .success(var mail)) in entries.enumerated() {
            mail.keyIndex = index
            expandedBytes += mail.entry?.bytes ?? 0
            valid.append(mail)
        }
        let limit = TemplateExpansion.Limit.requestBytes
        guard expandedBytes <= limit else {
            throw APIError(
                .tooLarge, "more than \(limit) bytes for all recipients; send fewer in one request")
        }
        var queued = try await self.submit(call, valid)[...]
        let results = entries.map { entry in entry.flatMap { _ in queued.removeFirst() } }
        let temporary = results.compactMap(\.error).filter(\.isTemporary)
        if temporary.count == results.count { throw temporary.mostTelling }
        return results
    }
}

extension Result<Receipt, APIError> {
    var error: APIError? { if case .failure(let error) = self { error } else { nil } }
}

extension APIError {
    var isTemporary: Bool { self.code.status == 429 || self.code.status == 503 }
}

extension [APIError] {
    /// The client must learn that a message may be queued, or else that a repetition can help.
    fileprivate var mostTelling: APIError {
        self.first { $0.code == .timedOut } ?? self.first(where: \.isTemporary) ?? self[0]
    }
}

extension Response {
    /// Sets the status and the header fields for these results.
    fileprivate func summarizing(_ results: [Result<Receipt, APIError>]) -> Response {
        var response = self
        let errors = results.compactMap(\.error)
        response.status = errors.isEmpty ? .accepted : .init(code: 207)
        if let wait = errors.filter(\.isTemporary).map(\.retryAfter).max() {
            response.headers[.retryAfter] = "\((wait.inMilliseconds + 999) / 1000)"
        }
        var replayed = 0
        for case .success(let receipt) in results where receipt.isReplayed { replayed += 1 }
        if replayed == results.count { response.headers[named: "Idempotent-Replayed"] = "true" }
        return response
    }
}

extension Call {
    fileprivate func entries(
        of request: InjectionRequest
    ) throws(APIError) -> [Result<Injection, APIError>] {
        guard (request.each ?? []).count <= BatchRequest.messagesMax else {
            throw .invalid("each takes 1 … \(BatchRequest.messagesMax) entries")
        }
        var mail = try Injection(request, limit: self.rules.messageBytes)
        try self.complete(&mail)
        return try mail.entries(of: request, limit: self.rules.messageBytes)
    }

    fileprivate func batch(_ json: JSON) throws(APIError) -> [Result<Injection, APIError>] {
        var list = json.asList
        if case .object(let members) = json, members.count == 1 { list = json["messages"]?.asList }
        guard let list else {
            throw .invalid("the body takes a list, or an object with only the list \"messages\"")
        }
        let counts = list.map { max(1, $0["each"]?.asList?.count ?? 1) }
        guard (1...BatchRequest.messagesMax).contains(counts.reduce(0, +)) else {
            throw .invalid(
                "a batch takes 1 … \(BatchRequest.messagesMax) messages; every entry of \"each\" "
                    + "counts as one")
        }
        guard self.headers[named: "Posthouse-Meta"] == nil else {
            throw .invalid("a batch takes no Posthouse-Meta; each message has its meta")
        }
        let key = try self.headers[named: "Idempotency-Key"].map(Injection.key)
        var room = self.rules.messageBytes
        var batch: [Result<Injection, APIError>] = []
        for (item, count) in zip(list, counts) {
            do throws(APIError) {
                guard case .object = item else { throw .invalid("a message is a JSON object") }
                let request = try InjectionRequest(request: item)
                var mail = try Injection(request, limit: room)
                mail.key = key
                room -= mail.content.readableBytes
                if request.hasEntries {
                    batch += try mail.entries(of: request, limit: self.rules.messageBytes)
                } else {
                    batch.append(.success(mail))
                }
            } catch {
                if error.code == .tooLarge { throw .tooLarge(limit: self.rules.messageBytes) }
                // The later messages keep their positions when the client corrects this one.
                let failure = Result<Injection, APIError>.failure(error.shortened)
                batch.append(contentsOf: repeatElement(failure, count: count))
            }
        }
        return batch
    }
}
