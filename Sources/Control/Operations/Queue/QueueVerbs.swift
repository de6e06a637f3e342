// QueueVerbs.swift - applies an operator's action to the queued mail that a filter selects.
//
// Takes     a verb and a filter, on any node.
// Gives     commands for the recipients that the filter names, and what became of them.
// Order     the command is applied first; then lease holders release unstarted deliveries
//           (NodeRecalls). So no lease can be granted in between. After a short wait, deliveries
//           that are still leased are reported as in flight.
// Cost      the queue is walked in slices, so that the node's loop stays free. A client may
//           stop the work between two slices; what has been committed stays done.
// See       MailQueue's Operator, DeferredActions;
//           Docs/Guides/Queue.md.

package import API
package import Cluster
import Directories
package import HTTPServer
import MailQueue
import Networking
import NodeAPI
import Primitives
package import QueueModel

extension QueueService {
    /// Causes that the result of one verb names.
    static let stopsMax = 10

    private enum Recall {
        /// Stop waiting for recalled leases when none has ended for this long.
        static let pause = Duration.milliseconds(500)
        /// The longest total wait for recalled leases.
        static let timeout = Duration.seconds(3)
    }

    /// Does `verb` to all recipients that the filter names, and to no others.
    ///
    /// - Parameters:
    ///   - by: the requester, for the log.
    ///   - progress: gets the number of recipients handled, and may ask for a stop.
    package func act(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, dryRun: Bool, reason: String,
        by: String = "", progress: WorkProgress? = nil
    ) async throws(NodeError) -> ActionDocument {
        // Customers choose the names of their keys, and no name may read as the cause of a hold.
        let name = HoldCause(agent: by) == nil ? by : "\"\(by)\""
        let action = QueueAction(verb: verb, deliveries: [], reason: reason, by: name)
        return switch verb {
        case .hold: try await self.hold(action, on: filter, dryRun: dryRun, progress: progress)
        case .release:
            try await self.release(action, on: filter, dryRun: dryRun, progress: progress)
        case _: try await self.act(action, on: filter, dryRun: dryRun, progress: progress)
        }
    }

    /// - Parameters:
    ///   - action: has no deliveries yet.
    ///   - rule: the standing rule that the action applies, if there is one.
    func act(
        _ action: QueueAction, on filter: QueueFilter, dryRun: Bool, progress: WorkProgress?,
        rule: StandingRule? = nil
    ) async throws(NodeError) -> ActionDocument {
        let verb = action.verb
        if !dryRun {
            try await self.node.awaitCurrentState()
        }
        let pause = rule?.verb == .hold ? await self.pause() : nil
        var result = ActionDocument(isDryRun: dryRun)
        var expiring = 0
        var due = 0
        var stops: [DeliveryStop: Int] = [:]
        let number = await self.node.beginRecalls()
        var charged: String?
        var resumed: Set<String> = []
        do throws(NodeError) {
            var cursor = QueueCursor()
            var last: QueueID?
            while !cursor.isDone, progress?.isStopRequested != true {
                let (found, next) = try await self.node.match(
                    filter, from: cursor, steps: Self.sliceMessages, watch: number)
                try self.keys.refuseRevoked(filter.keyID)
                cursor = next
                expiring += await self.expiring(found, behind: result.recipients ?? 0, under: rule)
                for view in found { result.count(view, after: &last) }
                for view in found where verb == (view.state == .held ? .release : .retry) {
                    if let stop = view.stop { stops[stop, default: 0] += 1 }
                    if view.stop == nil, view.cause == .sourcePaused { charged = view.destination }
                }
                // A rule leaves held mail to whoever has held it, which may be the mail's account.
                let changing = found.filter {
                    rule?.verb != .hold || !$0.isOnHold || pause != nil && $0.heldBy == pause
                }
                for var batch in action.batches(for: changing, resumed: &resumed) where !dryRun {
                    batch.isBySender = filter.isConfined
                    try await self.carryOut(batch, &result)
                }
                if verb == .retry { due += found.count { $0.state == .queued } }
                progress?.report(done: result.recipients ?? 0)
            }
            if !cursor.isDone { result.isStopped = true }
            if !dryRun { await self.awaitRecalled(number, &result) }
        } catch {
            await self.node.endRecalls(number)
            throw error
        }
        await self.node.endRecalls(number)
        // Due mail may have been leased since it was matched.
        due = min(due, result.changed)
        result.changed -= due
        if due > 0 { result.alreadyDue = due }
        // Queued mail keeps the name of an account that has been removed.
        if result.messages == 0, result.isStopped == nil { try self.requireAccount(of: filter) }
        for note in await self.notes(on: stops) { result.add(ReasonDocument(note)) }
        if let charged, !filter.isConfined {
            result.add(ReasonDocument(Self.note(onCharged: charged)))
        }
        if expiring > 0 { result.add(Self.note(onExpiring: expiring, of: result.recipients ?? 0)) }
        return result
    }

    /// Counts the recipients that expire before their turn under a limit, and before its end.
    private func expiring(_ views: [DeliveryView], behind earlier: Int, under rule: StandingRule?)
        async -> Int
    {
        guard let rule, case .rate(let rate)? = rule.order else { return 0 }
        let interval: Double = rate.per.inSeconds / Double(rate.count)
        let longest: Double = rule.duration.inSeconds
        return await self.node.peek { queue, now in
            var ahead = earlier
            var count = 0
            for view in views {
                let wait: Double = min(Double(ahead) * interval, longest)
                ahead += view.indexes.count
                guard let left = WaitPlace.secondsToExpiry(of: view.id, at: now, in: queue.core)
                else { continue }
                if wait > max(0, left) { count += view.indexes.count }
            }
            return count
        }
    }

