// Work.swift - what a driver reads: leased work, body liveness, a node session's leases.

package import Primitives
package import QueueModel
import SMTP
package import Spool

/// What may be done with one node's copy of a body (invariant 3).
package enum BodyState: Equatable, Sendable {
    /// The message is unfinished or owes a report, and this copy is in its placement.
    case live
    /// This node does not know the result of the body's command yet. Keep the copy.
    case unresolved
    /// Safe to delete: the command is resolved, and this copy is not live.
    case garbage
}

extension MailQueue {
    /// Nil: no such delivery, or it is not leased. `Scheduler.work` adds `Throttling.opinion`.
    package func work(_ id: DeliveryID) -> DeliveryWork? {
        let slot = self.core.slot(of: id)
        guard slot != Slot.none, self.core[slot].state == .leased else { return nil }
        let row = self.core[slot]
        let contents = self.core.messages[row.message].head
        let recipients = self.core.pendingEntries(of: slot)
        let timing = contents.timing
        var work = DeliveryWork(
            id: id, attempt: row.attempts + 1,
            destination: self.core.destinations[row.destination].name,
            group: self.core.group(of: slot), envelope: contents.envelope, recipients: recipients,
            originalBytes: contents.originalBytes, acceptedAt: timing.start,
            holders: self.core.holders(at: row.message))
        work.throttling = self.throttling(of: slot, recipient: recipients.first?.index)
        work.client = self.client(ofDelivery: slot, contents)
        if timing.end != nil, self.copies(in: slot).count < recipients.count {
            work.limit = timing.end
        }
        work.receivedFrom = contents.receivedFrom
        work.isReport = self.core.messages[row.message].flags.contains(.isReport)
        work.survivesFailure =
            self.core.messages[row.message].isPostmasterReport
            || self.core.messages[row.message].isReportToSender(at: self.level)
        return work
    }

    private func throttling(of slot: UInt32, recipient: UInt16?) -> Throttling {
        let row = self.core[slot]
        let provider = self.core.destinations[row.destination].provider
        var throttling = Throttling()
        throttling.provider = self.core.destinations[provider].name
        throttling.window = UInt32(clamping: self.core.window(of: provider))
        let sender = self.core.sender(ofLane: row.lane)
        throttling.sender = sender.number
        let platform = self.core.turns.senders[self.core.turns.lanes[row.lane].sender].platform
        if !platform.isEmpty {
            throttling.platform = max(1, UInt32(truncatingIfNeeded: StableHash.of(platform)))
        }
        throttling.isBulk = sender.stream == .bulk
        throttling.pool = self.sendingPool(
            for: self.core.pool(ofLane: row.lane), to: throttling.provider,
            isBulk: throttling.isBulk,
            at: self.time)
        throttling.weight = sender.weight
        throttling.ruledProviders = self.ruledProviders(of: slot)
        let verdict = recipient.map { self.core.messages[row.message].verdict(Int($0)) } ?? 0
        if verdict != 0, let last = self.core.verdicts[verdict] {
            throttling.earlier = (self.bindingVerdict(of: slot) ?? last).facts
            // A node may copy these facts into a later deferral, which must count as an attempt.
            for fact in [VerdictFact.waitsFor, .waitsUntil] {
                throttling.earlier[number: fact] = nil
            }
            // The delivery's other recipients may have other providers.
            throttling.earlier[text: .provider] = nil
        }
        // The mail has come to another node because no sound one has its address.
        if let source = throttling.earlier[text: .source], IPAddress(source) != nil,
            !self.roster.sources(ofNode: Int(row.lastNode), in: throttling.pool).contains(source)
        {
            throttling.earlier[text: .source] = nil
        }
        return throttling
    }

    /// Nil: no such report, or it is not leased.
    package func reportWork(_ id: ReportID) -> ReportWork? {
        guard let found = self.core.findReport(id), found.row.session != .none else { return nil }
        let contents = self.core.messages[found.message].contents
        let group = self.group(of: found.row, in: found.message)
        let content =
            group.isEmpty
            ? found.row.content.unpacked
            : OwedReport(
                lines: group.flatMap { self.core.findReport($0)?.row.content.lines ?? [] },
                kind: .sender
            )
        let expiry =
            contents.timing.start
            + self.core.lifetime(of: found.message, contents.envelope, in: content)
        var work = ReportWork(
            id: id, content: content, original: contents.envelope,
            originalBytes: contents.originalBytes, acceptedAt: contents.acceptedAt,
            expiresAt: min(expiry, contents.timing.end ?? expiry),
            holders: self.core.holders(at: found.message))
        work.client = self.core.client(of: found.message, contents.envelope)
        work.suppressedMessages = group.isEmpty ? nil : group.count
        return work
    }

    /// What the routes know of a delivery.
    func client(ofDelivery slot: UInt32, _ head: StaticPart.Head) -> RouteClient {
        let row = self.core[slot]
        var client = RouteClient(
            head.envelope, receivedFrom: head.receivedFrom, bytes: head.originalBytes,
            isReport: self.core.messages[row.message].flags.contains(.isReport))
        client.move = self.move(of: slot)
        client.provider = self.core.destinations[row.destination].group.provider
        return client
    }

    /// The node session's leased deliveries, ascending. Also works during a hold-down.
    package func leases(of session: SessionID) -> [DeliveryID] {
        guard let index = self.roster.sessionIndex(of: session) else { return [] }
        return self.core.leaseSlots(of: self.roster.sessions[index]).map(self.core.id).sorted()
    }

    /// Who holds the delivery's lease; nil: nobody, or there is no such delivery.
    package func holder(of id: DeliveryID) -> SessionID? {
        let slot = self.core.slot(of: id)
        guard slot != Slot.none, self.core[slot].state == .leased else { return nil }
        return SessionID(raw: self.core[slot].payload)
    }

    /// Who has the body of an unfinished message; nil: there is no such message.
    package func holders(of message: QueueID) -> [Holder]? {
        let slot = self.core.find(message)
        return slot == Slot.none ? nil : self.core.holders(at: slot)
    }

    /// Whether the message exists and has pending recipients.
    package func hasPending(_ message: QueueID) -> Bool {
        let slot = self.core.find(message)
        return slot != Slot.none && self.core.messages[slot].liveDeliveries > 0
    }

    package func hasSeveralDeliveries(_ message: QueueID) -> Bool {
        let slot = self.core.find(message)
        return slot != Slot.none && self.core.messages[slot].liveDeliveries > 1
    }

    /// Decides from the applied state whether the body under `queueID` on `holder` is garbage.
    package func bodyState(_ queueID: QueueID, on holder: Holder) -> BodyState {
        if self.core.liveMessage(queueID, on: holder) != Slot.none { return .live }
        // The accepting node may still name this node as a holder.
        if self.awaitsConfirmation(queueID) { return .unresolved }
        return self.isResolved(queueID) ? .garbage : .unresolved
    }

    /// Whether the command is resolved: no future entry can make the body under `queueID` live.
    package func isResolved(_ queueID: QueueID) -> Bool {
        // A session above the applied index may be opened by an entry that is not applied yet.
        guard queueID.session.raw <= self.applied else { return false }
        guard let index = self.roster.openSessionIndex(of: queueID.session) else { return true }
        switch self.roster.sessions[index].results.lookup(queueID.sequence) {
        case .known, .acknowledged: return true
        case .fresh, .outside: return false
        }
    }
}
