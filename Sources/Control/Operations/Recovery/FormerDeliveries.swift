// FormerDeliveries.swift - drops held recipients that the cluster before a recovery had delivered.
//
// Why       a restore leaves out what its own node's history shows (EndedMail.swift), but a
//           newer history may be found afterwards, on another disk.
// Never     drops a recipient without a `delivered` event of the same queue id, address and time of
//           acceptance. Another cluster may have used the same queue id.

import Cluster
import HTTPServer
import History
import MailQueue
import Primitives
import QueueModel

extension RecoveryService {
    /// - Returns: the recipients that were dropped, or would be; and whether the client has
    ///   stopped the work before its end.
    func dropDelivered(
        _ filter: QueueFilter, dryRun: Bool, by: String, progress: WorkProgress
    ) async throws(NodeError) -> (count: Int, isStopped: Bool) {
        var (held, cursor, count) = (filter, QueueCursor(), 0)
        guard filter.state == nil || filter.state == .held else { return (0, false) }
        held.state = .held
        while !cursor.isDone, !progress.isStopRequested {
            let (messages, _, next) = try await self.queue.list(held, limit: .max, from: cursor)
            cursor = next
            let delivered: [QueueID: [Event]]
            do {
                let ids = messages.map(\.queueID)
                let events = try await self.formerEnds(ids)
                delivered = Dictionary(grouping: events, by: \.id)
            } catch {
                throw .conflict("the history is off, or not all of it can be read; see the log")
            }
            let views = messages.flatMap {
                Self.deliveries(of: $0, in: delivered[$0.queueID] ?? [])
            }
            count += views.reduce(0) { $0 + $1.indexes.count }
            let reason = "Delivered before the recovery"
            for batch in dryRun ? [] : QueueAction.batches(.drop, views, reason: reason, by: by) {
                let answer = try await self.node.propose(.admin(batch))
                guard case .changed = answer else { throw await self.node.error(for: answer) }
            }
            progress.report(done: count)
        }
        return (count, !cursor.isDone)
    }

    private static func deliveries(of message: MessageView, in events: [Event]) -> [DeliveryView] {
        let addresses = Event.addresses(
            in: events.filter { $0.kind == .delivered }, acceptedAt: message.acceptedAt)
        return message.deliveries.compactMap { whole in
            var view = whole
            view.indexes = zip(whole.indexes, whole.recipients).filter { addresses.contains($1) }
                .map { $0.0 }
            view.isWhole = whole.isWhole && view.indexes.count == whole.indexes.count
            return view.indexes.isEmpty ? nil : view
        }
    }
}

extension Event {
    /// The recipients of those events of one queue id that belong to the message of this time.
    static func addresses(in events: [Event], acceptedAt: WallTime) -> Set<String> {
        Set(events.filter { $0.message.acceptedAt == acceptedAt }.map(\.address))
    }
}
