// WaitCause.swift - why a delivery is still in the queue.
//
// Never     names a host, a node or other mail, so an account may see it.
// See       Docs/Reference/Events.md#why-mail-waits.

import Primitives

/// The raw values are part of the HTTP interface.
package enum WaitCause: String, Sendable {
    case sending, scheduled, held, retry, unreachable, throttled, turn
    case accountPaused = "account_paused"
    case accountRate = "account_rate"
    case providerPaused = "provider_paused"
    case noSource = "no_source"
}

extension MailQueue {
    /// Of several causes, one that needs a person comes before one that time ends.
    func cause(of slot: UInt32, stop: DeliveryStop?) -> WaitCause {
        let row = self.deliveries[slot]
        let now = self.time.milliseconds
        if row.state == .leased { return .sending }
        if row.state == .held { return .held }
        if row.state == .scheduled { return .scheduled }
        if self.isPaused(slot) { return .accountPaused }
        if case .noAddress = stop { return .noSource }
        if !self.sessions.contains(where: { self.delivers($0) }) { return .noSource }
        if self.destinations[row.destination].suspendedUntil > now { return .unreachable }
        if case .pace = stop { return .providerPaused }
        if row.state == .deferred, row.payload > now { return .retry }
        let sender = self.turns.lanes[row.lane].sender
        if self.turns.senders[sender].sender.hasRate { return .accountRate }
        return stop == nil ? .turn : .throttled
    }
}
