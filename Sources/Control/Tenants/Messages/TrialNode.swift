// TrialNode.swift - what an `AdmissionTrial` has instead of a node.
//
// Gives     the answers of a healthy node with room and an empty suppression list, each at once.
// Never     stores or sends anything.

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings

struct TrialNode: Sendable {
    fileprivate static let queueID = QueueID(session: .none, sequence: 0)

    let feedback: Settings.Feedback
    /// The client's account, unless the settings alone describe it.
    let stored: Account?
}

extension TrialNode: MessageIntake {
    var obstacle: IntakeRefusal? { nil }
    var suppresses: Bool { false }

    func open(
        on loop: any EventLoop, resume: @escaping () -> Void
    ) -> Result<any MessageSink, IntakeRefusal> { .success(DiscardingSink()) }

    func reserve(on loop: any EventLoop, answer: @escaping (QueueID?) -> Void) {
        answer(Self.queueID)
    }

    func findSuppression(
        of address: String, for mail: SuppressibleMail, on loop: any EventLoop,
        answer: @escaping (SuppressionCause?) -> Void
    ) { answer(nil) }

    func findSuppression(
        of address: String, on loop: any EventLoop, answer: @escaping (Reply?) -> Void
    ) { answer(nil) }

    func checkLimit(
        _ limit: UserLimit, of user: String, on loop: any EventLoop,
        answer: @escaping (Bool) -> Void
    ) { answer(true) }

    func count(sessions change: Int) {}
    func share(_ note: SignInNote) {}
    func onPeerSignIn(_ take: @escaping @Sendable (SignInNote) -> Void) {}
    func release(_ queueID: QueueID) {}
    func report(symptoms: [StatusReason], from source: String) {}
}

extension TrialNode: AccountDirectory {
    func account(named name: String) -> Account? { self.stored?.name == name ? self.stored : nil }

    var clients: AccountClients {
        AccountClients(self.stored.asArray.map { ($0.name, $0.options) })
    }

    func checkQuota(
        _ facts: Facts<MessageFact>, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void
    ) { answer(nil) }
}

extension TrialNode: ReportIntake {
    var bytesMax: Int { 0 }

    /// Only a node has the secret of return addresses, so a token is judged by its length.
    func meaning(of recipient: Recipient, isServed: () -> Bool) -> ReportAddress {
        ReportService.meaning(of: recipient, self.feedback, isServed: isServed) {
            guard recipient.local.utf8.count < ReportService.tokenLikeBytes else { return nil }
            return self.feedback.isReturnDomain(recipient.domain) ? .forged : .absent
        }
    }

    func take(
        _ report: IncomingReport, on loop: any EventLoop, answer: @escaping (ReportVerdict) -> Void
    ) { answer(.taken(nil)) }
}

private final class DiscardingSink: MessageSink {
    var filtered: Filtered?
    var heldBytes: Int { 0 }

    func append(_ piece: consuming ByteBuffer) -> Bool { true }
    func prepend(_ bytes: ByteBuffer) -> Bool { true }

    func read(block: Int, answer: @escaping (Result<ByteBuffer?, IntakeRefusal>) -> Void) {
        answer(.success(nil))
    }

    func finish(
        envelope: Envelope, destinations: [String], receivedFrom: String,
        head: @escaping @Sendable (QueueID) -> ByteBuffer,
        verdict: @escaping (IntakeVerdict) -> Void
    ) { verdict(.accepted(TrialNode.queueID)) }

    func shed() {}
    func abandon() {}
    func refuse() {}
}
