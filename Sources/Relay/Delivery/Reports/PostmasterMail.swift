// PostmasterMail.swift - keeps postmaster mail queued while it has no working mailbox.
//
// A new relay has no `delivery.postmaster`, and its own host name loops back to it. Postmaster mail
// then waits in the queue, with the reason, until the operator configures a mailbox.
//
// Some smart hosts refuse the empty sender, so a report to the postmaster gets a second try. If a
// report fails anyway, the queue keeps it: see MailQueue's HeldReports.
//
// Takes     permanent failures: no host, a rejection while no mailbox is configured, a rejected
//           report.
// Gives     a second try from the postmaster; deferrals; a hold before expiry if no failure report
//           would be sent.
// Standard  RFC 5321 §4.5.1 (postmaster), §6.1.

import Logging
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP

extension Lease {
    /// Writes `address` into a report's From field, which smart hosts check like the sender.
    ///
    /// - Returns: whether the body has changed, and must be signed anew.
    func makeAuthor(_ address: String) -> Bool {
        guard let body else { return false }
        let stored = body.parts.flatMap(\.readableBytesView)
        guard let changed = ReportComposer.report(stored, from: address) else { return false }
        self.body = MessageBody(parts: [ByteBuffer(bytes: changed)])
        (self.dkim, self.signatures) = (nil, nil)
        return true
    }
}

extension DeliveryLoop {
    /// Tries a refused report once more, from the postmaster's own address. A smart host is most
    /// likely to permit that one. No loop can follow: what comes back has the empty sender again,
    /// and is not a report of ours.
    ///
    /// - Returns: whether the batch waits again.
    func resendsReport(
        _ batch: RecipientBatch, after ending: RecipientEnding, on connection: ClientConnection
    ) -> Bool {
        guard let reply = ending.refusal, reply.isPermanent, !batch.isFromPostmaster,
            let lease = batch.lease, self.isReportForPostmaster(lease),
            connection.session.options.isRouted, connection.session.options.dialect == .smtp
        else { return false }
        let isUnknown =
            connection.session.refusals.isOwn(0) && reply.enhanced == EnhancedCode(5, 1, 1)
        if isUnknown, FailureTable.refusesRecipient(reply) { return false }
        self.log.warning(
            "the next host refuses a report with the empty sender: trying the postmaster's address",
            metadata: [
                "id": "\(lease.delivery.id.message.text)", "host": "\(connection.host.name)",
                "reply": "\(Self.text(reply))",
            ])
        var batch = batch
        batch.isFromPostmaster = true
        connection.destination.putBack(batch)
        return true
    }

    /// The envelope is as `Reporter` makes it. The postmaster may be the original's sender, too.
    private func isReportForPostmaster(_ lease: Lease) -> Bool {
        let delivery = lease.delivery
        guard delivery.sender.isEmpty, delivery.origin != .stranger, !delivery.origin.isCustomer,
            delivery.recipients.count == 1
        else { return false }
        let recipient = delivery.recipients[0].recipient
        return recipient.notify.contains(.never)
            && (recipient.domain.isEmpty || recipient.address == self.routing.postmaster)
    }

    /// Turns a failure into a deferral if the recipient is the relay's postmaster.
    ///
    /// - Parameter isRefusal: a host rejected the recipient. This is final if a mailbox is set.
    func spared(
        _ verdict: Verdict, _ lease: Lease, _ position: Int, isRefusal: Bool
    ) -> Verdict {
        guard verdict.kind == .failed, !lease.delivery.survivesFailure else { return verdict }
        guard lease.delivery.recipients[position].recipient.domain.isEmpty,
            !isRefusal || !self.routing.hasPostmaster
        else { return verdict }
        let reply = Self.text(verdict.reply)
        self.log.warning(
            "mail for the postmaster waits: set delivery.postmaster to a mailbox that people read",
            metadata: [
                "id": "\(lease.delivery.id.message.text)", "to": "\(self.routing.postmaster)",
                "reply": "\(reply)",
            ])
        self.holdIfLast(lease.delivery.recipients[position], of: lease.delivery)
        return Verdict(
            .deferred,
            Reply(
                451, EnhancedCode(4, 3, 5),
                "delivery.postmaster leads nowhere (\(self.routing.postmaster)): \(reply)"))
    }

    /// Holds the recipient if this may be the last attempt and expiry would be silent.
    private func holdIfLast(
        _ postmaster: (index: UInt16, recipient: Recipient), of delivery: LeasedDelivery
    ) {
        let left = delivery.acceptedAt + self.routing.expire - SystemClock.wallTime()
        // Retry intervals have ± 10 % jitter.
        guard left <= self.routing.longestRetry * 2 else { return }
        guard delivery.sender.isEmpty || !postmaster.recipient.notify.contains(.failure) else {
            return
        }
        self.leaseSource.hold(postmaster.index, of: delivery.id)
    }
}
