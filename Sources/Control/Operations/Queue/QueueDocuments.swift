// QueueDocuments.swift - queued mail and the results of actions as documents of the HTTP interface.

import API
import Directories
import MailQueue
import NIOCore
import Primitives
import QueueModel
import SMTP
import Settings

/// A `QueueDocument` or its CSV, written while the queue is walked.
struct QueueListing {
    private let isCSV: Bool
    private var text: [UInt8]
    private var listed = 0
    private var total = 0

    init(isCSV: Bool = false) {
        self.isCSV = isCSV
        self.text = isCSV ? Array(MailCSV.queueHeader.utf8) : QueueDocument.frame(total: 0).head
    }

    /// - Parameter total: all matches in this slice of the queue, listed or not.
    mutating func add(_ messages: [QueuedMail], _ total: Int) {
        guard !self.isCSV else {
            self.text += MailCSV.lines(messages).utf8
            return
        }
        for message in messages {
            if self.listed > 0 { self.text.append(UInt8(ascii: ",")) }
            self.listed += 1
            message.json.write(to: &self.text)
        }
        self.total += total
    }

    /// - Parameter last: the `order` of the last message that was listed.
    mutating func end(isStale: Bool, last: UInt64 = 0, note: ReasonDocument? = nil) {
        guard !self.isCSV else { return }
        let next = last > 0 && self.total > self.listed ? Base32.text(last) : nil
        self.text +=
            QueueDocument.frame(total: self.total, isStale: isStale, next: next, note: note).tail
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
    init(_ message: MessageView, queueStart: WallTime, subjects: SubjectAccess = .noMail) {
        self.init()
        self.id = message.queueID.text
        self.from = message.sender
        self.headerFrom = message.facts[text: .author].map { $0.isEmpty ? message.sender : $0 }
        if subjects.includes(isTest: message.isTest) {
            self.subject = message.facts[text: .subject]
        }
        self.account = message.account
        (self.list, self.isTest) = (message.facts[text: .list], message.isTest)
        self.stream = message.facts.stream.rawValue
        self.tags = TagValues(MessageTags(text: message.facts[text: .tags] ?? "").all)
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
        self.cause = delivery.cause?.rawValue
        self.heldBy = delivery.heldBy?.text
        self.attempts = Int(delivery.attempts)
        self.nextAttempt = delivery.nextAttempt.map { (queueStart + ($0 - .zero)).rfc3339 }
        self.node = delivery.node
        self.lastReply = delivery.lastReplyText
        guard !delivery.rules.isEmpty else { return }
        self.rules = delivery.rules.map { rule in
            var applied = AppliedRule()
            applied.id = String(rule.id)
            applied.steering = SteeringDocument(order: rule.order)
            return applied
        }
    }
}

extension SteeringDocument {
    init(order: SteeringOrder) {
        self.init()
        switch order {
        case .pool(let name): self.toPool = name
        case .route(let name, _): self.toRoute = name
        case .rate(let rate): self.rate = rate.text
        }
    }
}

extension ReasonDocument {
    init(_ label: String, _ sentence: String, _ remedy: String) {
        self.init()
        self.label = label
        self.sentence = sentence
        self.remedy = remedy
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

extension QueueAction.Verb {
    init(_ verb: QueueVerb) {
        self =
            switch verb {
            case .retry, .rewrite: .retry
            case .hold: .hold
            case .release: .release
            case .bounce: .bounce
            case .drop: .drop
            case .move: .move
            case .limit: .limit
            }
    }
}
