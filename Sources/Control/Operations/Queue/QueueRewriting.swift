// QueueRewriting.swift - puts waiting mail through the current sender rewrites.
//
// A smart host refuses a sender, and the operator adds a `[[rewrite]]`. The waiting mail still has
// the old sender in its envelope and its header. A stored body never changes, so each waiting
// delivery is replaced by a rewritten copy:
//
// 1. The copy is queued like any message, but is scheduled a few seconds ahead. It has the
//    original's hold, and then gets its moves and limits.
// 2. The original is put on hold. If that changes nothing, a node has leased the original or
//    somebody else has acted on it. The copy is then dropped before its time.
// 3. The original is dropped, if it is unchanged and all recipients of the copy still wait.
//
// Durable   step 1 ends when the copy's body is on R disks and its envelope is committed. The
//           original is untouched until then, and only one of the two is ever dropped. The copy
//           starts by itself, so no mail depends on this process after a crash. A crash before step
//           2 can deliver both. A crash before step 3 leaves the original on hold beside its copy.

package import API
import Admission
import Cluster
package import HTTPServer
import MailPolicy
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
package import QueueModel
import SMTP

extension QueueService {
    package func rewrite(_ given: QueueFilter, dryRun: Bool, by: String, progress: WorkProgress)
        async throws -> ActionDocument
    {
        try await self.node.awaitCurrentState()
        var filter = given
        filter.enqueuedBefore = try await self.node.read { queue, _ in queue.applied + 1 }
        var result = ActionDocument(isDryRun: dryRun)
        var cursor = QueueCursor()
        var last: QueueID?
        while !cursor.isDone, !progress.isStopRequested {
            let slice = try await self.list(filter, limit: .max, from: cursor)
            cursor = slice.next
            for view in slice.messages.flatMap(\.deliveries) where !progress.isStopRequested {
                result.count(view, after: &last)
                guard !dryRun else { continue }
                do {
                    if try await DeliveryRewrite(service: self, view: view, by: by).run() {
                        result.changed += 1
                    } else if await self.node.peek({ queue, _ in queue.holder(of: view.id) != nil })
                    {
                        result.inFlight += 1
                    }
                } catch let refusal as AdmissionRefusal {
                    guard result.notes?.count ?? 0 < Self.stopsMax else { continue }
                    result.add(
                        ReasonDocument(
                            "not_rewritten",
                            "\(view.id.message.text) is unchanged: \(refusal.reply.summary)",
                            "remove the cause, and repeat the command"))
                }
                progress.report(done: result.recipients ?? 0)
            }
        }
        if progress.isStopRequested { result.isStopped = true }
        return result
    }
}

private struct DeliveryRewrite {
    /// All steps should end within this time. Otherwise the copy may leave beside its original.
    private static let delay = Duration.seconds(5)
    /// Mail is owed a last attempt at its expiry, so a copy lives at least this long.
    private static let lastChance = Duration.seconds(3600)

    let service: QueueService
    let view: DeliveryView
    let by: String

    /// Returns whether a copy has replaced the delivery.
    func run() async throws -> Bool {
        let node = self.service.node
        guard
            var mail = await node.peek({ queue, _ in WaitingMail.chosen(self.view, in: queue.core) }
            ),
            let id = try await self.copy(mail)
        else { return false }
        // A hold would replace a verb that somebody has deferred while the copy was being stored.
        var isStill = await self.isUnchanged(mail)
        let hasHeld = try await self.hold(unless: mail.isHeld || !isStill)
        isStill = isStill && (hasHeld || mail.isHeld)
        mail.isHeld = true
        let isSafe = await node.peek { [mail] queue, _ in
            WaitingMail.chosen(self.view, in: queue.core) == mail
                && queue.unfinished(id)?.waits.contains(false) == false
        }
        if isStill, isSafe {
            let drop = try await self.act(.drop, reason: "Rewritten as \(id.text)")
            // If the drop finds nothing, another command has just ended or replaced the original.
            if drop.changed + drop.inFlight > 0 { return true }
        } else if hasHeld {
            try await self.act(.release)
        }
        try await self.act(.drop, onCopy: id)
        return false
    }

