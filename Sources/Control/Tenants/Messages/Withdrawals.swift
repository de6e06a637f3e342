// Withdrawals.swift - cancels a scheduled message, with a definite answer.
//
// Order     the log orders `withdraw` and the leader's `keepTime`, so exactly one of them wins. For
//           a message that has left the queue, its events tell which did.
// Never     tells an account whether another's message exists.

import Cluster
import Directories
import History
import MailQueue
import Primitives
import QueueModel
import SMTP

enum Withdrawal: Equatable, Sendable {
    case cancelled
    case cancelledBefore
    case tooLate

    /// Whose mail a caller reaches.
    struct Reach: Sendable {
        /// Nil: everybody's.
        var account: String?
        var keyID: String?
        var isTestOnly: Bool

        fileprivate func includes(account: String?, isTest: Bool) -> Bool {
            (self.account == nil || self.account == account) && (isTest || !self.isTestOnly)
        }
    }
}

extension MessageService {
    /// - Throws: `.noSuchMessage` also for one that is out of reach.
    func withdraw(
        _ id: QueueID, within reach: Withdrawal.Reach, by: String
    ) async throws(NodeError) -> Withdrawal {
        try await self.node.awaitCurrentState()
        let view = try await self.node.read { queue, _ in MailListing.view(id, in: queue) }
        try self.keys.refuseRevoked(reach.keyID)
        if let view {
            guard reach.includes(account: view.account, isTest: view.isTest) else {
                throw .noSuchMessage
            }
            guard view.sendAt != nil else { return .tooLate }
            switch try await self.node.propose(.withdraw(id, by: by)) {
            case .cancelled: return .cancelled
            case .late: return .tooLate
            case .refused(.unknown): break
            case let other: throw await self.node.error(for: other)
            }
        }
        return try await self.pastWithdrawal(of: id, within: reach)
    }

    private func pastWithdrawal(
        of id: QueueID, within reach: Withdrawal.Reach
    ) async throws(NodeError) -> Withdrawal {
        let found: (cluster: ClusterID, trace: Trace)
        do { found = try await self.history.trace(id.text, since: nil, limit: 10) } catch {
            throw error == .off ? .noSuchMessage : .starting
        }
        // A deleted account may have had the same name.
        let createdIndex = reach.account.flatMap { self.accounts.row($0)?.createdIndex } ?? 0
        let events = found.trace.messages.joined().filter {
            $0.id == id && $0.index > createdIndex
                && reach.includes(
                    account: $0.message.account.name, isTest: $0.message.simulation == .all)
        }
        guard !events.isEmpty else { throw .noSuchMessage }
        let wasCancelled = events.contains {
            $0.kind == .dropped && $0.details.reason == MailQueue.withdrawalReason
        }
        if wasCancelled { return .cancelledBefore }
        // This node may lack the events that end the message.
        guard events.contains(where: \.kind.isFinal) else { throw .noSuchMessage }
        return .tooLate
    }
}
