// FinalCopy.swift - one recipient's copy of a message that goes to a Maildir or to a URL.

import Feedback
import NIOCore
import Networking
import NodeAPI
import QueueModel
import SMTP
import Settings

struct FinalCopy: Sendable {
    let delivery: LeasedDelivery
    let recipient: Recipient
    /// The recipient's, in the envelope.
    let index: UInt16
    let signing: Settings.Signing
    /// Only its constants are used.
    let owner: DeliveryLoop

    func reader() async throws(SigningFailure) -> MessageReader {
        try await MessageReader(
            self.delivery.id.message, body: self.delivery.body, from: self.owner.leaseSource,
            on: self.owner.loop)
    }

    /// The signatures and the other fields that stand in front of the queued message.
    func addedFields() async throws -> [ByteBuffer] {
        var job = Signer.Job(self.delivery, self.signing)
        let added = try await self.addFeedback(&job)
        return [try await self.signatures(job), added].compactMap { $0 }
    }

    /// The fields with the recipient's token and link, if any. The job learns of them.
    private func addFeedback(_ job: inout Signer.Job) async throws -> ByteBuffer? {
        guard let plan = FeedbackHeaders(self.delivery) else { return nil }
        var reader = try await self.reader()
        let header = try await reader.survey()
        let fields = plan.fields(
            for: self.recipient, at: self.index, header: header, now: SystemClock.wallTime(),
            writer: FeedbackTokenWriter(plan.rules.key))
        (job.added, job.isPersonal) = (fields.signed, plan.hasLinks(header))
        return fields.bytes
    }

    private func signatures(_ job: Signer.Job) async throws -> ByteBuffer? {
        let delivery = self.delivery
        guard let signer = self.owner.signer else { return nil }
        var job = job
        job.obstacle = signer.obstacle(for: delivery.origin, self.signing)
        guard job.obstacle == nil || !self.signing.addedFields.isEmpty else { return nil }
        return try await withCheckedThrowingContinuation { waiter in
            signer.sign(job, body: delivery.body) {
                waiter.resume(with: $0.map { $0.fields })
            }
        }
    }
}

extension DeliveryLoop {
    func settle(_ batch: RecipientBatch, unread failure: SigningFailure) {
        switch failure {
        case .body(let error): self.bodyMissing(batch, error)
        case .noKey(let why): self.keyMissing(batch, why)
        case .forbidden(let why): self.forbid(batch, why)
        }
    }
}
