// PostmasterMail.swift - keeps postmaster mail queued while it has no working mailbox.
//
// A new relay has no `delivery.postmaster`, and its own host name loops back to it. Postmaster mail
// then waits in the queue, with the reason, until the operator configures a mailbox.
//
// Takes     permanent failures: no host, or a rejection while no mailbox is configured.
// Gives     deferrals; a hold before expiry if no failure report would be sent.
// Standard  RFC 5321 §4.5.1 (postmaster), §6.1.

import Cluster
import Logging
import MailQueue
import Networking
import Primitives
import SMTP

extension DeliveryLoop {
    /// Turns a failure into a deferral if the recipient is the relay's postmaster.
    ///
    /// - Parameter isRefusal: a host rejected the recipient. This is final if a mailbox is set.
    func spared(
        _ verdict: Verdict, _ lease: Lease, _ position: Int, isRefusal: Bool
    ) -> Verdict {
        guard verdict.kind == .failed,
            lease.delivery.recipients[position].recipient.domain.isEmpty,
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

    /// Holds the recipient if this may be the last attempt and expiry would be silent. That applies
    /// to our own reports and to messages whose sender gets no failure report.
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
