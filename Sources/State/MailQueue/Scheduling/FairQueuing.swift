// FairQueuing.swift - the order of leases: senders take turns, then their providers, then domains.
//
// In a single first-in, first-out queue, one sender's newsletter would delay everybody's mail. The
// queue therefore files each delivery in three levels. A mailbox provider may host
// many destination domains.
//
//   sender ─▶ flow (that sender's mail to one provider) ─▶ lane (to one destination) ─▶ ready list
//
// Each level has a round-robin ring of the members whose mail can be leased now. This file
// maintains the rows and the rings, and DeliveryChoice.swift picks from them. A member that must
// wait, for example for a rate, is parked: it leaves its ring until a given time.
//
// A provider has a window, a number of leases, so that a slow provider cannot occupy all leases
// that the nodes can hold. A flow below its equal part of the window may exceed the window, up to
// twice its size. A flow's first lease may exceed even that, unless the provider has more flows
// than its window.
//
// For example, a shop has 100,000 messages for one provider, and holds the whole window of 160
// leases. A bank submits one message for that provider. The bank has less than its part of 80
// leases, so its message is leased at once.
//
// Rows and counts follow from the replicated state, so `apply` may read them. The order of the
// rings, parking and picks differ between nodes, and must not affect `apply`.
//
// See       Streams.swift, RingControl.swift; Docs/Internals/Delivery.md#turns.

import Primitives
import QueueModel

struct SenderRow {
    let key: Sender
    /// While the row has mail of an account, this has the account's present limits.
    var sender: Sender
    /// Tells this row from earlier rows in the same slot.
    let serial: UInt64
    var use = SenderUse()
    var leases = LeaseTally()
    /// The next four properties apply to an account; see AccountMail.swift.
    var load = AccountLoad()
    var rate: AccountRate?
    var isPaused = false
    /// The account's other stream is paused, so this one is limited to `Pause.allowance`.
    var hasAllowance = false
    /// The platform of an account, or an empty text. Only `Turns.setPlatform` changes it.
    var platform = ""
    /// A sender's transactional row and its bulk row name each other; see Streams.swift.
    var sibling = Slot.none
    var flows: UInt32 = 0
    var firstFlow = Slot.none
    var isParked = false
}

struct FlowRow {
    let sender: UInt32
    /// The provider's row among the destinations.
    let provider: UInt32
    var lanes: UInt32 = 0
    var leased: UInt32 = 0
    var firstLane = Slot.none
    var picked: UInt32 = 0
    var isParked = false
}

struct LaneRow {
    let sender: UInt32
    let destination: UInt32
    /// This number refers to the `SteeringTable`. All lanes of a flow have the same number.
    let steering: UInt32
    var flow = Slot.none
    var live: UInt32 = 0
    var queued: UInt32 = 0
    var leased: UInt32 = 0
    /// Due deliveries: the backlog and then the fresh mail, each in the order of becoming due.
    var ready: UInt32 = 0
    var readyFirst = Slot.none
    var readyLast = Slot.none
    /// See FreshMail.swift.
    var freshFirst = Slot.none
    var picksUntilFresh: UInt8 = 0
    /// While the leader picks leases, this is the last ready delivery that it has passed.
    var passed = Slot.none
    /// All ready mail of the lane waits for certain nodes.
    var isParked = false
    /// The lane is in `parkedLanes`.
    var hasWake = false
}

struct Turns {
    var senders = KeyedRows<Sender, SenderRow>()
    var flows = KeyedRows<TurnKey, FlowRow>()
    var lanes = KeyedRows<TurnKey, LaneRow>()
    var steerings = SteeringTable()

    var firstSender = Slot.none
    var senderRing = Rings()
    var flowRings = Rings()
    var laneRings = Rings()
    /// All lanes of each destination.
    var destinationLanes = Rings()

    /// This dictionary has the last delivery of each run, by lane and node (see BoundMail.swift).
    /// It is never iterated.
    var runEnds: [UInt64: UInt32] = [:]
    /// These heaps have the times at which parked lanes, flows and senders are checked again.
    var parkedLanes = WakeHeap()
    var parkedFlows = WakeHeap()
    var parkedSenders = WakeHeap()
    var providerLeases = ProviderLeases()
    var incomingLeases = LeaseTally()
    /// This dictionary sums the senders' `leases` by platform. It is never iterated.
    var platformLeases: [String: LeaseTally] = [:]
    /// The number of senders that are paused.
    var pausedSenders = 0
    /// The rows with mail of the operator's own accounts. An account has one for each pool,
    /// priority and stream that its messages state.
    var ownSenders: Set<UInt32> = []
    var bulkSenders = 0
    var sendersAdded: UInt64 = 0