    private static func note(onExpiring count: Int, of all: Int) -> ReasonDocument {
        ReasonDocument(
            "limited",
            "at this rate, about \(count) of the \(all) queued "
                + "recipients cannot leave before their mail expires, and may bounce",
            "choose a higher rate or a shorter time, or raise the mail's expiry")
    }

    private static func note(onCharged destination: String) -> StatusReason {
        StatusReason(
            .sourcePaused,
            "some of this mail may still wait, because its source addresses are paused or refused",
            remedy: "posthouse why \(shellWord(destination)) shows the cause; posthouse source "
                + "resume ADDRESS ends the wait")
    }

    private func notes(on stops: [DeliveryStop: Int]) async -> [StatusReason] {
        guard !stops.isEmpty else { return [] }
        let throttle = await self.throttleSnapshot()
        return stops.compactMap { stop, count in
            throttle.note(on: stop, deliveries: count).map { (note: $0, count: count) }
        }
        .sorted { ($1.count, $0.note.sentence) < ($0.count, $1.note.sentence) }
        .prefix(Self.stopsMax).map(\.note)
    }

    /// See `NodeAccess.faultyDestinations`.
    package func faultyDestinations() async -> [String] { await self.node.faultyDestinations() }

    /// Retries mail for these destinations now, because their fault may have ended.
    package func retry(_ destinations: [String], by cause: String = "reload") async {
        do throws(NodeError) {
            for name in destinations {
                _ = try await self.act(
                    .retry, QueueFilter(domain: name), dryRun: false, reason: "", by: cause)
            }
        } catch {
            return  // without a leader, the mail waits for its scheduled retry
        }
    }

    func carryOut(
        _ batch: QueueAction, _ result: inout ActionDocument
    ) async throws(NodeError) {
        let answer = try await self.node.propose(
            .admin(batch))
        guard case .changed(let changed, let inFlight) = answer else {
            throw await self.node.error(for: answer)
        }
        result.changed += Int(changed)
        result.inFlight += Int(inFlight)
    }

    /// Waits until all recalled leases have ended or a `Recall` timeout passes.
    private func awaitRecalled(_ number: UInt64, _ result: inout ActionDocument) async {
        let start = SystemClock.bootTime()
        var (news, since) = (0, start)
        while true {
            let state = await self.node.recalls(number)
            let now = SystemClock.bootTime()
            if state.over != news { (news, since) = (state.over, now) }
            if state.open == 0 || now - since >= Recall.pause || now - start >= Recall.timeout {
                result.changed += state.done
                result.inFlight = max(0, result.inFlight - state.over)
                return
            }
            do { try await self.node.pause() } catch { return }
        }
    }
}

extension ActionDocument {
    /// A dry run names this many recipients.
    private static let namedMax = 1000

    package init(isDryRun: Bool) {
        self.init()
        self.messages = 0
        self.recipients = 0
        if isDryRun { self.named = [] }
    }

    mutating func add(_ note: ReasonDocument?) {
        if let note { self.notes = (self.notes ?? []) + [note] }
    }

    /// - Parameter last: the previously counted message.
    mutating func count(_ view: DeliveryView, after last: inout QueueID?) {
        let isNew = last != view.id.message
        last = view.id.message
        self.matched += 1
        if isNew { self.messages? += 1 }
        let room = Self.namedMax - (self.recipients ?? 0)
        self.recipients? += view.recipients.count
        guard self.named != nil else { return }
        if view.state == .leased { self.inFlight += 1 }
        guard room > 0 else { return }
        var message = (isNew ? nil : self.named?.popLast()) ?? Named()
        message.id = view.id.message.text
        message.recipients += view.recipients.prefix(room)
        self.named?.append(message)
    }
}

extension QueueAction {
    /// Returns the commands that apply this action to the deliveries. Only the first delivery of a
    /// destination ends its suspension. Otherwise each slice of a large queue would send mail to a
    /// dead destination again.
    ///
    /// - Parameter resumed: the destinations of the earlier slices.
    func batches(for views: [DeliveryView], resumed: inout Set<String>) -> [QueueAction] {
        var (first, later) = ([DeliveryView](), [DeliveryView]())
        for view in views {
            let letsGo =
                self.verb == .release
                ? view.state == .held
                : self.verb == .retry && [.queued, .deferred].contains(view.state)
            let isLater = letsGo && !resumed.insert(view.destination).inserted
            if isLater { later.append(view) } else { first.append(view) }
        }
        return [(first, false), (later, true)].flatMap { views, keepsSuspensions in
            Self.batches(self.verb, views, reason: self.reason, by: self.by).map { batch in
                var batch = batch
                (batch.rule, batch.keepsSuspensions) = (self.rule, keepsSuspensions)
                return batch
            }
        }
    }

    /// Splits the deliveries into commands that stay within the size limits.
    static func batches(
        _ verb: Verb, _ views: [DeliveryView], reason: String, by: String
    ) -> [QueueAction] {
        var batches: [QueueAction] = []
        var recipients = 0
        for view in views {
            let chosen = view.isWhole ? 0 : view.indexes.count
            let isFull =
                (batches.last?.deliveries.count ?? Self.itemsMax) >= Self.itemsMax
                || recipients + chosen > Self.partRecipientsMax
            if isFull {
                batches.append(QueueAction(verb: verb, deliveries: [], reason: reason, by: by))
                recipients = 0
            }
            let last = batches.count - 1
            if !view.isWhole {
                let index = UInt16(batches[last].deliveries.count)
                batches[last].parts.append(Part(index: index, recipients: view.indexes))
            }
            batches[last].deliveries.append(view.id)
            recipients += chosen
        }
        return batches
    }
}
