// WholeMessage.swift - admission for the ways in that have all of a message at once.
//
// See       WholeAdmission, which takes it through the steps that an SMTP client's message takes.

import Logging
package import MailPolicy
package import NIOCore
import NodeAPI
package import Primitives
package import SMTP

package struct WholeMessage: Sendable {
    /// With addresses as people write them.
    package var envelope: Envelope
    /// Header and body.
    package var content: ByteBuffer
    /// More than `content` has, if the way in has not read all of a message that is too large.
    package var contentBytes: Int
    /// A recipient that is refused for good costs only itself. Otherwise nothing is queued.
    package var skipsRefusedRecipients = false
    /// For a customer, a suppressed recipient is accepted. The queue then ends it with the
    /// event `suppressed`.
    package var skipsSuppressed = false
    /// Its name in the drop folder. All refusals of a file are logged, since no client hears them.
    package var file: String?
    /// The content already contains this id from `reserveID`, so the message should get it.
    package var reservedID: QueueID?

    package init(_ envelope: Envelope, content: ByteBuffer) {
        self.envelope = envelope
        self.content = content
        self.contentBytes = content.readableBytes
    }
}

package struct AdmissionOutcome: Equatable, Sendable {
    package struct Refused: Equatable, Sendable {
        /// In `WholeMessage.envelope`.
        package let index: Int
        package let refusal: AdmissionRefusal
    }

    /// A refused recipient that ends the message is the cause here too.
    package var result: Result<QueueID, AdmissionRefusal>
    /// In the order of the envelope.
    package var refusedRecipients: [Refused] = []
    /// The indexes of the recipients that `skipsSuppressed` has let in.
    package var skipped: [Int] = []

    package init(_ result: Result<QueueID, AdmissionRefusal>) { self.result = result }
}

extension AdmissionService {
    /// See `MessageIntake.reserve`.
    package func reserveID() async -> QueueID? {
        let loop = self.loops.next()
        return await withCheckedContinuation { continuation in
            loop.execute { self.intake.reserve(on: loop) { continuation.resume(returning: $0) } }
        }
    }

    /// Returns once the message is durably accepted, or refused.
    package func admit(_ message: WholeMessage, of principal: Principal) async -> AdmissionOutcome {
        let loop = self.loops.next()
        return await withCheckedContinuation { continuation in
            loop.execute {
                self.admit(message, of: principal, on: loop) { continuation.resume(returning: $0) }
            }
        }
    }

    /// - Parameter answer: called once, later, on `loop`.
    package func admit(
        _ message: WholeMessage, of principal: Principal, on loop: any EventLoop,
        answer: @escaping (AdmissionOutcome) -> Void
    ) {
        let admission = WholeAdmission(message, of: principal, on: loop) { outcome in
            self.logRefusals(outcome, of: message, by: principal, on: loop)
            self.record(outcome, of: message, by: principal)
            // The HTTP server counts its own refusals, of which many never get here.
            if principal.wayIn == .sendmail, case .failure(let refusal) = outcome.result {
                self.meter.refuse(principal, refusal.reply.summary)
            }
            answer(outcome)
        }
        admission.start(self)
    }

    private func logRefusals(
        _ outcome: AdmissionOutcome, of message: WholeMessage, by principal: Principal,
        on loop: any EventLoop
    ) {
        func write(_ line: Logger.Message, _ refusal: AdmissionRefusal, to recipient: Recipient?) {
            var metadata: Logger.Metadata = [
                "way_in": .string(principal.wayIn.rawValue),
                "from": .string(Self.shortened(message.envelope.sender)),
                "reply": .string(refusal.reply.summary),
            ]
            metadata["to"] = recipient.map { .string(Self.shortened($0.address)) }
            metadata["user"] = principal.name.map { .string($0) }
            if let (kind, name) = refusal.source { metadata[kind] = .string(name) }
            metadata["file"] = message.file.map { .string($0) }
            guard message.file == nil else { return self.log.notice(line, metadata: metadata) }
            let client = principal.address ?? Principal.localAddress
            self.refusals.write(line, client: client, on: loop) { metadata }
        }
        let recipients = message.envelope.recipients
        for one in outcome.refusedRecipients {
            write("recipient refused", one.refusal, to: recipients[one.index])
        }
        guard case .failure(let refusal) = outcome.result,
            !outcome.refusedRecipients.contains(where: { $0.refusal == refusal })
        else { return }
        write("message refused", refusal, to: recipients.first)
    }

    /// What is not an address may have any length.
    private static func shortened(_ address: String) -> String {
        address.utf8.prefix(2 * Path.Limit.localBytes).utf8Text
    }
}
