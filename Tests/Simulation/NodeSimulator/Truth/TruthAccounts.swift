// TruthAccounts.swift - an account's quota and pause hold on all nodes (invariant 16).

import MailQueue
import Primitives
import QueueModel
import SMTP
import Settings

extension Truth {
    static let accountNames = ["north", "south"]

    /// Call after each command, with its effects.
    func checkAccounts(_ command: Command, _ result: CommandResult) {
        for case .leased(let id, _) in self.effects {
            guard let facts = self.queue.core.envelope(id.message)?.facts,
                let name = facts[text: .account]
            else { continue }
            let pause = self.queue.records.activeAccount(named: name)?.pause
            self.check(
                16, pause?.stops(facts.queuedStream) != true,
                "\(id.message.text) is leased while \(name) is paused")
        }
        guard case .enqueue(let message) = command.action,
            let name = message.envelope.facts[text: .account],
            let account = self.queue.records.activeAccount(named: name),
            command.level >= FeatureLevel.accounts
        else { return }
        let (load, most) = (self.countMail(of: name), UInt64(account.options.messagesMax ?? .max))
        let counted = self.queue.load(of: account)
        self.check(16, counted == load, "\(name) has \(load), and the queue says \(counted)")
        let kept = max(1, most / 10)
        let bulk = self.countMail(of: name, .bulk).messages
        let isBulk = message.envelope.facts.isBulk
        if case .enqueued = result {
            let fits =
                isBulk
                ? load.messages <= most && bulk <= most - kept
                : load.messages <= most || load.messages - bulk <= kept
            self.check(16, fits, "\(name) has \(load), \(bulk) of them bulk, of its quota \(most)")
            if account.pause != nil { self.count(.pausedMail) }
        } else if result == .refused(.accountQuota) {
            let used = self.queue.usedQuota(of: account).messages
            let isFull =
                isBulk ? used >= most || bulk >= most - kept : used >= max(most, bulk + kept)
            self.check(16, isFull, "\(name) is refused with \(used) of \(most), \(bulk) bulk")
            self.count(.overQuota)
        }
    }

    private func countMail(of name: String, _ stream: MailStream? = nil) -> AccountLoad {
        var filter = QueueFilter()
        filter.account = name
        filter[.stream] = stream?.rawValue
        let all = MailListing.list(filter, limit: .max, in: self.queue).messages.filter {
            !$0.deliveries.isEmpty
        }
        return AccountLoad(
            messages: UInt64(all.count), bytes: all.reduce(0) { $0 + $1.originalBytes })
    }
}
