// RepeatMarks.swift - computes what lets the queue recognize a message that its client sends again.
//
// A message with `Posthouse-Idempotency-Key` gets the name of an idempotency key. Any other message
// from SMTP gets a `Fingerprint`, if its client has given it a Message-ID and a recent Date. Both
// describe the message as it was submitted, so a filter's changes do not hide a repeat.
//
// The content counts by its size and its checksum, which costs far less than a second digest. That
// is enough, since the client, the envelope and the Message-ID must be equal too.
//
// See       Docs/Internals/Reception.md#a-clients-retry.

import MailPolicy
import NIOCore
import NodeAPI
import OpenSSL
import Primitives
import SMTP

struct RepeatMarks {
    /// A stored message that a monitor or a script sends again and again has an older Date.
    private static let freshness = Duration.seconds(3600)
    /// A retry is recognized for four hours after the first copy.
    private static let retryAge = Self.freshness + .seconds(4 * 3600)

    private var checksum = CRC32C.start
    private(set) var fingerprint: Fingerprint?
    private var key: Fingerprint.Digest?

    mutating func scan(_ piece: ByteBuffer) {
        self.checksum = piece.withUnsafeReadableBytes { CRC32C.update(self.checksum, $0) }
    }

    /// Call when the content is complete, and the envelope has only what the client has stated.
    mutating func finish(
        _ message: ReceivedMessage, of principal: Principal, client: any AdmissionClient,
        at now: WallTime
    ) {
        if let key = message.ownFields[.idempotencyKey], !key.isEmpty {
            var text = Self.text(of: message.envelope, principal)
            text.string(key)
            text.u64(message.subjectHash)
            let digest = SHA256.digest(text.bytes)
            self.key = Fingerprint.Digest(high: digest.a, low: digest.b)
            return
        }
        guard principal.wayIn == .smtp, let age = message.date.map({ now - $0 }),
            age >= .zero - Self.freshness, age <= Self.retryAge, let messageID = client.messageID
        else { return }
        var text = Self.text(of: message.envelope, principal)
        text.string(principal.name == nil ? principal.origin.text : "")
        text.string(messageID)
        message.envelope.facts.encode(into: &text)
        text.varint(message.bytes)
        text.u32(self.checksum)
        let digest = SHA256.digest(text.bytes)
        self.fingerprint = Fingerprint(
            high: digest.a, low: digest.b, isFresh: age <= Self.freshness)
    }

    private static func text(of envelope: Envelope, _ principal: Principal) -> ByteWriter {
        var text = ByteWriter(capacity: 512)
        // The text of an HTTP request's key has no line feed, so it cannot equal this one.
        text.u8(0x0A)
        text.string(principal.account?.name ?? "")
        text.string(principal.name ?? "")
        text.bool(principal.isTest)
        text.string(envelope.sender)
        text.varint(envelope.recipients.count)
        for recipient in envelope.recipients { text.string(recipient.address) }
        return text
    }

    func give(to sink: any MessageSink) {
        if let fingerprint { sink.recognize(by: fingerprint) }
        if let key { sink.recognize(byKey: key) }
    }
}
