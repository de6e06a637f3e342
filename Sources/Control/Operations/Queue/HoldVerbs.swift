// HoldVerbs.swift - keeps the holds of different causes apart when mail is held or released.
//
// Mail has only one cause, but several rules may select it. For example, a pause and a rule for a
// looping program are in force, and the pause has the program's mail. The release of the pause
// first hands that mail to the other rule, so it leaves when that rule's mail is released.
//
// See       MailQueue's HoldCauses.swift; Docs/Guides/Queue.md.

import API
import Cluster
import HTTPServer
import MailQueue
import Primitives
import QueueModel

extension QueueService {
    /// The cause that the pause in force gives to its mail.
    func pause() async -> HoldCause? {
        await self.node.peek { queue, now in
            queue.records.holdRules(at: now).first(where: \.rule.isPause).map { .rule($0.id) }
        }
    }

    /// Fails if some of the mail keeps a cause, and so would leave when that cause is released.
    func hold(
        _ action: QueueAction, on filter: QueueFilter, dryRun: Bool, progress: WorkProgress?
    ) async throws(NodeError) -> ActionDocument {
        let result = try await self.act(action, on: filter, dryRun: dryRun, progress: progress)
        let isRecorded = await self.node.peekLevel() >= FeatureLevel.holdCauses
        guard !dryRun, result.isStopped == nil, filter.isConfined || !isRecorded,
            let cause = try await self.firstCause(in: filter)
        else { return result }
        if filter.isConfined {
            throw .conflict(
                "the operator holds some of this mail, and may release it without asking you; the "
                    + "rest is held. To stop that mail, drop it")
        }
        throw .conflict(
            "the mail is held, but some of it would leave with `queue release --held-by "
                + "\(cause.text)`, because the upgrade is not finalized. Next: drop that mail, or "
                + "add --for 30d to `posthouse queue hold`, or finalize and hold it again")
    }

    private func firstCause(in given: QueueFilter) async throws(NodeError) -> HoldCause? {
        var filter = given
        // An account's view has no causes.
        filter.isConfined = false
        var cursor = QueueCursor()
        while !cursor.isDone {
            let slice = try await self.list(filter, limit: .max, from: cursor)
            cursor = slice.next
            let causes = slice.messages.flatMap(\.deliveries).compactMap(\.heldBy)
            if let cause = causes.first(where: { $0 != .archive }) { return cause }
        }
        return nil
    }

    func release(
        _ action: QueueAction, on given: QueueFilter, dryRun: Bool, progress: WorkProgress?
    ) async throws(NodeError) -> ActionDocument {
        var filter = given
        filter.sparesRules = filter.heldBy != nil || filter.isConfined
        guard let cause = filter.heldBy, !dryRun else {
            return try await self.act(action, on: filter, dryRun: dryRun, progress: progress)
        }
        try await self.handOver(from: cause)
        var result = try await self.act(action, on: filter, dryRun: false, progress: progress)
        result.add(await self.noteOnHeld())
        return result
    }

    private func handOver(from cause: HoldCause) async throws(NodeError) {
        try await self.node.awaitCurrentState()
        let rules = await self.node.peek { queue, now in queue.records.holdRules(at: now) }
        for row in rules where HoldCause.rule(row.id) != cause {
            var filter = row.rule.filter
            filter.heldBy = cause
            let hold = QueueAction(verb: .hold, deliveries: [], reason: "", by: row.agent)
            _ = try await self.act(hold, on: filter, dryRun: false, progress: nil)
        }
    }

    private func noteOnHeld() async -> ReasonDocument? {
        let (count, level) = await self.node.peek { queue, _ in
            (queue.core.counts.held, queue.level)
        }
        guard count > 0 else { return nil }
        let stay = count == 1 ? "1 other delivery stays" : "\(count) other deliveries stay"
        let earlier =
            level < FeatureLevel.holdCauses
            ? "; until the upgrade is finalized, so does mail that was queued before a rule" : ""
        return ReasonDocument(
            "held", "\(stay) on hold\(earlier)", "review them: posthouse queue list --state held")
    }
}
