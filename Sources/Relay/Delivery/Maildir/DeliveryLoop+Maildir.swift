// DeliveryLoop+Maildir.swift - starts and settles a loop's deliveries to local mailboxes.
//
// Each recipient is a batch. No connection is involved, so connection limits do not apply.

import DequeModule
import NIOCore
import Networking
import NodeAPI
import QueueModel
import SMTP

struct MaildirWork {
    /// Files that one loop writes at a time.
    static let runningMax = 8

    var waiting = Deque<RecipientBatch>()
    /// By the attempt's nonce.
    var running: [UInt64: RecipientBatch] = [:]

    mutating func take(where isWanted: (RecipientBatch) -> Bool) -> [RecipientBatch] {
        let taken = Array(self.waiting.filter(isWanted))
        self.waiting.removeAll(where: isWanted)
        return taken
    }
}

extension DeliveryLoop {
    func store(_ lease: Lease, _ positions: RecipientBatch.Positions) {
        lease.batches = positions.count
        for at in 0..<positions.count {
            let batch = RecipientBatch(.mail(lease), positions.part(at..<at + 1))
            // These batches have no turns, so all bulk counts as late.
            self.maildirs.waiting.insertByTurn(batch, current: .max)
        }
        self.pumpMaildirs()
    }

    func pumpMaildirs() {
        while self.maildirs.running.count < MaildirWork.runningMax,
            let batch = self.maildirs.waiting.first, let lease = batch.lease
        {
            let validity = self.validity(of: batch)
            // A renewal may still succeed; the next tick looks again.
            if validity == .lapsed { return }
            self.maildirs.waiting.removeFirst()
            if self.concludeIfLate(batch) { continue }
            let (index, recipient) = lease.delivery.recipients[batch.positions[0]]
            // A reload may have changed the route.
            guard validity == .holds,
                let mailbox = Mailbox(recipient.address, from: lease.delivery.client, self.routing)
            else {
                self.giveBack(batch)
                continue
            }
            let mail = FinalCopy(
                delivery: lease.delivery, recipient: recipient, index: index,
                signing: lease.signing, owner: self)
            let attempt = MaildirAttempt(mail: mail, mailbox: mailbox, nonce: self.draw())
            self.maildirs.running[attempt.nonce] = batch
            Task {
                let ending = await attempt.run()
                self.loop.execute { self.settle(attempt.nonce, ending) }
            }
        }
    }

    /// A shutdown stops waiting for a file system that hangs.
    func abandonMaildirs() {
        for (_, batch) in self.maildirs.running.sortedByKey { self.abandon(batch) }
        self.maildirs.running = [:]
    }

    private func settle(_ nonce: UInt64, _ ending: MaildirAttempt.Ending) {
        guard let batch = self.maildirs.running.removeValue(forKey: nonce),
            let route = batch.lease?.nextHost
        else { return }
        switch ending {
        case .stored(let name):
            if self.faults.removeValue(forKey: route) != nil {
                self.leaseSource.note(nil, of: route)
            }
            let reply = Reply(250, EnhancedCode(2, 0, 0), "stored as \(name)")
            self.conclude(batch, Verdict(.stored, reply))
        case .unwritten(.noMailbox): self.fail([batch], MaildirError.noMailbox.reply)
        case .unwritten(let error):
            self.faults[route] = StatusReason(
                .hostUnusable, "mail waits for \(route)", remedy: Advice.folder.remedy()
            ).about(.host, route).quoting(error.text)
            self.leaseSource.note(self.faults[route], of: route)
            self.conclude(batch, Verdict(.deferred, error.reply))
        case .unread(let failure): self.settle(batch, unread: failure)
        case .leaseOver: self.giveBack(batch)
        }
        self.pumpMaildirs()
        self.endIfDone()
    }
}