    static func key(_ sender: UInt32, _ other: UInt32) -> UInt64 {
        UInt64(sender) << 32 | UInt64(other)
    }

    /// A new row must get a lane at once.
    mutating func slot(of sender: Sender) -> UInt32 {
        self.senders.find(sender) ?? self.add(sender)
    }

    fileprivate mutating func place(lane: UInt32, in flow: UInt32, if belongs: Bool) {
        self.laneRings.place(lane, in: &self.flows[flow].firstLane, if: belongs)
    }

    fileprivate mutating func place(flow: UInt32, in sender: UInt32, if belongs: Bool) {
        self.flowRings.place(flow, in: &self.senders[sender].firstFlow, if: belongs)
    }

    fileprivate mutating func place(sender: UInt32, if belongs: Bool) {
        self.senderRing.place(sender, in: &self.firstSender, if: belongs)
    }
}

extension QueueCore {
    private mutating func place(_ lane: UInt32, at destination: UInt32, if belongs: Bool) {
        var first = self.destinations[destination].firstLane
        self.turns.destinationLanes.place(lane, in: &first, if: belongs)
        self.destinations[destination].firstLane = first
    }

    /// Counts a new delivery in its sender's lane, and returns that lane.
    mutating func join(sender: UInt32, destination: UInt32, with rules: Steering) -> UInt32 {
        let pool = self.readsGroupMarks ? self.destinations[destination].group.pool : nil
        let steering = self.turns.steerings.retain(rules, pool: pool)
        let key = TurnKey(sender, destination, steering)
        var lane = self.turns.lanes.find(key) ?? Slot.none
        if lane == Slot.none {
            lane = self.turns.lanes.insert(
                LaneRow(sender: sender, destination: destination, steering: steering), for: key)
            self.place(lane, at: destination, if: true)
            self.attach(lane)
            self.turns.senders[sender].use.lanes += 1
        }
        self.turns.senders[sender].use.deliveries += 1
        self.turns.lanes[lane].live += 1
        self.destinations[destination].live += 1
        return lane
    }

    /// A delivery of this lane has ended.
    mutating func part(from lane: UInt32) {
        self.turns.lanes[lane].live -= 1
        let row = self.turns.lanes[lane]
        self.destinations[row.destination].live -= 1
        self.turns.senders[row.sender].use.deliveries -= 1
        self.turns.steerings.release(row.steering)
        guard row.live == 0 else { return self.updateRings(lane) }
        self.turns.senders[row.sender].use.lanes -= 1
        self.detach(lane)
        self.place(lane, at: row.destination, if: false)
        self.turns.lanes.remove(TurnKey(row.sender, row.destination, row.steering))
        if self.turns.senders[row.sender].flows == 0 {
            self.turns.remove(sender: row.sender)
        }
        self.destinations.dropIfUnused(row.destination)
    }

    /// Adds the lane to the flow of its destination's provider.
    mutating func attach(_ lane: UInt32) {
        let row = self.turns.lanes[lane]
        let provider = self.destinations[row.destination].provider
        let key = TurnKey(row.sender, provider, row.steering)
        var flow = self.turns.flows.find(key) ?? Slot.none
        if flow == Slot.none {
            flow = self.turns.flows.insert(
                FlowRow(sender: row.sender, provider: provider), for: key)
            self.turns.senders[row.sender].flows += 1
            self.destinations[provider].flows += 1
        }
        self.turns.lanes[lane].flow = flow
        self.turns.flows[flow].lanes += 1
        self.turns.flows[flow].leased += row.leased
        self.destinations[provider].providerLeased += row.leased
    }

    mutating func detach(_ lane: UInt32) {
        let row = self.turns.lanes[lane]
        let provider = self.turns.flows[row.flow].provider
        self.turns.place(lane: lane, in: row.flow, if: false)
        self.turns.flows[row.flow].lanes -= 1
        self.turns.flows[row.flow].leased -= row.leased
        self.destinations[provider].providerLeased -= row.leased
        self.updateRings(flow: row.flow)
        guard self.turns.flows[row.flow].lanes == 0 else { return }
        self.turns.flows.remove(TurnKey(row.sender, provider, row.steering))
        self.turns.senders[row.sender].flows -= 1
        self.destinations[provider].flows -= 1
    }

