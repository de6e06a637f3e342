// AccountLoad.swift - an amount of queued mail, and an account's quota for it.
//
// MailQueue's AccountQuota.swift applies the quota.

package import Primitives
package import SMTP
import Settings

/// Messages with a delivery that has not ended, and their sizes as accepted.
package struct AccountLoad: Equatable, Sendable {
    package var messages: UInt64
    package var bytes: UInt64

    package init(messages: UInt64 = 0, bytes: UInt64 = 0) {
        (self.messages, self.bytes) = (messages, bytes)
    }

    /// `relay.max_queued_messages` and `_bytes` of the node that has taken a message.
    package init(queueLimitIn facts: Facts<MessageFact>) {
        self.init(
            messages: facts[number: .queueMessagesMax] ?? .max,
            bytes: facts[number: .queueBytesMax] ?? .max)
    }

    package func part(_ parts: UInt64) -> Self {
        Self(messages: max(1, self.messages / parts), bytes: max(1, self.bytes / parts))
    }

    package static func + (a: Self, b: Self) -> Self {
        Self(messages: a.messages + b.messages, bytes: a.bytes + b.bytes)
    }

    /// At least zero.
    package static func - (a: Self, b: Self) -> Self {
        Self(
            messages: a.messages - min(a.messages, b.messages),
            bytes: a.bytes - min(a.bytes, b.bytes))
    }

    package func isBelow(_ limit: Self) -> Bool {
        self.messages < limit.messages && self.bytes < limit.bytes
    }
}

package enum AccountQuota {
    /// Unless it has a quota of its own, a customer gets one of this many parts of the queue.
    package static let usualParts: UInt64 = 10
    /// Below `FeatureLevel.owners`, one of this many parts of the queue is left to accounts that
    /// have little mail or few reports.
    package static let reserveParts: UInt64 = 5
    /// "Little" is less than one of this many parts.
    package static let smallParts: UInt64 = 1000
    /// One of this many parts of a quota is kept for transactional mail.
    static let transactionalParts: UInt64 = 10

    package static func of(_ account: AccountRow, inQueueOf limit: AccountLoad) -> AccountLoad {
        let usual =
            account.isOwn ? AccountLoad(messages: .max, bytes: .max) : limit.part(Self.usualParts)
        return AccountLoad(
            messages: account.options.messagesMax.map(UInt64.init) ?? usual.messages,
            bytes: account.options.bytesMax.map(UInt64.init) ?? usual.bytes)
    }

    /// When a group of messages fits into a quota.
    package enum Fit: Sendable { case now, later, never }

    /// Whether one more message fits, if its stream has `own` and its account has `used`.
    package static func admits(
        _ stream: MailStream?, own: AccountLoad, used: @autoclosure () -> AccountLoad,
        quota: AccountLoad, limit: AccountLoad
    ) -> Bool {
        let kept = quota.part(Self.transactionalParts)
        return switch stream {
        // Bulk can be beyond its limit: by its last message's bytes, or by a lowered quota.
        case .transactional: own.isBelow(kept) || used().isBelow(quota)
        case .bulk: (own.messages == 0 || own.isBelow(quota - kept)) && used().isBelow(quota)
        case .test: own.isBelow(quota) && own.isBelow(limit.part(Self.usualParts))
        case nil: own.isBelow(quota)
        }
    }
}
