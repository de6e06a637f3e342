// Event.swift - one thing that happened to one recipient, and its document.
//
// See       Docs/Reference/Events.md. Members may be added; none may change.

package import API
package import Primitives
package import QueueModel
import SMTP

package struct Event: Hashable, Sendable {
    package var cluster: ClusterID
    /// The index of the log entry.
    package var index: UInt64
    package var kind: EventKind
    package var time: WallTime
    /// The node that proposed the entry; empty for the leader's own commands.
    package var node: NodeName
    package var id: QueueID
    package var messageID: String
    package var sender: String
    /// Empty, like all of `message`, if the message had left the queue.
    package var address: String
    /// The address before an alias; "" if it is the same.
    package var original = ""
    package var message: MessageDetails
    package var details: EventDetails
    package var nextAttempt: WallTime?

    /// The same on all nodes and in all versions.
    package var eventID: String {
        "\(Base32.text(self.cluster.raw)).\(Base32.text(self.index)).\(self.id.text)."
            + "\(self.details.recipient).\(self.kind.label)"
    }

    /// The recipient is simulated, so the event says nothing about real mail.
    package var isTest: Bool { self.message.simulation?.result(for: self.address) != nil }

    /// The address in From; nil if it is not known.
    package var author: String? { self.message.author.map { $0.isEmpty ? self.sender : $0 } }

    /// The envelope's sender, and the other addresses that the message is from.
    var senders: [String] {
        [self.sender, self.author, self.message.givenSender].compactMap { $0 }
    }

    package func subject(for access: SubjectAccess) -> String? {
        access.includes(isTest: self.message.simulation == .all) ? self.message.subject : nil
    }

    package func authorName(for access: SubjectAccess) -> String? {
        access.includes(isTest: self.message.simulation == .all) ? self.message.authorName : nil
    }

    /// Nil if the event is about no message, or if too little is known of that.
    var stream: MailStream? {
        self.message.recipients > 0 || self.message.isBulk ? self.message.stream : nil
    }

    /// The recipient's domain, or the one that was verified or lost.
    var domain: String {
        self.kind.isAboutAccount
            ? String(self.sender.dropFirst()) : String(Recipient(address: self.address).domain)
    }
}

extension EventDocument {
    /// Without the subject.
    package init(_ event: Event) {
        self.init()
        self.kind = event.kind.label
        self.eventID = event.eventID
        self.sequence = Self.known(event.details.sequence)
        self.isFinal = event.kind.isFinal
        self.time = event.time.rfc3339
        self.cluster = Base32.text(event.cluster.raw)
        self.node = Self.known(event.node)
        self.by = Self.known(event.details.by)
        self.reason = Self.known(event.details.reason)
        self.describeRelation(of: event)
        guard !event.kind.isAboutAccount else {
            self.account = Self.known(event.message.account.name)
            self.domain = Self.known(event.domain)
            self.expiresAt = event.message.timing?.end?.rfc3339
            self.stream = event.message.streamMark.map { _ in event.message.stream.rawValue }
            return
        }
        self.describeMessage(of: event)
        self.describeAttempt(of: event)
    }

    private mutating func describeRelation(of event: Event) {
        guard let other = Self.known(event.details.related) else { return }
        switch event.kind {
        case .repeated:
            (self.otherID, self.reason) = (other, "The client's retry \(other) was dropped")
        case .dropped:
            (self.otherID, self.reason) = (other, "A client's retry of message \(other)")
        case _: self.reportID = other
        }
    }

    private mutating func describeMessage(of event: Event) {
        let (message, isKnown) = (event.message, event.message.recipients > 0)
        let origin = MessageOrigin(text: message.client)
        self.id = event.id.text
        self.outwardID = message.furtherFacts.acceptingCluster.map { event.id.outwardText(in: $0) }
        self.messageID = Self.known(event.messageID)
        self.from = isKnown || !event.sender.isEmpty ? event.sender : nil
        self.headerFrom = event.author
        self.resendOf = message.resendOf
        self.originalFrom = message.givenSender
        self.to = Self.known(event.address)
        self.originalTo = Self.known(event.original)
        self.domain = Self.known(event.domain)
        self.recipient = event.details.recipient
        self.recipients = Self.known(message.recipients)
        self.size = Self.known(message.bytes)
        self.acceptedAt = isKnown && event.kind != .refused ? message.acceptedAt.rfc3339 : nil
        self.sendAt = message.timing.flatMap { $0.isScheduled ? $0.start.rfc3339 : nil }
        self.expiresAt = message.timing?.end?.rfc3339
        self.client.ip = origin?.address?.description
        (self.client.wayIn, self.client.localUser) = (origin?.wayIn.rawValue, origin?.localUser)
        self.client.user = Self.known(message.user)
        self.account = Self.known(message.account.name)
        self.meta = Self.meta(message.meta)
        self.tags = TagValues(message.tags.all)
        self.isReport = message.isReport
        self.isIncoming = message.isIncoming
        self.list = Self.known(message.list)
        self.stream = event.stream?.rawValue
        self.isTest = event.isTest
    }

