// Explanation+Domains.swift - what `why` and the status say about senders' domains, and the causes
// of the waiting mail.

import API
import Charges
import MailQueue
import NodeAPI
import Primitives
import QueueModel

extension ThrottleSnapshot {
    /// Returns one note for each DKIM record that mail waits for.
    func lostRecordNotes(at wanted: String? = nil) -> [StatusReason] {
        var seen: Set<LostKeyRecord.Identity> = []
        return self.table.charges.all(at: self.now).compactMap { charge in
            guard let record = LostKeyRecord(charge), let provider = charge.attributes[.provider],
                wanted == nil || wanted == provider, seen.insert(record.identity).inserted
            else { return nil }
            let domain = record.identity.domain
            let remedy =
                record.zoneLine.isEmpty
                ? "publish the record that posthouse domain show \(shellWord(domain)) prints"
                : "publish this record, and the mail is sent automatically: \(record.zoneLine)"
            return StatusReason(
                .dkimRecordLost,
                "mail from \(domain) waits: its DKIM record \(record.name) is missing or wrong, "
                    + "and \(provider) refuses the mail as unauthenticated", remedy: remedy
            ).about(.provider, provider)
        }
    }
}

extension Explanation {
    /// The causes in the sample of the waiting mail, the most frequent one first.
    var causes: [WhyDocument.Cause] {
        let sample: [DeliveryView] = self.waiting + self.routed
        let groups = Dictionary(grouping: sample) { $0.cause?.rawValue ?? "" }
        return groups.largestFirst(by: \.count)
            .map { name, views in
                let times = views.compactMap(\.nextAttempt)
                var cause = WhyDocument.Cause()
                cause.cause = name
                cause.deliveries = views.count
                cause.first = times.min().map(self.throttle.text)
                cause.last = times.max().map(self.throttle.text)
                return cause
            }
    }
}
