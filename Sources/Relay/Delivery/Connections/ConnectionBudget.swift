// ConnectionBudget.swift - shares `delivery.connections` between all event loops of a node.
//
// All mail of a provider is on one loop, so any loop may need all of a node's connections. The
// loops therefore take their slots from one budget. Each loop keeps its own waiting line, in
// `ConnectionSlots`, and tells the budget only its `Demand`. The budget gives turns to the loops in
// rotation.
//
// For example, loop 1 holds all slots when a message for example.org arrives on loop 2. Loop 2 gets
// no slot, and reports a starved destination. Loop 1 sees `isStarving` after its next message, and
// closes a connection. The budget reserves the free slot, and gives loop 2 the turn.
//
// Threads   any. The lock is taken to open or close a connection, and by the tick. A message on an
//           open connection only reads `isStarving`.
// See       ConnectionReserve (who gets the last slots), DeliveryLoop (which serves the turns).

import Primitives
import Synchronization

final class ConnectionBudget: Sendable {
    /// What the destinations of one loop wait for.
    struct Demand {
        /// The party whose mail is first at the loop's first starved destination.
        var starvedParty: UInt64?
        var isWaiting = false
    }

    /// The loop in that place must serve its next destination, and then ask for the next turn.
    enum Turn: Equatable {
        /// A slot is reserved, or the provider that has freed it would take it again. The loop
        /// must call `take` with `isReserved`, or `cancelReservation`.
        case starved(place: Int)
        case waiting(place: Int)
    }

    private struct State {
        var limit: Int
        /// The slots of open connections, and the reserved slots.
        var used = 0
        var reserve = ConnectionReserve()
        /// By the place of the loop.
        var demands: [Demand]
        var lastTurn = 0

        var isShort: Bool {
            ConnectionReserve.share(of: self.limit, used: self.used).isShort(adding: 1)
        }

        func admits(_ party: UInt64) -> Bool {
            ConnectionReserve.share(of: self.limit, used: self.used)
                .admits(1, to: self.reserve.holding(of: party))
        }

        mutating func nextTurn() -> Turn? {
            let count = self.demands.count
            let places = (1...count).lazy.map { [lastTurn] in (lastTurn + $0) % count }
            if let place = places.first(where: {
                self.demands[$0].starvedParty.map(self.admits) == true
            }) {
                self.used += 1
                self.lastTurn = place
                return .starved(place: place)
            }
            guard !self.isShort, let place = places.first(where: { self.demands[$0].isWaiting })
            else { return nil }
            self.lastTurn = place
            return .waiting(place: place)
        }
    }

    private let state: Mutex<State>
    private let starves = Atomic(false)

    init(limit: Int, loops: Int) {
        self.state = Mutex(State(limit: limit, demands: Array(repeating: Demand(), count: loops)))
    }

    /// Whether slots are short, and a provider without a connection waits for one on any loop.
    var isStarving: Bool { self.starves.load(ordering: .relaxed) }

    /// Connections above a lower limit stay open until they end.
    func use(limit: Int) { self.change { $0.limit = limit } }

    /// Returns the first of these parties that may take a slot, even one of the reserve.
    func firstAdmitted(of parties: some Sequence<UInt64>) -> UInt64? {
        self.state.withLock { Self.firstAdmitted(of: parties, $0) }
    }

    /// Takes a slot for the first of these parties that may have one, and returns that party.
    ///
    /// - Parameter isReserved: the caller has a `Turn.starved`, whose reservation ends here.
    func take(for parties: some Sequence<UInt64>, isReserved: Bool = false) -> UInt64? {
        self.change { state in
            if isReserved { state.used -= 1 }
            guard let party = Self.firstAdmitted(of: parties, state) else { return nil }
            state.used += 1
            state.reserve.add(1, to: party)
            return party
        }
    }

    func giveBack(of party: UInt64) {
        self.change { state in
            state.used -= 1
            state.reserve.add(-1, to: party)
        }
    }

    func cancelReservation() { self.change { $0.used -= 1 } }

    /// Notes one loop's demand, and returns who may use a free slot. Call it after a slot was given
    /// back, and also after one was refused, or this race would leave a slot unused:
    /// 1 loop A is refused; 2 loop B gives a slot back, and sees no demand; 3 A reports its demand.
    func nextTurn(after demand: Demand, of place: Int) -> Turn? {
        self.change { state in
            state.demands[place] = demand
            return state.nextTurn()
        }
    }

    private static func firstAdmitted(of parties: some Sequence<UInt64>, _ state: State) -> UInt64?
    {
        guard state.used < state.limit else { return nil }
        // A backlog has long runs of one party's mail.
        var refused: UInt64?
        for party in parties where party != refused {
            if state.admits(party) { return party }
            refused = party
        }
        return nil
    }

    private func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        self.state.withLock { state in
            let result = body(&state)
            let isStarving = state.isShort && state.demands.contains { $0.starvedParty != nil }
            self.starves.store(isStarving, ordering: .relaxed)
            return result
        }
    }
}
