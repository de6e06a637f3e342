// Suspension.swift - handles mail whose next host is unreachable.
//
// Takes     a destination without usable hosts; the queue's information about its groups.
// Gives     suspended queue groups, or individually deferred deliveries.
// Why       suspending a group takes one command for any backlog and counts no attempt. But a group
//           is named after the next host at the time of acceptance. If some of its mail now routes
//           elsewhere, that mail must not wait for this host.

import Logging
import MailPolicy
import NIOCore
import NodeAPI
import QueueModel
import SMTP

/// Caches whether all mail of a queue group routes to one next host.
struct GroupRouteCache {
    /// How long an answer is cached. A suspension lasts at least as long.
    private static let answerAge = HostSelector.Limit.pause
    private var answers: [String: (isWhole: Bool, until: NIODeadline)] = [:]
    /// Batches that wait for the queue's answer, by group.
    private var unsure: [String: [(batch: RecipientBatch, reply: Reply)]] = [:]

    func isWhole(_ group: String, _ now: NIODeadline) -> Bool? {
        self.answers[group].flatMap { now < $0.until ? $0.isWhole : nil }
    }

    /// - Returns: true if no query is pending, so the caller must ask the queue.
    mutating func wait(_ batches: [RecipientBatch], _ reply: Reply, of group: String) -> Bool {
        let isFirst = self.unsure[group] == nil
        self.unsure[group, default: []] += batches.map { (batch: $0, reply: reply) }
        return isFirst
    }

    mutating func learn(
        _ group: String, isWhole: Bool, _ now: NIODeadline
    ) -> [(batch: RecipientBatch, reply: Reply)] {
        self.answers = self.answers.filter { now < $0.value.until }
        self.answers[group] = (isWhole, now + Self.answerAge)
        return self.unsure.removeValue(forKey: group) ?? []
    }

    /// Call when the routes change.
    mutating func forget() { self.answers = [:] }

    mutating func take(recalled deliveries: Set<DeliveryID>) -> [RecipientBatch] {
        var taken: [RecipientBatch] = []
        for group in self.unsure.keys.sorted() {
            self.unsure[group]?.removeAll { (batch, _) in
                guard batch.lease?.recall(ifAmong: deliveries) == true else { return false }
                taken.append(batch)
                return true
            }
        }
        return taken
    }

    mutating func takeAll() -> [RecipientBatch] {
        defer { self.unsure = [:] }
        return self.unsure.keys.sorted().flatMap { self.unsure[$0, default: []].map(\.batch) }
    }
}

extension DeliveryLoop {
    /// Called when the destination has no usable host. A lease with a batch in progress elsewhere
    /// is given back when that batch finishes.
    func suspend(_ destination: Destination, _ reply: Reply) {
        if self.fallBack(from: destination, reply) { return }
        let batches = destination.takeAll()
        self.noteUnreachable(destination, reply)
        self.log.notice(
            "destination suspended",
            metadata: [
                "destination": "\(destination.name)",
                "waiting": .stringConvertible(batches.count), "reply": "\(Self.text(reply))",
            ])
        // The queue knows mail by its route's first host, also when a fallback has failed it.
        var groups: [(name: String, host: String, batches: [RecipientBatch])] = []
        var places: [[String]: Int] = [:]
        for batch in batches {
            // One domain's hosts say nothing about the other mail of the host that they replace.
            guard let lease = batch.lease,
                lease.host.standsInFor == nil || destination.hostOptions.isRouted
            else {
                self.conclude(batch, Verdict(.deferred, reply))
                continue
            }
            let (name, host) = (
                lease.delivery.destination, lease.host.standsInFor ?? lease.nextHost
            )
            if let place = places[[name, host]] {
                groups[place].batches.append(batch)
            } else {
                places[[name, host]] = groups.count
                groups.append((name, host, [batch]))
            }
        }
        for group in groups {
            if group.host != destination.name { self.service?.closeCircuit(for: group.host) }
            self.rest(group.name, group.batches, for: group.host, reply)
        }
    }

    private func rest(
        _ group: String, _ batches: [RecipientBatch], for host: String, _ reply: Reply
    ) {
        let table = self.routing.table
        // A route by sender or address may have taken over some mail of any group. Only behind a
        // backlog could that mail wait for long, so a small group is not worth a scan of the queue.
        let isSmall = batches.count < batches.first?.lease?.delivery.throttling.window ?? 0
        let isMoved = batches.contains { $0.lease?.delivery.client.move != nil }
        let isByName = (table.isByDomain || isSmall) && !isMoved
        let told = isByName ? table.destination(ofGroup: group).map { $0 == host } : nil
        if let isWhole = told ?? self.resting.isWhole(group, self.now) {
            self.rest(group, batches, isWhole: isWhole, reply)
        } else if self.resting.wait(batches, reply, of: group) {
            self.leaseSource.routesEntirely(group, to: host, by: table, on: self.loop) { isWhole in
                let waiting = self.resting.learn(group, isWhole: isWhole, self.now)
                guard let last = waiting.last else { return }
                self.rest(group, waiting.map(\.batch), isWhole: isWhole, last.reply)
            }
        }
    }

    private func rest(_ group: String, _ batches: [RecipientBatch], isWhole: Bool, _ reply: Reply) {
        guard isWhole else {
            for batch in batches { self.conclude(batch, Verdict(.deferred, reply)) }
            return
        }
        // Suspend first, so that the mail is not leased again immediately.
        self.leaseSource.suspend(destination: group, reply: reply)
        self.giveBack(unreached: batches, reply)
    }
}
