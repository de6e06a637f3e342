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

    mutating func pickDeliveries(_ batch: inout GrantBatch, now: QueueTime) {
        var (picked, aside) = ([UInt32](), [UInt32]())
        var (newSkips, skippedLanes) = (0, 0)
        var full: [UInt32] = []
        while batch.hasRoom, let sender = self.nextSender(batch, settingAside: &full) {
            let flow = self.turns.senders[sender].firstFlow
            let lane = self.turns.flows[flow].firstLane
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
                self.pick(mail, for: index, &batch)
            }
            self.updateRings(lane)
        }
        self.undo(picked, aside)
        for sender in full { self.setParked(sender: sender, false) }
    }

    /// The row whose mail is next, in the turn of `firstSender`.
    ///
    /// - Parameter full: gets the bulk rows that are parked because no node takes more bulk.
    private mutating func nextSender(_ batch: GrantBatch, settingAside full: inout [UInt32])
        -> UInt32?
    {
        while case let first = self.turns.nextTurn(), first != Slot.none {
            if self.parkIfOverRate(first, batch.rules, term: batch.term, batch.now) { continue }
            let hasBulkRoom =
                self.turns.bulkSenders > 0
                && self.sessions.indices.contains { self.hasBulkRoom($0, batch) }
            let sender = self.turns.stream(inTurnOf: first, hasBulkRoom: hasBulkRoom)
            if hasBulkRoom || !self.turns.isBulk(sender: sender) { return sender }
            full.append(sender)
            self.setParked(sender: sender, true)
        }
        return nil
    }

    private mutating func setParked(sender: UInt32, _ isParked: Bool) {
        self.turns.senders[sender].isParked = isParked
        self.updateRing(sender: sender)
    }

    private mutating func pick(_ mail: MailToPlace, for index: Int, _ batch: inout GrantBatch) {
        let id = self.id(of: mail.slot)
        let allowed = self.chargeRate(for: mail.slot, batch.rules)
        batch.add(mail, to: index, self.sessions[index].id) {
            $0.deliveries.append(id)
            if allowed < mail.recipients {
                $0.parts.append(Grant.Part(delivery: id, recipients: allowed))
            }
        }
        self.countPick(of: mail.slot)
    }

    private mutating func countPick(of slot: UInt32) {
        let lane = self.deliveries[slot].lane
        let (sender, flow) = (self.turns.lanes[lane].sender, self.turns.lanes[lane].flow)
        self.turns.flows[flow].picked += 1
        self.destinations[self.turns.flows[flow].site].picked += 1
        self.turns.flows[flow].firstLane = self.turns.laneRings.next(after: lane)
        self.turns.senders[sender].firstFlow = self.turns.flowRings.next(after: flow)
        self.turns.countPass(of: sender)
        let first = self.turns.firstSender
        self.turns.senders[first].taken += 1
        let row = self.turns.senders[first]
        guard row.taken >= row.sender.weight else { return }
        self.turns.senders[first].taken = 0
        self.turns.firstSender = self.turns.senderRing.next(after: first)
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
        let account = self.turns.senders[slot].sender
        let managedRate = self.turns.senders[slot].rate
        guard let rate = managedRate ?? rules.rates[account.name],
            var until = self.turns.rates.wait(of: account, rate, term: term, now: now)
        else { return false }
        // So that a reload with another rate takes effect. A change of the row wakes it.
        if managedRate == nil { until = min(until, now + .seconds(1)) }
        self.turns.parkedSenders.insert(until.milliseconds, slot)
        self.setParked(sender: slot, true)
        return true
    }
}
