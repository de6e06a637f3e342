// WebhookAttempt.swift - the result of one job of a webhook, and of its request.

import History
import Networking
import NodeAPI
import Primitives
import QueueModel

/// How a job has ended.
enum WebhookOutcome: Sendable {
    /// Nothing was to be sent.
    case nothing
    /// This node cannot read events or open the secret now.
    case postponed
    /// The batch has only what is skipped, or hidden from the account, or unknown to the format.
    case hidden(upTo: EventPosition)
    case attempted(EventPage, WebhookAttempt, random: UInt64)
}

struct WebhookAttempt: Equatable, Sendable {
    static let answerBytesMax = 256

    var time: WallTime
    var duration = Duration.zero
    /// The status is 0 if there was no answer.
    var status = 0
    /// The failure is empty if the endpoint confirmed the request.
    var failure = ""
    var answer = ""
    var retryAfter: String?
    var requestID = ""
    var events = 0
    /// That of the only event.
    var eventID: String?
    var isTest = false
    /// The request has timed out, or its connection was closed without an answer.
    var isCutOff = false

    var isConfirmed: Bool { self.status / 100 == 2 }

    /// Handlers and their firewalls answer so to an event that they cannot take.
    var mayBlameContent: Bool {
        [400, 403, 404, 406, 409, 422, 500].contains(self.status) && self.retryAfter == nil
    }

    /// The handler may have needed more time than this node, a proxy or its server allows.
    /// Cloudflare reports that with 524.
    var mayBlameSize: Bool { self.isCutOff || [408, 502, 504, 524].contains(self.status) }

    /// Another node might succeed. A list of allowed addresses answers with 403.
    var mayBlameNode: Bool { self.status == 0 || self.status == 403 }

    mutating func record(_ error: HTTPFailure) {
        self.failure = error.reason.utf8.prefix(WebhookProgress.failureBytesMax).utf8Text
        self.isCutOff = error.kind == .timedOut || error.kind == .closed
    }

    /// Writes what the leader needs to know of a request that a peer has made for it.
    func encodeResult(into writer: inout ByteWriter) {
        writer.milliseconds(self.duration)
        writer.varint(self.status)
        writer.string(self.failure)
        writer.optional(self.retryAfter) { $0.string($1) }
        writer.bool(self.isCutOff)
    }

    mutating func record(resultFrom reader: inout ByteReader) throws(CodecError) {
        self.duration = try reader.milliseconds()
        self.status = try reader.count(atMost: Int(UInt16.max))
        self.failure = try reader.string()
        self.retryAfter = try reader.optional { reader throws(CodecError) in try reader.string() }
        self.isCutOff = try reader.bool()
    }

    mutating func record(_ response: HTTPClient.Response) {
        self.status = response.status
        self.retryAfter = response.retryAfter
        self.answer = response.body.utf8Text
        let hint = response.status / 100 == 3 ? "; redirects are not followed" : ""
        if !self.isConfirmed { self.failure = "HTTP status \(response.status)\(hint)" }
    }
}
