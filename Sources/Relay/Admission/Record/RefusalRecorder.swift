// RefusalRecorder.swift - records refused mail in the history.
//
// The history is computed from the replicated log, which a refused message never reaches. So the
// refusing node collects its refusals in a `RefusalBacklog`, and proposes them in batches, as a
// command that only creates events. No client waits for that command, and a node that crashes loses
// its backlog.
//
// For example, an application gets 550 for a suppressed address. Shortly afterwards, a search for
// that address finds the refusal and its reply on every node.
//
// One batch is in flight at a time, followed by a pause of 100 ms. The node waits for each result
// without a time limit, and repeats the batch only if the node's session in the cluster has ended.
// So a refusal is recorded twice only if a snapshot has hidden the result. A batch keeps its room
// in the backlog meanwhile, and is not repeated after five minutes.
//
// Refusals that indicate trouble with the log or the disks are not recorded, since that would add
// to the load. See Docs/Internals/History.md#refusals.

import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
package import SMTP
import Synchronization

package final class RefusalRecorder: Sendable {
    /// Returns false if the batch must be repeated.
    package typealias Commit = @Sendable ([RefusedMail]) async -> Bool

    private static let pause = Duration.milliseconds(100)

    private struct State {
        var backlog = RefusalBacklog()
        var commit: Commit?
        var isRunning = false
    }
    private let state = Mutex(State())

    /// Nothing is recorded before this call.
    package func attach(_ commit: @escaping Commit) { self.state.withLock { $0.commit = commit } }

    fileprivate func add(_ mail: RefusedMail, of client: String) {
        let starting: Commit? = self.state.withLock { state in
            guard state.commit != nil else { return nil }
            state.backlog.add(mail, of: client, at: SystemClock.bootTime())
            guard !state.isRunning, !state.backlog.isEmpty else { return nil }
            state.isRunning = true
            return state.commit
        }
        guard let starting else { return }
        Task {
            while let batch = self.nextBatch() {
                if await starting(batch) { self.state.withLock { $0.backlog.remove(batch.count) } }
                await Periodic.wait(Self.pause)
            }
        }
    }

    private func nextBatch() -> [RefusedMail]? {
        self.state.withLock { state in
            let batch = state.backlog.nextBatch(at: SystemClock.bootTime())
            state.isRunning = !batch.isEmpty
            return state.isRunning ? batch : nil
        }
    }
}

extension AdmissionService {
    private static let textBytesMax = 320
    /// The `IntakeRefusal`s mean that the log is in trouble, and must get no further work.
    /// `tooManyRecipients` only asks an SMTP client for another transaction.
    private static let unrecorded =
        [IntakeRefusal.full, .overQuota, .unavailable, .timedOut, .stopping].map(\.reply)
        + [ServerReply.tooManyRecipients.reply]

    /// - Parameter content: the message, unless `given` has the facts of its header.
    func record(
        _ refused: [(address: String, reply: Reply)], of given: Envelope, by principal: Principal,
        content: ByteBuffer? = nil
    ) {
        let refused = refused.filter { !Self.unrecorded.contains($0.reply) }
        let policy = self.rules.policy
        let obstacle = self.intake.obstacle
        guard !refused.isEmpty, !principal.isRelay, policy.keepsHistory,
            obstacle != .full, obstacle != .overQuota, obstacle != .stopping
        else { return }
        var principal = principal
        policy.confineToTests(&principal)
        policy.identify(&principal, among: self.accounts)
        var envelope = Envelope(
            sender: Self.cut(given.sender),
            recipients: refused.map { Recipient(address: Self.cut($0.address)) }, user: given.user)
        envelope.facts.copy(MessageFact.inRefusals, from: given.facts)
        policy.annotate(&envelope, of: principal, limit: nil)
        if principal.isTest { envelope.simulation = .all }
        content?.withUnsafeReadableBytes { all in
            let start = all.part(0..<min(all.count, WholeAdmission.Limit.pieceBytes))
            var scanner = HeaderScanner()
            scanner.scan(start)
            guard !scanner.isHeaderless else { return }
            envelope.facts[text: .messageID] = scanner.messageID
            var fields = RecordedFields()
            let mayHide = HeaderFields(Array(start), 0..<start.count).fields.contains {
                $0.name == OwnFields.Name.keep.rawValue.lowercased()
            }
            fields.begin(keepingSubject: policy.keepsSubjects(of: principal) && !mayHide)
            fields.scan(start)
            fields.put(into: &envelope.facts, sender: given.sender)
        }
        let replies = refused.map { _, reply in
            Reply(reply.code, reply.enhanced, Self.cut(reply.lines.joined(separator: " ")))
        }
        let client: String? =
            envelope.isIncoming
            ? IncomingNetwork(principal.address).description
            : principal.name ?? principal.address?.clientNetwork.description
        self.recorder.add(
            RefusedMail(envelope, replies: replies, client: principal.origin.text),
            of: client ?? "")
    }

    /// If nothing is queued, all recipients are refused: also those that were not at fault.
    func record(_ outcome: AdmissionOutcome, of message: WholeMessage, by principal: Principal) {
        var common: Reply?
        if case .failure(let refusal) = outcome.result {
            // The file stays in the drop folder, and is tried again.
            if message.file != nil, refusal.isTemporary { return }
            common = refusal.reply
            if Self.unrecorded.contains(refusal.reply) { return }
            if outcome.refusedRecipients.contains(where: { $0.refusal == refusal }) {
                common?.enhanced = nil
                common?.lines = ["Another recipient was refused, so nothing was queued"]
            }
        }
        guard common != nil || !outcome.refusedRecipients.isEmpty else { return }
        var replies = message.envelope.recipients.map { _ in common }
        for one in outcome.refusedRecipients { replies[one.index] = one.refusal.reply }
        let refused = zip(message.envelope.recipients, replies).compactMap { recipient, reply in
            reply.map { (address: recipient.address, reply: $0) }
        }
        self.record(refused, of: message.envelope, by: principal, content: message.content)
    }

    private static func cut(_ text: String) -> String {
        guard text.utf8.count > Self.textBytesMax else { return text }
        return text.utf8.prefix(Self.textBytesMax).utf8Text + "…"
    }
}
