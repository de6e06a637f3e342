// Injection.swift - a message over HTTP, with what its request says about it.

package import API
package import Admission
package import MailPolicy
import NIOCore
import OpenSSL
package import Primitives
import QueueModel
import SMTP

package struct Injection: Equatable, Sendable {
    /// "" is the null reverse-path.
    var sender: String
    var recipients: [String]
    /// Header and body, each line ended by CRLF.
    var content: ByteBuffer
    /// The application has chosen `sender` for its bounces, so nothing may replace it.
    var hasStatedReturnPath = false
    /// A JSON object, which events return.
    var meta: String?
    var tags = MessageTags()
    var list: String?
    var stream: StreamMark?
    /// The facts that need no property, such as options and those of a resend's original.
    var facts = Facts<MessageFact>()
    /// A time in the past means now.
    var sendAt: WallTime?
    var expiresIn: Duration?
    /// A suppressed recipient costs only itself.
    var skipsSuppressed = false
    /// The content is empty until this entry composes it.
    var entry: TemplateEntry?
    /// See `WholeMessage.reservedID`.
    var reservedID: QueueID?

    var key: String?
    /// The account whose key it is; nil for an operator's.
    var keyOwner: String?
    /// Keys of one lifetime have a limit of their own. Only for a `keyOwner`.
    var keyLifetime = IdempotencyKey.lifetime
    /// The place in a batch, whose messages share `key`.
    var keyIndex: Int?
    /// Stands for the request, if its way in has hashed it already.
    var requestHash: UInt64?
    /// The order within `meta` and `tags` counts for the key, as in keys stored below level 5.
    var hashesOrder = false

    var expectedBytes: Int { self.entry?.bytes ?? self.content.readableBytes }

    private var hasOptions: Bool {
        self.hasStatedReturnPath || !self.tags.isEmpty || self.list != nil || self.sendAt != nil
            || self.expiresIn != nil
    }

    func message(with key: IdempotencyKey?) -> WholeMessage {
        var envelope = Envelope(
            sender: self.sender, recipients: self.recipients.map { Recipient(address: $0) })
        envelope.facts = self.facts
        key?.add(to: &envelope.facts)
        if let meta { envelope.facts[text: .meta] = meta }
        if !self.tags.isEmpty { envelope.facts[text: .tags] = self.tags.text }
        if let list { envelope.facts[text: .list] = list }
        if let stream { envelope.facts.streamMark = stream }
        envelope.setTiming(sendAt: self.sendAt, expiresIn: self.expiresIn)
        if self.hasStatedReturnPath { envelope.facts[number: .statedReturnPath] = 1 }
        var message = WholeMessage(envelope, content: self.content)
        message.skipsSuppressed = self.skipsSuppressed
        message.reservedID = self.reservedID
        return message
    }

    /// - Parameters:
    ///   - account: tells the key's owner from an earlier account of its name.
    ///   - isTest: a trial must not make the real request count as a repeat.
    func hashedKey(keysMax: Int, account: AccountID, isTest: Bool) -> IdempotencyKey? {
        guard let key else { return nil }
        var text = ByteWriter()
        if self.keyOwner != nil || self.keyIndex != nil {
            // No key of a single message begins with NUL, since it comes in a header field.
            text.u8(0)
            text.string(self.keyOwner ?? "")
            text.varint(account.storedIndex)
            text.bool(isTest)
            text.milliseconds(self.keyLifetime)
            text.varint(self.keyIndex.map { $0 + 1 } ?? 0)
        }
        let name = SHA256.digest(text.bytes + key.utf8)
        return IdempotencyKey(
            name: (name.a, name.b), request: self.requestHash ?? self.hash, keysMax: keysMax,
            account: self.keyOwner, lifetime: self.keyLifetime)
    }

    /// Without options it is what earlier releases compute, so a key outlasts an upgrade.
    var hash: UInt64 {
        var envelope = ByteWriter()
        if self.hasOptions {
            envelope.varint(0)  // no message has 0 recipients
            envelope.bool(self.hasStatedReturnPath)
            let tags = self.hashesOrder ? self.tags.text : self.tags.sortedText
            for text in [tags, self.list ?? ""] { envelope.string(text) }
            envelope.u64(UInt64(bitPattern: self.sendAt?.milliseconds ?? 0))
            envelope.milliseconds(self.expiresIn ?? .zero)
        }
        envelope.varint(self.recipients.count)
        let meta = self.hashesOrder ? self.meta : self.meta.map { MessageMeta.sorted($0) }
        for text in [self.sender, meta ?? ""] + self.recipients { envelope.string(text) }
        if let stream { envelope.string(stream.label) }
        for fact in MessageFact.options {
            guard let value = self.facts[bytes: fact] else { continue }
            envelope.string(fact == .isNotKept ? "not kept" : "\(fact.rawValue) \(value)")
        }
        var request = SHA256()
        request.update(envelope.bytes)
        self.content.withUnsafeReadableBytes { request.update($0) }
        return request.finish().a
    }
}

package enum InjectionResult: Equatable, Sendable {
    /// - Parameter skipped: the indexes of suppressed recipients.
    case accepted(QueueID, skipped: [Int] = [])
    /// An earlier request with this key has queued the message.
    case repeated(QueueID, skipped: [Int] = [])
    /// The message of a template was refused before it reached admission.
    case failed(APIError)
    case keyReused
    /// The batch lacks the message that its key has queued at this index.
    case batchChanged(index: Int)
    case tooManyKeys(wait: Duration)
    /// Nothing is queued, also if the cause is some of the `recipients` only.
    case refused(AdmissionRefusal, recipients: [AdmissionOutcome.Refused])
}

extension Injection {
    /// - Parameter limit: bytes of the content.
    init(_ draft: MessageDraft, limit: Int) throws(APIError) {
        do {
            let (sender, recipients, content) = try draft.compose(limit: limit)
            self.init(sender: sender, recipients: recipients, content: content)
        } catch {
            throw error.apiError
        }
        self.hasStatedReturnPath = draft.returnPath != nil
    }
}
