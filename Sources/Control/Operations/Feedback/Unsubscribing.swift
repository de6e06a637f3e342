// Unsubscribing.swift - carries out what a reader has asked for with a link.
//
// Durable   the entry and its event are committed before the call returns.
// Cost      a repeated request writes nothing, and shares its read barrier with all others.
// See       Docs/Internals/History.md#feedback.

import Cluster
package import Feedback
import MailQueue
import Primitives
import SMTP

extension OperatorService {
    /// Nil if the cluster has not made this link.
    package func addressee(ofLink text: String) async throws -> Addressee? {
        // A node that has just joined or started may not have the secret yet.
        if self.reportTokens.key == nil, await !self.node.catchUpForStranger() {
            throw NodeError.noQuorum
        }
        // The header field of mail without a list has such a text too.
        return self.reportTokens.key?.addressee(text.utf8).flatMap { $0.list.isEmpty ? nil : $0 }
    }

    /// - Returns: false if the account is gone. Its name may be another's by now.
    package func unsubscribe(_ reader: Addressee) async throws -> Bool {
        let copy = SentCopy(reader, reference: 0)
        let standing: @Sendable (borrowing MailQueue, QueueTime) -> (Bool, Bool) = { queue, _ in
            (queue.isOwn(copy), queue.hasObjected(copy))
        }
        var (isOwn, hasObjected) = try await self.node.read(standing)
        if !isOwn || hasObjected {
            // Another node may just have created the account, or removed the entry.
            guard await self.node.catchUpForStranger() else { throw NodeError.noQuorum }
            (isOwn, hasObjected) = try await self.node.read(standing)
        }
        guard isOwn, !hasObjected else { return isOwn }
        try await self.node.awaitQuorum()
        try await self.commit(LateEvent(.unsubscribed, of: await self.complete(copy)))
        return true
    }
}

extension SentCopy {
    /// What is known without the history.
    init(_ known: Addressee, reference: UInt64) {
        self.init(id: known.message, recipient: Int(known.recipient), reference: reference)
        (self.address, self.original, self.sender) = (known.address, known.original, known.sender)
        (self.message.account, self.message.list) = (known.account.name, known.list)
        self.message.accountSince = known.account.since
        guard !known.original.isEmpty else { return }
        self.message.roles = RecipientRoles(repeatElement(.given, count: self.recipient) + [.alias])
    }
}
