// WebhookErrand.swift - the leader's request that another node post to a webhook, and the answer.
//
// The leader normally posts all webhook requests. If it cannot reach a webhook, for example because
// a firewall blocks only the leader, it asks a peer to post the request (see WebhookDetours.swift).
// This file encodes the target of such an errand, and its result.
//
// An errand never carries the webhook's URL or secret. The peer uses its own copy of both. The
// errand has a digest of the URL, by which the peer checks that both nodes mean the same endpoint.
//
// Format    the request has the account (optional), the slot, the name or id, a digest of the URL,
//           and the unsigned `WebhookRequest`. The answer is empty if the node declines. Otherwise
//           it has the reach, the status, the failure, the start of the body and `Retry-After`.
//           A reader ignores further bytes.

import OpenSSL
import Primitives
import QueueModel
import Settings

/// Names a webhook of either kind.
struct WebhookTarget: Sendable {
    /// The account is nil for a `[[webhook]]` of the settings.
    let account: String?
    let slot: Int
    /// The name of a `[[webhook]]`, or the id of an account's webhook.
    let name: String
    /// The time limit of one request. It is not sent.
    let timeout: Duration
    private let urlDigest: [UInt8]

    init(_ webhook: Settings.Webhook) {
        self.account = nil
        self.slot = 0
        self.name = webhook.name
        self.timeout = webhook.timeout
        let url = webhook.url
        let text = "\(url.isSecure) \(url.server.host) \(url.server.port) \(url.path)"
        self.urlDigest = SHA256.digest(Array(text.utf8)).bytes
    }

    init(_ hook: AccountWebhook, timeout: Duration) {
        self.account = hook.account
        self.slot = hook.slot
        self.name = hook.id
        self.timeout = timeout
        self.urlDigest = SHA256.digest(Array(hook.url.utf8)).bytes
    }

    func isSame(as other: WebhookTarget) -> Bool {
        self.account == other.account && self.name == other.name
            && self.urlDigest == other.urlDigest
    }

    func encode(into writer: inout ByteWriter) {
        writer.optional(self.account) { $0.string($1) }
        writer.varint(self.slot)
        writer.string(self.name)
        writer.blob(self.urlDigest)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.account = try reader.optional { r throws(CodecError) in try r.string() }
        self.slot = try reader.count(atMost: AccountWebhook.slotsMax)
        self.name = try reader.string()
        self.urlDigest = try reader.blob()
        self.timeout = .zero
    }
}

extension WebhookAttempt {
    /// The answer to the leader.
    var result: [UInt8] {
        var writer = ByteWriter()
        writer.u8(self.reach.rawValue)
        writer.varint(self.status)
        writer.string(self.failure)
        writer.string(self.answer)
        writer.optional(self.retryAfter) { $0.string($1) }
        return writer.bytes
    }

    mutating func record(result: [UInt8]) throws(CodecError) {
        var reader = ByteReader(result)
        guard let reach = Reach(rawValue: try reader.u8()) else { throw .unknown("reach") }
        self.reach = reach
        self.status = try reader.count(atMost: 999)
        self.failure = try reader.string()
        self.answer = try reader.string()
        self.retryAfter = try reader.optional { r throws(CodecError) in try r.string() }
    }
}
