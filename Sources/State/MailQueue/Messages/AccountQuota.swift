// AccountQuota.swift - how much of the queue an account's streams and reports may take.
//
// Rule      transactional and bulk mail share the quota, and a part of it is kept from bulk. Tests
//           and reports each have a limit beside it.
// See       AccountMail (the counts); Docs/Internals/Access.md#accounts.

package import Primitives
package import QueueModel
package import SMTP

extension MailQueue {
    /// Its mail of one stream, or of all streams.
    package func load(of account: AccountRow, _ stream: MailStream? = nil) -> AccountLoad {
        if let stream, !account.isOwn {
            return self.load(of: Sender(customer: account.name, stream))
        }
        return self.core.senderSlots(of: account).reduce(AccountLoad()) { sum, slot in
            let row = self.core.turns.senders[slot]
            return stream ?? row.key.stream == row.key.stream ? sum + row.load : sum
        }
    }

    /// What counts towards its quota.
    package func usedQuota(of account: AccountRow) -> AccountLoad {
        let beside =
            self.level >= FeatureLevel.streams
            ? self.load(of: account, .bulk) : self.load(of: Sender(reportsOn: account.name))
        return self.load(of: account, .transactional) + beside
    }

    private func load(of sender: Sender) -> AccountLoad {
        self.core.turns.senders.find(sender).map { self.core.turns.senders[$0].load }
            ?? AccountLoad()
    }

    /// What an account has in a message's stream.
    private func load(of account: AccountRow, inStreamOf facts: Facts<MessageFact>) -> AccountLoad {
        guard self.level >= FeatureLevel.streams else { return self.usedQuota(of: account) }
        return self.load(of: account, facts.queuedStream)
    }

    /// Why an account may not queue another message. Only the messages of an account with a quota
    /// state the queue's limit.
    package func accountRefusal(of facts: Facts<MessageFact>) -> CommandResult.Refusal? {
        let isCustomer = facts.has(.customerIndex)
        guard isCustomer || facts.has(.queueMessagesMax) else { return nil }
        guard let account = self.records.activeAccount(facts.account) else {
            return isCustomer ? .accountGone : nil
        }
        let limit = AccountLoad(queueLimitIn: facts)
        let quota = AccountQuota.of(account, inQueueOf: limit)
        let own = self.load(of: account, inStreamOf: facts)
        let fits = AccountQuota.admits(
            self.level >= FeatureLevel.streams ? facts.queuedStream : nil, own: own,
            used: self.usedQuota(of: account), quota: quota, limit: limit)
        guard fits else { return .accountQuota }
        // From this level on, nodes divide the whole queue by `MailShares`.
        if self.level >= FeatureLevel.owners { return nil }
        return self.hasSharedRoom(for: own, inQueueOf: limit) ? nil : .accountQuota
    }

    /// Predicts whether one account's quota takes all of these messages if none is delivered.
    package func quotaFit(
        of messages: [(facts: Facts<MessageFact>, bytes: Int)]
    ) -> AccountQuota.Fit {
        var fit = AccountQuota.Fit.now
        var streams: [MailStream?: AccountLoad] = [:]
        var all = AccountLoad()
        for (facts, bytes) in messages {
            guard let account = self.records.activeAccount(facts.account) else { continue }
            let limit = AccountLoad(queueLimitIn: facts)
            let quota = AccountQuota.of(account, inQueueOf: limit)
            let stream = self.level >= FeatureLevel.streams ? facts.queuedStream : nil
            let added = streams[stream] ?? AccountLoad()
            guard AccountQuota.admits(stream, own: added, used: all, quota: quota, limit: limit)
            else { return .never }
            let own = added + self.load(of: account, inStreamOf: facts)
            let used = all + self.usedQuota(of: account)
            if !AccountQuota.admits(stream, own: own, used: used, quota: quota, limit: limit) {
                fit = .later
            }
            let load = AccountLoad(messages: 1, bytes: UInt64(bytes))
            streams[stream] = added + load
            all = all + load
        }
        return fit
    }

    /// If an account's own domain takes no mail, its reports would pile up without this limit.
    ///
    /// - Parameter facts: of the report, or of the message that it is about.
    func hasRoomForReport(on name: String, _ facts: Facts<MessageFact>) -> Bool {
        guard self.level >= FeatureLevel.streams else { return true }
        let limit = AccountLoad(queueLimitIn: facts)
        let reports = self.load(of: Sender(reportsOn: name))
        guard reports.isBelow(limit.part(AccountQuota.usualParts)) else { return false }
        guard self.level >= FeatureLevel.owners else {
            return self.hasSharedRoom(for: reports, inQueueOf: limit)
        }
        // Nobody sends a refused report again, so a few reports fit even into a full queue.
        if reports.isBelow(limit.part(AccountQuota.smallParts)) { return true }
        func admits(_ held: UInt64, used: Int, of most: UInt64) -> Bool {
            FairShare(capacity: Int(clamping: most), used: used)
                .admits(1, to: FairShare.Holding(Int(clamping: held)))
        }
        let all: (messages: Int, storedBytes: UInt64) = self.load
        return admits(reports.messages, used: all.messages, of: limit.messages)
            && admits(reports.bytes, used: Int(clamping: all.storedBytes), of: limit.bytes)
    }
}
