// RewrittenCopy.swift - applies the current `[[rewrite]]` tables to a queued message.
//
// The message has been admitted once. So its copy meets no access rule, filter, alias or
// `[[copy]]` again. Only the checks of the new sender are repeated.
//
// See       Operations' QueueRewriting.

package import MailPolicy
package import NIOCore
import Networking
import NodeAPI
package import Primitives
package import SMTP

package struct RewrittenCopy: Sendable {
    package var envelope: Envelope
    private let receivedFrom: String
    private let content: ByteBuffer
    private let service: AdmissionService
    private var destinations: [String] = []

    /// Returns nil if the tables change nothing.
    package init?(
        of old: Envelope, receivedFrom: String, content: ByteBuffer, by service: AdmissionService
    ) throws(AdmissionRefusal) {
        let policy = service.rules.policy
        let address = MessageOrigin(text: receivedFrom)?.address ?? Principal.localAddress
        var principal = Principal(http: address, localUser: nil, hasToken: true)
        let given = old.facts[text: .givenSender] ?? old.sender
        let rewriting = policy.rewriting(for: principal).forQueued(old.sender, given: given)
        let sender = rewriting.sender(old.sender)
        var editor = HeaderEditor(rewriting)
        let edited = editor.edit(content, isLast: true) ?? content
        guard sender != old.sender || edited != content else { return nil }
        self.envelope = old
        self.receivedFrom = receivedFrom
        self.content = edited
        self.service = service

        principal.resend(for: old.facts.account, isTest: false)
        policy.identify(&principal, among: service.accounts)
        self.envelope.sender = try policy.sender(sender, of: principal).get()
        var authors = principal.account.flatMap { AuthorCheck($0) }
        authors?.scan(edited)
        if let reply = authors?.refusal { throw .account(reply) }

        var fields = RecordedFields()
        fields.begin(keepingSubject: false)
        edited.withUnsafeReadableBytes { fields.scan($0) }
        fields.put(into: &self.envelope.facts, sender: sender)
        self.envelope.facts[text: .givenSender] = given == sender ? nil : given
        let client = RouteClient(
            self.envelope, receivedFrom: receivedFrom, bytes: UInt64(edited.readableBytes))
        for recipient in old.recipients {
            if let reply = policy.routes.refusal(of: recipient, from: client) {
                throw .route(reply)
            }
            self.destinations.append(policy.routes.destination(for: recipient, from: client))
        }
    }

    /// Returns once the copy is as durable as a message that has got its 250.
    package func enqueue(holdReason: String?) async throws(AdmissionRefusal) -> QueueID {
        let loop = self.service.loops.next()
        let verdict: IntakeVerdict = await withCheckedContinuation { waiter in
            loop.execute { self.store(holdReason, on: loop) { waiter.resume(returning: $0) } }
        }
        switch verdict {
        case .accepted(let id), .repeated(let id): return id
        case .refused(let refusal): throw .queue(refusal)
        }
    }

    private func store(
        _ holdReason: String?, on loop: any EventLoop, _ answer: @escaping (IntakeVerdict) -> Void
    ) {
        let host = self.service.rules.policy.hostname
        let trace = TraceHead(
            httpClient: nil, userID: nil, hostname: host, domain: host, hidesClient: true)
        let now = SystemClock.wallTime()
        switch self.service.intake.open(on: loop, resume: {}) {
        case .failure(let refusal): answer(.refused(refusal))
        case .success(let sink):
            // The content is in memory anyway, and the caller stores one copy at a time.
            _ = sink.append(self.content)
            sink.filtered = Filtered(queueID: nil, holdReason: holdReason)
            sink.finish(
                envelope: self.envelope, destinations: self.destinations,
                receivedFrom: self.receivedFrom,
                head: {
                    trace.head(
                        id: $0.text, at: now, recipient: nil, sender: "", replyTo: nil, date: now,
                        added: [])
                },
                verdict: answer)
        }
    }
}
