// AdmissionTrial.swift - runs the node's `AdmissionSession` for `posthouse check relay`.
//
// Gives     each step's answer at once: no filter or next host is asked, and TrialNode never waits.
// Never     decides anything itself.

import Admission
import Logging
package import MailPolicy
package import NIOCore
import Primitives
package import SMTP
package import Settings

package final class AdmissionTrial {
    package struct RecipientAnswer {
        package let result: Result<String, AdmissionRefusal>
        package let access: AccessDecision
        /// See `AdmissionSession.permitted`.
        package let permitted: (address: String, rule: RelayPolicy.Rule)?
    }

    private let client: TrialClient
    private let session: AdmissionSession
    private var givenSender = ""
    private var envelope = Envelope(sender: "", recipients: [])

    /// - Parameters:
    ///   - stored: the client's account, unless the settings alone describe it.
    ///   - loop: admission needs one, but nothing runs on it.
    package init(_ settings: Settings, stored: Account?, on loop: any EventLoop) {
        var unfiltered = settings
        unfiltered.filters = []
        let node = TrialNode(feedback: settings.feedback, stored: stored)
        let log = Logger(label: "trial") { _ in SwiftLogNoOpLogHandler() }
        let service = AdmissionService(
            unfiltered, intake: node, verifier: nil, resolver: nil, loops: loop, log: log)
        service.attach(node)
        service.attach(reports: node)
        self.client = TrialClient()
        self.session = AdmissionSession(
            service, service.rules, client: self.client, principal: Principal(sendmail: nil),
            on: loop)
    }

    deinit { self.session.end() }

    package var policy: AdmissionPolicy { self.session.policy }
    /// That of the last `sender`, with its account.
    package var principal: Principal { self.session.principal }

    /// Begins a message.
    package func sender(
        _ address: String, of principal: Principal
    ) -> Result<String, AdmissionRefusal> {
        self.givenSender = address
        self.envelope.recipients = []
        self.session.sender(address, of: principal)
        let result = self.client.takeAnswer()
        if case .success(let sender) = result { self.envelope.sender = sender }
        return result
    }

    package func recipient(_ given: Recipient) -> RecipientAnswer {
        self.session.recipient(given)
        let result = self.client.takeAnswer()
        if case .success(let address) = result {
            self.envelope.recipients.append(Recipient(address: address))
        }
        return RecipientAnswer(
            result: result, access: self.session.access(given), permitted: self.session.permitted)
    }

    /// Ends the message, with its sender as From. Nil if it is accepted, or has no recipient.
    package func finish() -> AdmissionRefusal? {
        guard !self.envelope.recipients.isEmpty else { return nil }
        self.session.begin()
        if case .failure(let refusal) = self.client.takeAnswer() { return refusal }
        let from = self.givenSender.isEmpty ? "" : "From: <\(self.givenSender)>\r\n"
        var content = ByteBuffer(string: from + "Subject: Trial\r\n\r\n")
        var reader = self.policy.reader(for: self.principal, sender: self.givenSender)
        let count = content.readableBytes
        if let piece = reader.readChunk(&content, count: count) { self.session.append(piece) }
        if let rest = reader.finishChunks() { self.session.append(rest) }
        var message = ReceivedMessage(
            self.envelope, reader, keyword: .esmtp, mayRelay: self.principal.mayRelay)
        // The repair would read the content back, and it changes no decision.
        message.hasLongLine = false
        self.session.finish(message)
        guard case .failure(let refusal) = self.client.takeAnswer() else { return nil }
        return refusal
    }
}

private final class TrialClient: AdmissionClient {
    private var answer: Result<String, AdmissionRefusal>?

    var helo: String { "client.example" }
    var details: ClientDetails { ClientDetails() }
    var messageID: String? { nil }

    func takeAnswer() -> Result<String, AdmissionRefusal> {
        guard let answer = self.answer.take() else { unreachable("a trial waits for nothing") }
        return answer
    }

    var replyToFields: Int? { nil }
    func putMessageID(into facts: inout Facts<MessageFact>) -> Bool { false }
    func answerSender(_ result: Result<String, AdmissionRefusal>) { self.answer = result }
    func answerRecipient(_ result: Result<String, AdmissionRefusal>) { self.answer = result }

    func answerBegin(_ refusal: AdmissionRefusal?) {
        self.answer = refusal.map { .failure($0) } ?? .success("")
    }

    func answerFinish(_ result: Result<QueueID, AdmissionRefusal>) {
        self.answer = result.map(\.text)
    }

    func resumeContent() {}
}