    private func isUnchanged(_ mail: WaitingMail) async -> Bool {
        await self.service.node.peek { queue, _ in
            WaitingMail.chosen(self.view, in: queue.core) == mail
        }
    }

    /// Step 1. Returns nil if the rewrites change nothing.
    private func copy(_ mail: WaitingMail) async throws -> QueueID? {
        let node = self.service.node
        var content = ByteBuffer()
        do {
            for part in try await node.readBody(of: self.view.id.message).parts {
                content.writeImmutableBuffer(part)
            }
        } catch {
            throw AdmissionRefusal.queue(.unavailable)
        }
        guard
            var copy = try RewrittenCopy(
                of: mail.envelope, receivedFrom: mail.receivedFrom, content: content,
                by: self.service.admission),
            await self.isUnchanged(mail)
        else { return nil }
        let start = SystemClock.wallTime() + Self.delay
        // A sender can cancel scheduled mail only by its original queue id.
        guard mail.timing.start <= start else { return nil }
        if let end = mail.timing.end, end <= start { return nil }
        copy.envelope.setTiming(sendAt: start, expiresIn: mail.timing.end.map { $0 - start })
        // Mail does not expire while it is held or paused, or while a rate limit delays its first
        // attempt. The copy of such mail therefore gets no time limit.
        let awaitsLimit =
            self.view.attempts == 0 && self.view.rules.contains { $0.order.target == nil }
        if !mail.isHeld, !mail.isAccountPaused, !awaitsLimit,
            let left = await node.peek({
                WaitPlace.secondsToExpiry(of: self.view.id, at: $1, in: $0.core)
            })
        {
            copy.envelope.setTiming(expiresIn: max(.seconds(left), Self.lastChance))
        }
        // The copy takes its cause from this text.
        let last = (self.view.lastReply?.lines.first).flatMap {
            HoldCause(reply: $0) == nil ? $0 : nil
        }
        let reason = self.view.heldBy?.reply().lines.first ?? last ?? "Held by an operator"
        let id = try await copy.enqueue(holdReason: mail.isHeld ? reason : nil)
        for rule in self.view.rules {
            try await self.act(rule.order.target == nil ? .limit : .move, onCopy: id, rule: rule.id)
        }
        if let user = mail.envelope.user, !mail.envelope.facts.has(.customerIndex),
            let action = await node.peek({ queue, _ in queue.records.action(uncounting: user) })
        {
            _ = try await node.propose(action)
        }
        return id
    }

    /// Step 2. Returns whether this call has put the original on hold.
    private func hold(unless isHeld: Bool) async throws -> Bool {
        guard !isHeld else { return false }
        let result = try await self.act(.hold)
        // The hold would otherwise begin when the attempt ends.
        if result.inFlight > 0 { try await self.act(.release) }
        return result.changed > 0
    }

    /// Acts on the original's recipients, in whichever deliveries a hold has left them.
    @discardableResult private func act(
        _ verb: QueueAction.Verb, onCopy copy: QueueID? = nil, rule: UInt64 = 0,
        reason: String = "Rewriting"
    ) async throws -> ActionDocument {
        let message = await self.service.node.peek { queue, _ in
            MailListing.view(copy ?? self.view.id.message, in: queue)
        }
        var views = message?.deliveries ?? []
        let own = Set(self.view.indexes)
        for index in views.indices where copy == nil {
            views[index].indexes.removeAll { !own.contains($0) }
            views[index].isWhole = false
        }
        views.removeAll { $0.indexes.isEmpty }
        var result = ActionDocument()
        for var batch in QueueAction.batches(verb, views, reason: reason, by: self.by) {
            batch.rule = rule
            try await self.service.carryOut(batch, &result)
        }
        return result
    }
}
