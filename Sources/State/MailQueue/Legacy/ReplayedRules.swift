// ReplayedRules.swift - steps of `apply` that only the logs of earlier feature levels reach.
//
// Never     changed: a replay must give the state that the log's release computed.
// See       QueueModel/Legacy; FrozenLevelTests.

import Primitives
import QueueModel
import SMTP

extension MailQueue {
    /// Below `FeatureLevel.recipientVerbs`, an action is stored for the whole delivery.
    mutating func deferForAll(_ slot: UInt32, _ admin: QueueAction) {
        switch admin.verb {
        case .retry, .move, .limit: return
        case .release:
            if self.core[slot].deferredVerb == .hold {
                self.core[slot].deferredVerb = .nothing
            }
        case .hold: self.core[slot].deferredVerb = .hold
        case .drop: self.core[slot].deferredVerb = .drop
        case .bounce:
            self.core[slot].deferredVerb = .nothing
            self.deferBounce(slot, Self.bounced(admin.reason))
        }
    }

    /// Below `FeatureLevel.owners`, this is false if only the queue's reserve is left, and `own` is
    /// too much for that.
    func hasSharedRoom(for own: AccountLoad, inQueueOf limit: AccountLoad) -> Bool {
        var all = AccountLoad(
            messages: UInt64(self.core.messages.count), bytes: self.core.sums.storedBytes)
        if self.level >= FeatureLevel.heldReports {
            let load: (messages: Int, storedBytes: UInt64) = self.load
            all = AccountLoad(messages: UInt64(load.messages), bytes: load.storedBytes)
        }
        return all.isBelow(limit - limit.part(AccountQuota.reserveParts))
            || own.isBelow(limit.part(AccountQuota.smallParts))
    }
}
