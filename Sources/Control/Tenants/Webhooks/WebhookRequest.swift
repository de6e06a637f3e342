// WebhookRequest.swift - a batch of events as a signed request.
//
// Standard  Standard Webhooks 1.0.0; RFC 7617 (Basic authentication).

import API
import History
import Networking
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Settings

struct WebhookRequest: Sendable {
    /// A function of the body, so a retry has the same one.
    let id: String
    let body: [UInt8]
    let eventIDs: [String]
    private let formatHeaders: [(String, String)]

    /// Nil if nothing is left to send.
    ///
    /// - Parameter events: those from which `batch` was made.
    init?(
        _ batch: EventsDocument, of events: [Event], as format: WebhookFormat,
        skipping skipped: [String] = []
    ) {
        var page = batch
        page.events.removeAll { skipped.contains($0.eventID) }
        invariant(format.hasBatches || page.events.count <= 1, "the format has single events")
        let isDead = events.first?.details.verdict?.saysDeadAddress == true
        let notice = page.events.first.flatMap {
            ProviderNotice($0, isDead: isDead, sesList: events.first?.message.sesList)
        }
        var headers = [("Content-Type", "application/json")]
        let json: JSON?
        switch format {
        case .posthouse:
            let isEmpty = page.events.isEmpty && page.gaps.isEmpty
            json = isEmpty ? nil : JSON.merged(["type": "posthouse.events"], page.json)
        case .ses:
            json = notice?.snsNotification
            headers = notice?.snsEnvelope.headers ?? []
        case .postmark: json = notice?.postmarkRecord
        }
        guard let body = json?.bytes else { return nil }
        let digest = SHA256.digest(body)
        self.id = "msg_" + Base32.text(digest.a) + Base32.text(digest.b)
        self.body = body
        self.eventIDs = page.events.map(\.eventID)
        self.formatHeaders = headers
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(self.id)
        writer.blob(self.body)
        writer.list(self.eventIDs)
        writer.list(self.formatHeaders.map(\.0))
        writer.list(self.formatHeaders.map(\.1))
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        func texts() throws(CodecError) -> [String] {
            var texts: [String] = []
            for _ in 0..<(try reader.count(atMost: reader.remaining)) {
                texts.append(try reader.string())
            }
            return texts
        }
        self.id = try reader.string()
        self.body = try reader.blob()
        self.eventIDs = try texts()
        self.formatHeaders = Array(zip(try texts(), try texts()))
    }

    /// The record of an attempt to post this request, without its result yet.
    func attempt(at time: WallTime) -> WebhookAttempt {
        WebhookAttempt(
            time: time, requestID: self.id, events: self.eventIDs.count,
            eventID: self.eventIDs.count == 1 ? self.eventIDs.first : nil)
    }

    func post(to url: WebURL, signedWith secrets: [[UInt8]], basicAuth: [UInt8]?, at time: WallTime)
        -> HTTPClient.Request
    {
        var post = HTTPClient.Request("POST", url.path, bytesMax: nil)
        let signature = WebhookSignature(id: self.id, at: time, secrets: secrets)
        signature.add(self.body)
        post.headers = self.formatHeaders + signature.finish()
        if let basicAuth {
            post.headers.append(("Authorization", "Basic " + Base64.text(basicAuth)))
        }
        post.body = self.body
        return post
    }
}

extension JSON {
    /// Empty unless it is an object.
    var objectMembers: [Member] { if case .object(let members) = self { members } else { [] } }

    static func merged(_ objects: JSON...) -> JSON { .object(objects.flatMap(\.objectMembers)) }
}
