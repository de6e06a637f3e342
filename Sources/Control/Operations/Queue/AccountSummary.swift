// AccountSummary.swift - one account's queued mail by domain and age, as its own key sees it.
//
// Why       providers and next hosts are the operator's, so the rows are the recipients' domains.

package import API
package import Cluster
import MailQueue
import Networking
import Primitives
package import QueueModel
import SMTP

extension QueueService {
    package func summary(of filter: QueueFilter) async throws(NodeError) -> SummaryDocument {
        var cursor = QueueCursor()
        var domains: [String: ProviderBacklog] = [:]
        while !cursor.isDone {
            let slice = try await self.list(filter, limit: .max, from: cursor)
            let now = SystemClock.wallTime()
            cursor = slice.next
            for message in slice.messages {
                let age = now - (message.sendAt ?? message.acceptedAt)
                for delivery in message.deliveries where delivery.state != .scheduled {
                    for address in delivery.recipients {
                        let domain = String(Recipient(address: address).domain)
                        domains[domain, default: ProviderBacklog()].count(delivery, age: age)
                    }
                }
            }
        }
        return SummaryDocument(domains)
    }
}

extension ProviderBacklog {
    /// One recipient of the delivery.
    fileprivate mutating func count(_ delivery: DeliveryView, age: Duration) {
        self.byAge[Self.ages.firstIndex { age < $0.below } ?? Self.ages.count] += 1
        if delivery.state != .held { self.lastReply = delivery.lastReply ?? self.lastReply }
        switch delivery.state {
        case .queued: self.due += 1
        case .leased: self.leased += 1
        case .deferred: self.deferred += 1
        case .held: self.held += 1
        case .scheduled, .ended: unreachable("only waiting mail is counted")
        }
    }
}
