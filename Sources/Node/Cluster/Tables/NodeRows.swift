// NodeRows.swift - refuses the new rows of the largest owners, and tells the operator about it.
//
// Takes     each batch of a request, and each message, before the proposal.
// Gives     a refusal for that owner alone; the problem `rows_short`.
// See       RowShares (the decisions); Docs/Internals/Storage.md#owners.

import MailPolicy
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import SMTP
import Tables

/// Confined to the node's loop.
final class NodeRows {
    private let context: NodeContext
    private let memory: NodeMemory
    private var shares = RowShares()
    /// See `RowShares.threatenMail`.
    private var threatensMail = false

    init(_ context: NodeContext, _ memory: NodeMemory) {
        self.context = context
        self.memory = memory
    }

    private var budget: Int { self.memory.smallest.limit.queueBytes }

    /// A customer reads this text, so the text names no other owner.
    func refusal(of batch: TableBatch) -> String? {
        let shortage = self.shares.refusal(
            of: batch, self.context.machine.queue, budget: self.budget, now: SystemClock.bootTime())
        return shortage.map {
            "more rows do not fit into \(self.text(of: $0)), because the rest is reserved for mail "
                + "and for smaller owners; remove some rows, or ask the operator for more memory"
        }
    }

    func refusal(of submission: IncomingMessage) -> IntakeRefusal? {
        let facts = submission.envelope.facts
        // Strangers' mail adds no rows, and reports about our own mail must be accepted.
        if self.threatensMail, submission.envelope.isTrusted, !facts.has(.passedReport),
            self.shares.refusesMail(
                of: facts.account.customerName ?? "", self.context.machine.queue,
                budget: self.budget, now: SystemClock.bootTime())
        {
            return facts.has(.customerIndex) ? .accountQuota : .overQuota
        }
        guard facts.has(.idempotencyKey) else { return nil }
        let shortage = self.shares.refusal(
            ofKeyIn: submission.envelope,
            self.context.machine.queue, budget: self.budget, now: SystemClock.bootTime())
        guard shortage == .memoryWithMail else { return shortage == nil ? nil : .tooManyKeys }
        // This shortage ends when queued mail leaves.
        return facts.has(.customerIndex) ? .accountQuota : .overQuota
    }

    /// Only the leader removes rows.
    func rowsToKeep() -> [UInt8: Int] {
        guard self.context.machine.isReadyLeader else { return [:] }
        return self.shares.rowsToKeep(
            self.context.machine.queue, budget: self.budget, now: SystemClock.bootTime())
    }

    fileprivate var roomForLookupPages: Int {
        self.context.machine.queue.records.roomForLookupPages(budget: self.budget)
    }

    func keptMemory() -> KeptMemory {
        self.shares.keptMemory(
            self.context.machine.queue, budget: self.budget, now: SystemClock.bootTime())
    }

    /// Call once a second.
    func report() {
        self.threatensMail = RowShares.threatenMail(self.context.machine.queue, budget: self.budget)
        let refused = self.threatensMail ? "new rows and new mail" : "new rows"
        let review = self.shares.review(
            self.context.machine.queue, budget: self.budget, now: SystemClock.bootTime())
        guard let review else { return self.context.vitals.set([], from: "rows") }
        let owners = review.summary.isEmpty ? "" : ": \(review.summary)"
        let problem = StatusReason(
            .rowsShort, on: self.memory.smallest.node,
            "rows have almost filled their share of \(self.text(of: review.shortage)), so "
                + "\(refused) of the largest owners are refused\(owners)",
            remedy: self.remedy(for: review))
        self.context.vitals.set([problem], from: "rows")
    }

    private func text(of shortage: RowShares.Shortage) -> String {
        guard case .table(let table) = shortage else { return self.memory.smallestText }
        return "the table of \(table.name)"
    }

    private func remedy(for review: RowShares.Review) -> String {
        var steps: [String] = []
        if let owner = review.largest, let table = review.table {
            let account = owner.member
            switch table.id {
            case OwnedIdempotencyRow.table.id, AccountIdempotencyRow.table.id,
                IdempotencyRow.table.id:
                steps.append("wait for the idempotency keys of \(owner.text) to expire in a day")
            case AccountSuppression.table.id, Suppression.table.id:
                let option = account.isEmpty ? "" : " --account \(account)"
                steps.append("undo an import with `posthouse suppress remove --import ID\(option)`")
            case ErasureRequest.table.id: steps.append("wait for the erasures of \(owner.text)")
            case _ where review.outlastsAccount: break
            default: steps.append("remove \(table.name) of \(owner.text)")
            }
            if !review.outlastsAccount,
                self.context.machine.queue.records.activeAccount(named: account) != nil
            {
                steps.append("free all its rows with `posthouse account delete \(account)`")
            }
        }
        if review.shortage == .memory {
            steps.append("give \(self.memory.smallest.node) more memory (node.memory)")
        }
        return steps.joined(separator: "; or ")
    }
}

extension NodeAccess {
    /// The bytes that the smallest member can still take.
    package func roomForLookupPages() async throws(NodeError) -> Int {
        try await self.whenReady { $0.rows.roomForLookupPages }
    }
}