    static func meta(_ text: String) -> JSON {
        guard !text.isEmpty else { return .null }
        do {
            return try JSON.parse(Array(text.utf8), depthLimit: JSON.embeddedDepthLimit)
        } catch {
            // Earlier releases accepted deeper values. As text, they spoil no answer.
            return .text(text)
        }
    }

    private mutating func describeAttempt(of event: Event) {
        let (facts, verdict) = (event.details.facts, event.details.verdict)
        self.attempt = Self.known(event.details.attempt)
        self.provider = facts[text: .provider]
        self.source.pool = facts[text: .pool] ?? Self.known(event.message.pool)
        self.source.ip = facts.sourceAddress
        self.source.localIP = facts[text: .localAddress]
        self.tlsFallback = facts[text: .tlsFallback]
        self.nextHost.host = verdict?.remoteHost
        self.nextHost.ip = facts[text: .address]
        self.tls = facts[text: .tls].map { version in
            var tls = TLS()
            tls.version = version
            tls.verified = facts[text: .tlsCheck]
            tls.cipher = facts[text: .cipher]
            tls.certificate = Self.certificate(in: facts)
            return tls
        }
        if self.tls == nil { self.failedCertificate = Self.certificate(in: facts) }
        self.dkim = facts[text: .dkim]
        self.reply = verdict.map { verdict in
            var reply = Reply()
            reply.code = Int(verdict.reply.code)
            reply.enhanced = verdict.reply.enhanced.map { "\($0)" }
            reply.text = verdict.reply.lines.joined(separator: "\n")
            return reply
        }
        self.replyClass = verdict?.replyClass?.label
        self.scope = verdict?.scope?.label
        if event.message.recipients > 0, event.kind != .refused {
            let start = event.message.timing?.start ?? event.message.acceptedAt
            self.times.queued = max(0, (event.time - start).inMilliseconds)
        }
        self.times.total = facts[number: .milliseconds].map { Int64(clamping: $0) }
        self.nextAttempt = event.nextAttempt?.rfc3339
    }

    private static func certificate(in facts: Facts<AttemptFact>) -> Certificate? {
        guard let hash = facts[bytes: .certificateHash] else { return nil }
        let seconds = Int64(min(facts[number: .certificateExpiry] ?? 0, 1 << 40))
        var certificate = Certificate()
        certificate.name = facts[text: .certificateName] ?? ""
        certificate.issuer = facts[text: .certificateIssuer] ?? ""
        certificate.expiresAt = WallTime(milliseconds: seconds * 1000).rfc3339
        certificate.sha256 = hash.hexDigits
        return certificate
    }

    private static func known(_ value: String) -> String? { value.isEmpty ? nil : value }

    private static func known(_ value: some BinaryInteger) -> Int? {
        value == 0 ? nil : Int(clamping: value)
    }
}

extension GapDocument {
    package init(_ gap: Gap, of cluster: ClusterID) {
        self.init()
        let cursors = [gap.range.after, gap.range.last].map {
            EventCursor(cluster: cluster, position: EventPosition(index: $0)).text
        }
        (self.after, self.until) = (cursors[0], cursors[1])
        (self.fromTime, self.untilTime) = (gap.from?.rfc3339, gap.until?.rfc3339)
        self.reason = gap.isFirst ? "too_old" : "lost"
    }
}

extension EventsDocument {
    package init(_ page: EventPage, of cluster: ClusterID) {
        self.init()
        self.events = page.events.map(EventDocument.init)
        self.gaps = page.gaps.map { GapDocument($0, of: cluster) }
        self.next = EventCursor(cluster: cluster, position: page.next).text
        self.hasMore = !page.isAtEnd
    }
}
