// BounceEvidence.swift - passes the results of attempts and late bounces to `BounceSuppression`.

import Charges
import Primitives
import QueueModel
import SMTP

extension BounceSuppression {
    /// Records the verdicts of an outcome that have just been accepted.
    ///
    /// - Parameter account: whose list they count for; nil for the operator's.
    static func recordBounces(
        _ lines: [Outcome.Line], of outcome: Outcome, _ message: MessageRow, to destination: String,
        for account: String?, in records: inout ClusterRecords, _ throttle: ThrottleTable
    ) {
        // A stranger chooses where the bounce of incoming mail goes.
        guard !message.isIncoming else { return }
        let hostProvider = outcome.facts[text: .provider] ?? destination
        let lines = lines.filter { $0.verdict.kind != .deferred }
        var addresses: [String] = []
        if QueueGroup.isRoute(hostProvider) || Self.hasFirstBounces(account, in: records)
            || lines.contains(where: { $0.verdict.kind == .failed })
        {
            addresses = Self.addresses(at: lines.map(\.recipient), of: message)
        }
        var run = (provider: hostProvider, deliveries: 0)
        for (index, line) in lines.enumerated() {
            let address = addresses.isEmpty ? nil : addresses[index]
            if line.verdict.kind == .failed {
                // Strangers must not be able to put an address on the list.
                if let address, message.head.envelope.isTrusted,
                    !Self.isStopped(hostProvider, in: throttle, time: records.time)
                {
                    Self.recordRefusal(
                        line.verdict, of: address, at: hostProvider, for: account, in: &records)
                }
                continue
            }
            if let address {
                Self.clearFirstRefusal(
                    of: address, for: account, by: message.queueID, in: &records)
            }
            guard records.usesWishRules else {
                records.averageDelivery(at: hostProvider)
                continue
            }
            let provider = address.map { Self.provider(of: $0, at: hostProvider) } ?? hostProvider
            if provider != run.provider {
                if run.deliveries > 0 {
                    OutageGuard.countDeliveries(run.deliveries, at: run.provider, in: &records)
                }
                run = (provider, 0)
            }
            run.deliveries += 1
        }
        if run.deliveries > 0 {
            OutageGuard.countDeliveries(run.deliveries, at: run.provider, in: &records)
        }
    }

    private static func addresses(at indexes: [UInt16], of message: MessageRow) -> [String] {
        if zip(indexes, indexes.dropFirst()).allSatisfy({ $0 < $1 }) {
            return message.recipients(at: indexes).map(\.address)
        }
        let recipients = message.contents.envelope.recipients
        return indexes.map { recipients[Int($0)].address }
    }

    /// A bounce counts like a refusal. Only mail of clients that may relay has a token.
    static func recordBounce(
        _ event: LateEvent, in records: inout ClusterRecords, _ throttle: ThrottleTable
    ) {
        let copy = event.copy
        let account = copy.account.customerName
        // Whatever its cause, the bounce shows that the delivery proved nothing.
        Self.restoreFirstRefusal(of: copy.address, for: account, by: copy.id, in: &records)
        let provider =
            copy.attempt[text: .provider] ?? Suppression.lowercaseDomain(of: copy.address)
        guard let verdict = event.verdict,
            !Self.isStopped(provider, in: throttle, time: records.time)
        else { return }
        Self.recordRefusal(
            verdict, of: copy.address, at: provider,
            for: account,
            deliveredAt: copy.deliveredAt, in: &records)
    }

    /// A provider that refuses one of our addresses may tell the others that mailboxes are gone.
    private static func isStopped(_ provider: String, in throttle: ThrottleTable, time: QueueTime)
        -> Bool
    {
        throttle[provider: provider].contains {
            $0.stoppedSince != .zero && $0.isCurrent(at: time)
        }
    }
}
