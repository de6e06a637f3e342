// EventStore+Queued.swift - searches the queued mail whose events this store lacks.
//
// The caller turns that mail into entries, one slice at a time (MailQueue's QueuedEvents). They are
// searched like one more block, by the same rules of access. A recipient that has a stored
// outcome in the searched period is left out, since that event finds it.

package import Primitives
import QueueModel

extension EventStore {
    /// Mail that was queued up to this log index may have no events here.
    package var lastMissingIndex: UInt64 {
        self.extent(since: nil).gaps.reduce(self.floor) { max($0, $1.range.last) }
    }

    /// Adds the rows of one slice of the queue to a search that has reached `queuePosition`.
    ///
    /// - Parameters:
    ///   - rest: the log index of the newest message after the slice, or 0.
    ///   - mustPause: asked after each recipient. The caller then passes the same slice again.
    package func advance(
        _ given: MailSearch, overQueued entries: [UInt8], rest: UInt64, mustPause: () -> Bool
    ) throws(HistoryFault) -> (search: MailSearch, isSliceDone: Bool) {
        var search = given
        let block = Block(range: IndexRange(after: rest, last: .max), entries: entries)
        let candidates = try self.repairing {
            given.wants(.accepted) ? try given.candidates(in: block) : []
        }
        for (position, found) in candidates.reversed() {
            var records = found
            if let event = try self.repairing({ try records.event(of: self.cluster) }),
                search.matches(event), try self.isMissing(event, in: search.period)
            {
                search.add(event, bytes: 0)
            }
            search.pass(position, at: 0)
            if search.isFull || mustPause() { return (search, false) }
        }
        search.pass(EventPosition(index: rest), at: 0)
        if rest == 0 { search.endPhase() }
        return (search, true)
    }

    private func isMissing(_ event: Event, in period: ClosedRange<Int64>) throws(HistoryFault)
        -> Bool
    {
        try self.events(of: event.id, recipient: event.details.recipient) {
            $0.message.acceptedAt == event.message.acceptedAt
                && period.contains($0.time.milliseconds) && EventKind.outcomes.contains($0.kind)
        }.isEmpty
    }
}

extension Search {
    /// Takes one slice of the queue, after all stored events.
    package mutating func take(queued entries: [UInt8], of cluster: ClusterID) throws(HistoryFault)
    {
        do {
            let block = Block(range: IndexRange(after: 0, last: .max), entries: entries)
            try self.take(block, of: cluster, isQueued: true)
        } catch {
            throw HistoryFault(reason: "\(error)")
        }
    }
}
