// Injection.swift - a message over HTTP, with metadata and an idempotency key.
//
// Order     the key is looked up before and after the attempt. Before, so that a repeated request
//           stores no body and is answered even if new mail is refused. After, because the same key
//           may have been on its way through another node: only `apply` decides.
// See       IdempotencyKey, NodeGivingUp (a message with a key is never cancelled).

package import Admission
package import Cluster
package import MailPolicy
import MailQueue
package import NIOCore
import Networking
import OpenSSL
package import Primitives
import SMTP
import Tables

package struct Injection: Equatable, Sendable {
    /// "" is the null reverse-path.
    package var sender: String
    package var recipients: [String]
    /// Header and body, each line ended by CRLF.
    package var content: ByteBuffer
    /// A JSON object, which events return.
    package var meta: String?
    package var key: String?

    package init(sender: String, recipients: [String], content: ByteBuffer) {
        self.sender = sender
        self.recipients = recipients
        self.content = content
    }

    fileprivate func hashedKey(keysMax: Int) -> IdempotencyKey? {
        guard let key else { return nil }
        var envelope = ByteWriter()
        envelope.varint(self.recipients.count)
        for text in [self.sender, self.meta ?? ""] + self.recipients { envelope.string(text) }
        var request = SHA256()
        request.update(envelope.bytes)
        self.content.withUnsafeReadableBytes { request.update($0) }
        let name = SHA256.digest(Array(key.utf8))
        return IdempotencyKey(name: (name.a, name.b), request: request.finish().a, keysMax: keysMax)
    }
}

package enum InjectionResult: Equatable, Sendable {
    case accepted(QueueID)
    /// An earlier request with this key has queued the message.
    case repeated(QueueID)
    case keyReused
    case tooManyKeys(wait: Duration)
    /// Nothing is queued, also if the cause is some of the `recipients` only.
    case refused(AdmissionRefusal, recipients: [AdmissionOutcome.Refused])
    /// Keys and metadata need a higher feature level.
    case notFinalized

    fileprivate init?(_ answer: IdempotencyKey.Answer) {
        switch answer {
        case .unused: return nil
        case .queued(let queueID): self = .repeated(queueID)
        case .reused: self = .keyReused
        case .full(let wait): self = .tooManyKeys(wait: wait ?? IdempotencyKey.lifetime)
        }
    }
}

extension OperatorService {
    /// Returns once the message is durably accepted, or certainly refused.
    package func inject(
        _ mail: Injection, of principal: Principal
    ) async throws(NodeError) -> InjectionResult {
        var envelope = Envelope(
            sender: mail.sender, recipients: mail.recipients.map { Recipient(address: $0) })
        let key = mail.hashedKey(keysMax: self.idempotencyKeysMax)
        key?.add(to: &envelope.facts)
        envelope.facts[text: .meta] = mail.meta
        if !envelope.facts.isEmpty {
            let level = try await self.node.read { queue, _ in queue.level }
            guard level >= FeatureLevel.facts else { return .notFinalized }
        }
        if let result = await self.result(of: key) { return result }
        let outcome: AdmissionOutcome
        do {
            outcome = try await self.submit(
                WholeMessage(envelope, content: mail.content), of: principal)
        } catch {
            guard let result = await self.result(of: key) else { throw error }
            return result
        }
        switch outcome.result {
        case .success(let queueID): return .accepted(queueID)
        case .failure(let refusal):
            return await self.result(of: key)
                ?? .refused(refusal, recipients: outcome.refusedRecipients)
        }
    }

    /// Nil if nothing speaks against the key.
    private func result(of key: IdempotencyKey?) async -> InjectionResult? {
        guard let key else { return nil }
        var answer = await self.node.peek { queue, now in queue.answer(to: key, at: now) }
        if answer == .full(wait: nil) {
            let table = IdempotencyRow.table
            // If the table cannot be read, the client is told the longest wait.
            answer = .full(wait: try? await self.tables.timeToFirstExpiry(in: table))
        }
        return InjectionResult(answer)
    }
}
