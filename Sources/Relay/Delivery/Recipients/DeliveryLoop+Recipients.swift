// DeliveryLoop+Recipients.swift - makes an address known when its mailbox server takes mail for it.
//
// Why       no check precedes the mail of a client that may relay, or mail for a list's members.
// See       RecipientProber.

import MailPolicy
import NodeAPI
import QueueModel
import SMTP

extension DeliveryLoop {
    func learnRecipients(
        of batch: RecipientBatch, _ result: ClientResult, at destination: Destination
    ) {
        guard let hop = destination.host.hop, hop.provesRecipients, let lease = batch.lease,
            destination.host.generation == self.routing.generation
        else { return }
        for i in 0..<batch.positions.count where result[i].isTaken {
            let recipient = lease.delivery.recipients[batch.positions[i]].recipient
            guard let domain = self.routing.servedDomains?.pattern(of: String(recipient.domain)),
                let own = self.routing.table.hop(for: recipient, from: .stranger),
                own.provesRecipients, own.name == hop.name
            else { continue }
            let question = RecipientQuestion(recipient.address, domain: domain, network: nil)
            self.service?.callouts.noteDelivery(to: self.routing.checkedAddress(of: question))
        }
    }
}
