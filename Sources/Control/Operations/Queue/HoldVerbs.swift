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
        guard !dryRun, result.isStopped == nil, filter.isConfined,
            try await self.hasCause(in: filter)
        else { return result }
        throw .conflict(
            "the operator holds some of this mail, and may release it without asking you; the "
                + "rest is held. To stop that mail, drop it")
    }

    private func hasCause(in given: QueueFilter) async throws(NodeError) -> Bool {
        var filter = given
        // An account's view has no causes.
        filter.isConfined = false
        var cursor = QueueCursor()
        while !cursor.isDone {
            let slice = try await self.list(filter, limit: .max, from: cursor)
            cursor = slice.next
            let causes = slice.messages.flatMap(\.deliveries).compactMap(\.heldBy)
            if causes.contains(where: { $0 != .archive }) { return true }
        }
        return false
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
            do {
                _ = try await self.act(hold, on: filter, dryRun: false, progress: nil)
            } catch .noSuchAccount {
                // The rule has outlived its account, and selects none of this mail.
            }
        }
    }

    private func noteOnHeld() async -> ReasonDocument? {
        let count = await self.node.peek { queue, _ in queue.core.counts.held }
        guard count > 0 else { return nil }
        let stay = count == 1 ? "1 other delivery stays" : "\(count) other deliveries stay"
        return ReasonDocument(
            "held", "\(stay) on hold", "review them: posthouse queue list --state held")
    }
}
