// Explanation+Domains.swift - what `why` and the status say about senders' domains, and the causes
// of the waiting mail.

import API
import Cluster
import MailQueue
import NodeAPI
import Primitives
import Throttle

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
        return groups.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }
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

    /// Explains the mail that waits for the learnt rate of its domain. A pause has its own reason.
    func domainRateReasons(_ tuners: [ThrottleTuner]) -> [ReasonDocument] {
        guard self.waiting.contains(where: { $0.cause == .domainLimited }) else { return [] }
        return tuners.compactMap { tuner in
            guard let domain = tuner.record.key.senderDomain, tuner.stop == nil,
                let rate = self.hourlyRate(ofDomain: tuner)
            else { return nil }
            var reason = ReasonDocument()
            reason.label = "domain_rate"
            reason.sentence = "mail from \(domain) is limited to \(rate) messages per hour"
            reason.remedy =
                "wait: the limit rises automatically while the provider accepts the mail"
            return reason
        }
    }

    func hourlyRate(ofDomain tuner: ThrottleTuner) -> Int? {
        DomainLimit(tuner.record.key, tuner.record, now: self.throttle.now).hourlyRate.map(Int.init)
    }
}

extension ProviderService {
    /// Ends the provider's charges for lost DKIM records and for refused clients, and returns
    /// their number.
    func endWaitingCharges(at provider: String) async throws(NodeError) -> Int {
        let rules: [ChargeRule] = [.dkimRecordLost, .blockedForClient, .limitedForClient]
        let ended = await self.node.peek { queue, now in
            queue.throttle.charges.all(at: now)
                .filter { rules.contains($0.rule) && $0.attributes[.provider] == provider }
                .map { charge in
                    var charge = charge
                    charge.end(at: now)
                    return charge.record
                }
        }
        var count = 0
        for record in ended {
            if try await self.node.propose(.setThrottle(record)) == .done { count += 1 }
        }
        return count
    }
}
