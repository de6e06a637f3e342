// RuledMail.swift - returns mail untried if a standing rule selects it by its provider.
//
// See       MailQueue's ProviderRules.swift, which explains the whole exchange.

import Charges
import MailPolicy
import NIOCore
import NodeAPI
import QueueModel
import SMTP
import Settings

extension DeliveryLoop {
    /// Checks new work by its next host, and by the result of `recipientProviders`.
    ///
    /// - Returns: whether the lease part goes back to the queue.
    func returnsForRule(
        _ leasePart: LeasePart, _ providers: [UInt16: String], at hostProvider: String
    )
        -> Bool
    {
        let ruled = leasePart.delivery.throttling.ruledProviders
        guard !ruled.isEmpty else { return false }
        let common = ruled.first {
            $0 == hostProvider
                || $0.utf8.contains(UInt8(ascii: ":")) && QueueFilter.names(hostProvider, $0)
        }
        guard common != nil || leasePart.nextHost.hop?.settings.isDirect == false else {
            return false
        }
        // A smart host's recipients can belong to several providers.
        var parts: [String: [Int]] = [:]
        for place in 0..<leasePart.positions.count {
            let position = leasePart.positions[place]
            let own: String? = common ?? providers[leasePart.delivery.recipients[position].index]
            parts[own ?? hostProvider, default: []].append(position)
        }
        guard parts.keys.contains(where: { ruled.contains($0) }) else { return false }
        self.loop.execute { [parts] in
            let lease = Lease(leasePart)
            lease.batches = parts.count
            for (provider, positions) in parts.sortedByKey {
                let verdict = Verdict(ruledAt: provider, earlier: lease.delivery.throttling.earlier)
                self.conclude(RecipientBatch(.mail(lease), .list(positions)), verdict)
            }
        }
        return true
    }
}
