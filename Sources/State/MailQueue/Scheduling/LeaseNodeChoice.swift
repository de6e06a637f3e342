// LeaseNodeChoice.swift - chooses the node that gets the lease of a delivery or a report.
//
// Gives     an index into `sessions`; nil if no node that may send the mail has credit left.
// See       DeliveryChoice.swift (which delivery is next), LeaseGrants.swift (the commands).
// Note      Arrivals.swift leases new mail to the node that accepted it, if that node can send it.

import Primitives
import Spool

extension MailQueue {
    /// Prefers the node of the last attempt (greylisting knows its address), then a node that has
    /// the body, then the one with the most free credit.
    func chooseNode(
        lastNode: UInt16, holders: UInt16, among eligible: [Bool]?, _ batch: GrantBatch
    ) -> Int? {
        let room = batch.room
        var best: Int?
        var bestRank = (0, UInt32(0))
        for index in self.sessions.indices where room[index] > 0 && eligible?[index] != false {
            let node = self.sessions[index].node
            let name = self.nodes[Int(node)].name
            let rank =
                node == lastNode
                ? 2 : self.holderSets[holders].contains { $0.node == name } ? 1 : 0
            if best == nil || (rank, room[index]) > bestRank {
                best = index
                bestRank = (rank, room[index])
            }
        }
        return best
    }

    func chooseNode(for slot: UInt32, among eligible: [Bool]?, _ batch: GrantBatch) -> Int? {
        let row = self.deliveries[slot]
        return self.chooseNode(
            lastNode: row.lastNode, holders: self.messages[row.message].holders, among: eligible,
            batch)
    }

    /// By session: whether it has a source address that may send the flow now. Nil: all have.
    func eligibleNodes(
        of flow: UInt32, _ batch: GrantBatch, _ rules: DispatchRules, _ now: QueueTime
    ) -> [Bool]? {
        let hasPools = self.nodes.contains { !$0.sources.pools.isEmpty }
        guard hasPools || !self.pace.isEmpty || rules.isShutOut != nil else { return nil }
        let site = self.destinations[self.turns.flows[flow].site].name
        guard SourceList.applies(to: site) else { return nil }
        let own = self.turns.senders[self.turns.flows[flow].sender].sender.pool
        let pool = self.sendingPool(for: own, to: site, at: now)
        var able = [Bool](repeating: false, count: self.sessions.count)
        var sharing = able
        for index in self.sessions.indices where batch.isAlive[index] {
            for source in self.sources(ofNode: Int(self.sessions[index].node), in: pool) {
                let key = PaceKey(site: site, source: source)
                guard self.pace[key]?.stop(at: now) == nil else { continue }
                able[index] = true
                sharing[index] = rules.isShutOut?(self.sessions[index].id, key) != true
                if sharing[index] { break }
            }
        }
        return sharing.contains(true) ? sharing : able
    }
}
