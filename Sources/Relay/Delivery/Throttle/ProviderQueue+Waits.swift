// ProviderQueue+Waits.swift - estimates how long leased mail still waits on this node, and why.
//
// Cost      one pass over the waiting mail, and one sort for each provider that has mail in
//           question.

import NIOCore
import NodeAPI
import QueueModel

extension ProviderQueue {
    private typealias Entry = (id: DeliveryID, turn: UInt64, destination: Destination)

    /// Leaves out the mail for which an attempt is under way.
    func waits(of ids: Set<DeliveryID>, _ now: NIODeadline) -> [LeaseWait] {
        // The mail of one pool shares the pool's addresses.
        var lines: [String: [Entry]] = [:]
        for destination in self.destinations where !destination.sources.all.isEmpty {
            for batch in destination.moved + destination.fresh {
                guard let id = batch.lease?.delivery.id else { continue }
                lines[destination.key.pool, default: []].append((id, batch.turn, destination))
            }
        }
        let running = Set(
            self.destinations.flatMap(\.connections).compactMap { $0.current?.lease?.delivery.id })
        var waits: [LeaseWait] = []
        for line in lines.values where line.contains(where: { ids.contains($0.id) }) {
            for (rank, entry) in line.sorted(by: { $0.turn < $1.turn }).enumerated()
            where ids.contains(entry.id) && !running.contains(entry.id) {
                guard let (cause, time) = Self.wait(at: entry.destination, rank: rank, now) else {
                    continue
                }
                waits.append(LeaseWait(id: entry.id, cause: cause, time: time))
            }
        }
        return waits
    }

    /// Returns nil if a connection is being opened for the message.
    private static func wait(at destination: Destination, rank: Int, _ now: NIODeadline) -> (
        WaitCause, Duration
    )? {
        let open = destination.sources.all.filter { !$0.isStopped(at: now) }
        let due = (open.isEmpty ? destination.sources.all : open).compactMap(\.due).min() ?? now
        let start = Duration.nanoseconds(max(now, due).uptimeNanoseconds - now.uptimeNanoseconds)
        guard !open.isEmpty else { return (.providerPaused, start) }
        let rates = open.compactMap(\.allowedPerSecond)
        let isThrottled = rates.count == open.count
        if rank < destination.connections.count(where: \.isOpening), start == .zero { return nil }
        let reached = open.reduce(0) { $0 + Double($1.reachedRate) } / 3600
        let perSecond = isThrottled ? rates.reduce(0, +) : reached
        let time = start + .seconds(perSecond > 0 ? Double(rank) / perSecond : 0)
        return (isThrottled || open.allSatisfy(\.isFull) ? .throttled : .turn, time)
    }
}