    /// Counts a lease of the lane that begins (1) or ends (-1).
    mutating func countLease(of lane: UInt32, _ change: Int32) {
        let step = UInt32(bitPattern: change)
        let row = self.turns.lanes[lane]
        self.turns.lanes[lane].leased &+= step
        self.turns.senders[row.sender].leases.held &+= step
        if self.turns.senders[row.sender].sender.isIncoming {
            self.turns.incomingLeases.held &+= step
        }
        self.turns.changePlatformLeases(of: row.sender) { $0.held &+= step }
        self.turns.flows[row.flow].leased &+= step
        self.destinations[self.turns.flows[row.flow].provider].providerLeased &+= step
    }

    // MARK: Room for leases.

    func window(of provider: UInt32) -> UInt64 {
        UInt64(max(self.destinations[provider].window, self.settings.leasesPerDestination))
    }

    /// Whether the flow may get another lease, as far as its own leases decide that.
    func isDue(flow: UInt32, at level: UInt8) -> Bool {
        let row = self.turns.flows[flow]
        let window = self.window(of: row.provider)
        if UInt64(self.destinations[row.provider].providerLeases) < window { return true }
        let part = max(1, window / UInt64(max(1, self.destinations[row.provider].flows)))
        let own = UInt64(row.leased + row.picked)
        // Without a lease of its own, nothing would wake the flow. So it is due, and gets parked.
        return own < (level >= FeatureLevel.throttling ? part : 1)
    }

    func hasRoom(flow: UInt32, at level: UInt8) -> Bool {
        let provider = self.turns.flows[flow].provider
        let (window, leases) = (
            self.window(of: provider), self.destinations[provider].providerLeases
        )
        guard level >= FeatureLevel.throttling else { return leases < window }
        // Leases that were assigned to the provider afterwards may be beyond any window.
        let isFirst = self.turns.flows[flow].leased + self.turns.flows[flow].picked == 0
        if isFirst, self.destinations[provider].flows <= window { return true }
        return leases < 2 * window && self.isDue(flow: flow, at: level)
    }

    // MARK: Rings.

    /// The lane's next delivery for the leader to pick.
    func nextReady(in lane: UInt32) -> UInt32 {
        let row = self.turns.lanes[lane]
        return row.passed == Slot.none ? row.readyFirst : self.deliveries[row.passed].next
    }

    mutating func updateRings(destination: UInt32) {
        for lane in self.lanes(to: destination) { self.updateRings(lane) }
    }

    mutating func updateRings(_ lane: UInt32) {
        let row = self.turns.lanes[lane]
        let belongs =
            self.nextReady(in: lane) != Slot.none && !self.destinations[row.destination].isSuspended
            && !row.isParked
        self.turns.place(lane: lane, in: row.flow, if: belongs)
        self.updateRings(flow: row.flow)
    }

    mutating func updateRings(flow: UInt32) {
        let row = self.turns.flows[flow]
        let belongs =
            row.firstLane != Slot.none && !row.isParked && self.isDue(flow: flow, at: self.level)
        self.turns.place(flow: flow, in: row.sender, if: belongs)
        self.updateRing(sender: row.sender)
    }

    mutating func updateRing(sender: UInt32) {
        let belongs =
            self.turns.senders[sender].firstFlow != Slot.none
            && !self.turns.senders[sender].isParked && !self.turns.senders[sender].isPaused
        self.turns.place(sender: sender, if: belongs)
    }

    /// A wake-up may be for an earlier user of the slot. That costs only another look.
    mutating func unpark(upTo now: UInt64) {
        while let lane = self.turns.parkedLanes.popFirst(upTo: now)?.slot {
            self.turns.lanes[lane].isParked = false
            self.turns.lanes[lane].hasWake = false
            if self.turns.lanes[lane].live > 0 { self.updateRings(lane) }
        }
        while let flow = self.turns.parkedFlows.popFirst(upTo: now)?.slot {
            self.turns.flows[flow].isParked = false
            if self.turns.flows[flow].lanes > 0 { self.updateRings(flow: flow) }
        }
        while let sender = self.turns.parkedSenders.popFirst(upTo: now)?.slot {
            self.turns.senders[sender].isParked = false
            self.updateRing(sender: sender)
        }
    }
}
