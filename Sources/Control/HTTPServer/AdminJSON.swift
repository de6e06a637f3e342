// AdminJSON.swift - the node's values as documents of the admin interface: ids are strings, times
// RFC 3339 in UTC.

import API
import Cluster
import MailQueue
import NIOCore
import Operations
import Primitives
import SMTP

extension ClusterDocument {
    init(_ status: ClusterStatus) {
        self.init()
        self.status = status.health.rawValue
        self.canLose = status.canLose
        self.leader = status.leader
        self.term = "\(status.term)"
        self.name = status.clusterName
        self.clusterID = Base32.text(status.clusterID.raw)
        self.nodes = status.nodes.map { Node($0) }
        self.queue = status.queue.map { Queue($0) }
        self.rates = Rates(status.rates)
        self.totals = status.totals.map { totals in
            var shown = Totals()
            (shown.accepted, shown.delivered) = (totals.accepted, totals.delivered)
            (shown.deferred, shown.failed) = (totals.deferred, totals.failed)
            return shown
        }
        self.possibleDuplicates = status.possibleDuplicates
        self.alarms = status.alarms.map(\.rawValue)
        self.reasons = status.reasons.map { ReasonDocument($0) }
        self.notes = status.notes.map { ReasonDocument($0) }
        self.rules = status.rules
        self.node = status.node
        self.featureLevel = Int(status.featureLevel)
        self.featureLevelNewest = Int(status.featureLevelNewest)
        self.local.applied = status.applied
        self.local.committed = status.committed
        self.local.voters = status.voters
        self.local.votersReachable = status.votersReachable
        self.local.waitsFor = status.waitsFor
        self.local.leaderlessMilliseconds = status.leaderlessMilliseconds
        (self.zones, self.canLoseZone) = (status.zones, status.canLoseZone)
        for (index, node) in self.nodes.enumerated() {
            self.nodes[index].zone = status.zones?.first { $0.nodes.contains(node.name) }?.name
        }
    }
}

extension ReasonDocument {
    fileprivate init(_ reason: StatusReason) {
        self.init()
        self.label = reason.label.rawValue
        self.node = reason.node
        self.sentence = reason.sentence
        self.remedy = reason.remedy
        if reason.label.isWarning { self.isWarning = true }
    }
}

extension ClusterDocument.Node {
    fileprivate init(_ node: ClusterReport.Node) {
        self.init()
        self.name = node.name
        self.role = node.role
        self.state = node.state.rawValue
        self.isLeader = node.isLeader
        self.lag = node.lag
        self.applied = node.applied
        self.leases = node.leases
        self.sessions.incoming = node.sessionsIn
        self.sessions.outgoing = node.sessionsOut
        self.diskFreeRatio = node.diskFreeRatio
        self.seenMilliseconds = node.seenMilliseconds
        self.address = node.address
        self.lastError = node.lastError
        (self.copies, self.version) = (node.copies, node.version)
        self.featureLevel = node.featureLevel.map { Int($0) }
        self.sending = node.sending.map { sending in
            var shown = ClusterDocument.Sending()
            shown.delivers = sending.delivers
            shown.helo = sending.helo
            shown.sources = sending.sources
            return shown
        }
    }
}

extension ClusterDocument.Queue {
    fileprivate init(_ queue: ClusterReport.Queue) {
        self.init()
        self.messages = queue.messages
        self.recipients = queue.recipients
        self.due = queue.due
        self.leased = queue.leased
        self.deferred = queue.deferred
        self.held = queue.held
        self.scheduled = queue.scheduled
        self.storedBytes = queue.storedBytes
        self.originalBytes = queue.originalBytes
        self.oldestSeconds = queue.oldestSeconds
    }
}

extension ClusterDocument.Rates {
    fileprivate init(_ rates: ClusterReport.Rates) {
        self.init()
        self.accepted = rates.accepted
        self.delivered = rates.delivered
        self.deferred = rates.deferred
        self.bounced = rates.bounced
    }
}

/// A `QueueDocument`, written while the queue is walked.
struct QueueListing {
    private var text = QueueDocument.frame(total: 0).head
    private var isFirst = true
    private var total = 0

    /// - Parameter total: all matches in this slice of the queue, listed or not.
    mutating func add(_ messages: [QueuedMail], _ total: Int) {
        for message in messages {
            if !self.isFirst { self.text.append(UInt8(ascii: ",")) }
            self.isFirst = false
            message.json.write(to: &self.text)
        }
        self.total += total
    }

    mutating func end(isStale: Bool) {
        self.text += QueueDocument.frame(total: self.total, isStale: isStale).tail
        self.text.append(UInt8(ascii: "\n"))
    }

    /// What was written since the last call.
    mutating func takeText() -> ByteBuffer {
        defer { self.text = [] }
        return ByteBuffer(bytes: self.text)
    }
}

extension QueuedMail {
    /// - Parameter queueStart: the wall time of queue time zero.
    init(_ message: MessageView, queueStart: WallTime) {
        self.init()
        self.id = message.queueID.text
        self.from = message.sender
        self.account = message.account
        (self.list, self.isTest) = (message.list, message.isTest)
        self.tags = TagValues(message.tags.all)
        self.size = message.originalBytes
        self.acceptedAt = message.acceptedAt.rfc3339
        self.sendAt = message.sendAt?.rfc3339
        self.expiresAt = message.expiresAt?.rfc3339
        self.deliveries = message.deliveries.map { view in
            var delivery = Delivery(view, queueStart: queueStart)
            if view.state == .scheduled { delivery.nextAttempt = message.sendAt?.rfc3339 }
            return delivery
        }
    }
}

extension QueuedMail.Delivery {
    fileprivate init(_ delivery: DeliveryView, queueStart: WallTime) {
        self.init()
        self.domain = delivery.destination
        self.recipients = delivery.recipients
        self.state = QueueState(delivery.state)?.rawValue
        self.attempts = Int(delivery.attempts)
        self.nextAttempt = delivery.nextAttempt.map { (queueStart + ($0 - .zero)).rfc3339 }
        self.node = delivery.node
        self.lastReply = delivery.lastReplyText
    }
}

extension ActionDocument {
    /// - Parameter isDryRun: if true, the document also lists the matching recipients.
    init(_ result: VerbResult, isDryRun: Bool) {
        self.init()
        self.matched = result.matched
        self.changed = result.changed
        if result.alreadyDue > 0 { self.alreadyDue = result.alreadyDue }
        self.inFlight = result.inFlight
        self.messages = result.messages
        self.recipients = result.recipients
        if !result.notes.isEmpty { self.notes = result.notes.map { ReasonDocument($0) } }
        guard isDryRun else { return }
        self.named = result.named.map { one in
            var named = Named()
            named.id = one.id.text
            named.recipients = one.recipients
            return named
        }
    }
}

extension QueueState {
    /// Nil: no delivery of the queue is in this state.
    init?(_ state: DeliveryState) {
        switch state {
        case .queued: self = .queued
        case .leased: self = .leased
        case .deferred: self = .deferred
        case .held: self = .held
        case .scheduled: self = .scheduled
        case .ended: return nil
        }
    }
}

extension DeliveryState {
    init(_ state: QueueState) {
        self =
            switch state {
            case .queued: .queued
            case .leased: .leased
            case .deferred: .deferred
            case .held, .heldReport: .held
            case .scheduled: .scheduled
            }
    }
}

extension QueueAction.Verb {
    init(_ verb: QueueVerb) {
        self =
            switch verb {
            case .retry: .retry
            case .hold: .hold
            case .release: .release
            case .bounce: .bounce
            case .drop: .drop
            }
    }
}
