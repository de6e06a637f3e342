// DeliveryChoice.swift - the leader picks the ready deliveries to lease next, in turn.
//
// Order     picks count like leases while the leader chooses. They are undone before it proposes.
// See       FairQueuing.swift (the rings), LeaseNodeChoice.swift, LeaseGrants.swift (the grants).

package import Primitives

/// What the leader's settings and connection shares say about grants.
package struct DispatchRules {
    /// By account.
    package var rates: [String: AccountRate] = [:]
    /// Whether other sessions hold all the connections that a source may have to a site.
    package var isShutOut: ((SessionID, PaceKey) -> Bool)?
    /// Nil: mail stays with the nodes that have its body, while they have credit.
    package var spreading: Spreading?

    package init() {}
}

extension MailQueue {
    /// How long a flow that no node can send stays out of its ring.
    private static let parking = Duration.milliseconds(500)
    /// How many deliveries one batch adds to runs. A flow with more goes on in the next batch.
    private static let newSkipsMax = 256
    /// How many lanes with nothing but skipped mail stay in their rings. The others are parked.
    private static let skippedLanesMax = 64

    mutating func pickDeliveries(_ batch: inout GrantBatch, _ rules: DispatchRules, now: QueueTime)
    {
        var (picked, aside) = ([UInt32](), [UInt32]())
        var (newSkips, skippedLanes) = (0, 0)
        while batch.hasRoom, case let sender = self.turns.firstSender, sender != Slot.none {
            let flow = self.turns.senders[sender].firstFlow
            let lane = self.turns.flows[flow].firstLane
            if self.parkIfOverRate(sender, rules, term: batch.term, now) { continue }
            guard self.hasRoom(flow: flow, at: self.level) else {
                if self.isDue(flow: flow, at: self.level) { self.park(flow, from: now) }
                self.updateRings(flow: flow)
                continue
            }
            let slot = self.nextReady(in: lane)
            let mail = self.mailToPlace(slot, at: now)
            let eligible = self.eligibleNodes(for: mail, batch)
            let index = self.chooseNode(for: mail, among: eligible, batch)?.session
            let isSkipped =
                eligible?.contains(true) == true && self.bindingVerdict(of: slot) != nil
                && index.map { self.crowdsOutOthers(mail, at: $0, batch) } != false
            guard index != nil || isSkipped else {
                if eligible?.contains(true) == false {
                    self.park(flow, from: now)
                } else {
                    self.turns.flows[flow].isParked = true
                    aside.append(flow)
                }
                self.updateRings(flow: flow)
                continue
            }
            if self.turns.lanes[lane].passed == Slot.none { picked.append(lane) }
            if isSkipped, let eligible {
                if self.skip(slot, for: eligible) {
                    newSkips += 1
                    if newSkips > Self.newSkipsMax {
                        self.park(flow, from: now, for: .milliseconds(1))
                    }
                }
                if self.nextReady(in: lane) == Slot.none {
                    skippedLanes += 1
                    if skippedLanes > Self.skippedLanesMax { self.park(lane: lane, from: now) }
                }
                self.updateRings(lane)
                continue
            }
            self.turns.lanes[lane].passed = slot
            let isExpired = self.expiry(self.deliveries[slot].message) <= now.milliseconds
            if let index, self.level >= FeatureLevel.lastAttempts || !isExpired {
                batch.add(mail, to: index, self.sessions[index].id) {
                    $0.deliveries.append(self.id(of: slot))
                }
                self.countPick(of: slot)
            }
            self.updateRings(lane)
        }
        self.undo(picked, aside)
    }

    private mutating func countPick(of slot: UInt32) {
        let lane = self.deliveries[slot].lane
        let (sender, flow) = (self.turns.lanes[lane].sender, self.turns.lanes[lane].flow)
        self.turns.flows[flow].picked += 1
        self.destinations[self.turns.flows[flow].site].picked += 1
        self.turns.flows[flow].firstLane = self.turns.laneRings.next(after: lane)
        self.turns.senders[sender].firstFlow = self.turns.flowRings.next(after: flow)
        self.turns.senders[sender].taken += 1
        let row = self.turns.senders[sender]
        if row.sender.hasRate {
            self.turns.rates.spend(self.deliveries[slot].pending, of: row.sender.name)
        }
        guard row.taken >= row.sender.weight else { return }
        self.turns.senders[sender].taken = 0
        self.turns.firstSender = self.turns.senderRing.next(after: sender)
    }

    private mutating func undo(_ lanes: [UInt32], _ aside: [UInt32]) {
        for lane in lanes {
            let flow = self.turns.lanes[lane].flow
            self.turns.lanes[lane].passed = Slot.none
            self.turns.flows[flow].picked = 0
            self.destinations[self.turns.flows[flow].site].picked = 0
        }
        for flow in aside {
            self.turns.flows[flow].isParked = false
            self.updateRings(flow: flow)
        }
        for lane in lanes { self.updateRings(lane) }
    }

    private mutating func park(
        _ flow: UInt32, from now: QueueTime, for time: Duration = MailQueue.parking
    ) {
        self.turns.flows[flow].isParked = true
        self.turns.parkedFlows.insert((now + time).milliseconds, flow)
    }

    /// However many lanes are parked, about one comes back each millisecond.
    private mutating func park(lane: UInt32, from now: QueueTime) {
        self.turns.lanes[lane].isParked = true
        guard !self.turns.lanes[lane].hasWake else { return }
        self.turns.lanes[lane].hasWake = true
        let wake = (now + Self.parking).milliseconds + UInt64(self.turns.parkedLanes.count)
        // In steps, so that one batch looks at many.
        self.turns.parkedLanes.insert(wake - wake % 100, lane)
    }

    private mutating func parkIfOverRate(
        _ slot: UInt32, _ rules: DispatchRules, term: UInt64, _ now: QueueTime
    ) -> Bool {
        guard self.turns.senders[slot].sender.hasRate else { return false }
        let account = self.turns.senders[slot].sender.name
        let managedRate = self.turns.senders[slot].rate
        guard let rate = managedRate ?? rules.rates[account],
            var until = self.turns.rates.wait(of: account, rate, term: term, now: now)
        else { return false }
        // So that a reload with another rate takes effect. A change of the row wakes it.
        if managedRate == nil { until = min(until, now + .seconds(1)) }
        self.turns.senders[slot].isParked = true
        self.turns.parkedSenders.insert(until.milliseconds, slot)
        self.updateRing(sender: slot)
        return true
    }
}
