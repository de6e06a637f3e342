// Counting.swift - adds each event to the statistics, in the entry that makes it.
//
// Gives     the same numbers on every node, whether or not it records events.
// Cost      runs for every recipient: it reads the message's row in place, and makes one lookup.
// See       Statistics, Folding, Brake; Docs/Internals/History.md#statistics.

import Primitives
import QueueModel
import SMTP

/// What counting needs of a `StaticPart`, with texts as ranges of its blob.
private struct CountedHead {
    var start = WallTime(milliseconds: 0)
    var sender = 0..<0, account = 0..<0, roles = 0..<0, list = 0..<0
    var user = 0..<0
    var accountIndex: UInt64 = 0
    var hasSimulation = false
    private var simulation: Simulation?
    private var mark: StreamMark?

    var stream: MailStream {
        MailStream(
            isBulk: self.mark.map { $0 == .bulk } ?? !self.list.isEmpty, simulation: self.simulation
        )
    }

    init(_ row: borrowing MessageRow) {
        let spans = row.spans
        let blob = row.blob
        self.start = WallTime(milliseconds: Int64(clamping: spans.acceptedAt))
        self.sender = spans.sender
        self.user = spans.user
        row.visitFacts(in: spans.facts) { tag, span, _ throws(CodecError) in
            switch MessageFact(rawValue: tag) {
            case .account: self.account = span
            case .recipientRoles: self.roles = span
            case .simulation:
                self.hasSimulation = true
                self.simulation = Simulation(rawValue: try Self.number(blob, span))
            case .list: self.list = span
            case .stream: self.mark = StreamMark(rawValue: try Self.number(blob, span))
            case .customerIndex: self.accountIndex = try Self.number(blob, span)
            case .sendAt:
                let asked = Int64(clamping: try Self.number(blob, span))
                self.start = max(self.start, WallTime(milliseconds: asked))
            case _: break
            }
        }
    }

    func begin(
        _ key: inout BatchKey, of row: borrowing MessageRow, _ blob: UnsafeRawBufferPointer,
        isCopy: Bool
    ) {
        let sender = blob.part(self.sender)
        if row.isIncoming {
            key.beginIncoming(sender: row.flags.contains(.isReport) ? nil : sender)
        } else {
            let account = blob.part(isCopy ? 0..<0 : self.account)
            key.begin(account: account, storedIndex: self.accountIndex, sender: sender)
        }
    }

    private static func number(_ blob: [UInt8], _ span: Range<Int>) throws(CodecError) -> UInt64 {
        var reader = ByteReader(blob, range: span)
        return try reader.varint()
    }
}

extension MessageRow {
    /// The name is in lower case, as in a `BatchKey`. It is empty without an account.
    var accountName: String {
        let head = CountedHead(self)
        return String(decoding: self.blob[head.account].map(Syntax.lower), as: UTF8.self)
    }

    /// Returns whether a `[[copy]]` rule has added this recipient. The sender must not learn of it.
    func isCopy(_ recipient: Int) -> Bool {
        let roles = CountedHead(self).roles
        return !roles.isEmpty && RecipientRoles.role(at: recipient, in: self.blob[roles]) == .copy
    }

    /// Writes the key under which a delivery to this provider would be counted, without a source
    /// address. Returns false for test mail.
    func writeKey(to key: inout BatchKey, provider: String) -> Bool {
        let head = CountedHead(self)
        var provider = provider
        self.blob.withUnsafeBytes { blob in
            head.begin(&key, of: self, blob, isCopy: false)
            provider.withUTF8 { key.add(name: UnsafeRawBufferPointer($0)) }
            key.add(name: blob.part(0..<0))
            key.add(head.stream)
            key.add(name: blob.part(head.list))
        }
        return head.stream != .test
    }
}

extension Statistics {
    /// Call at the start of each entry.
    mutating func setStatisticsClock(_ wall: WallTime?, time: QueueTime, level: UInt8) {
        guard let wall, level >= FeatureLevel.statistics else { return }
        self.clockOffset = wall.milliseconds &- Int64(clamping: time.milliseconds)
    }

    /// An event of a queued message.
    mutating func count(
        _ kind: EventKind, _ recipient: Int, of message: MessageRow, to destination: String,
        _ details: borrowing EventDetails, in records: inout ClusterRecords
    ) {
        guard let now = records.wallTime,
            var event = CountedEvent(kind, details.verdict, details.facts)
        else { return }
        let blob = message.blob
        let head = CountedHead(message)
        event.since = head.start
        event.stream = head.stream
        event.isTest = head.hasSimulation && self.isSimulated(recipient, of: message)
        let isCopy =
            !head.roles.isEmpty && RecipientRoles.role(at: recipient, in: blob[head.roles]) == .copy
        event.isIncoming = message.isIncoming
        let attempt = details.facts
        blob.withUnsafeBytes { blob in
            head.begin(&self.key, of: message, blob, isCopy: isCopy)
            self.count(&event, attempt: attempt, list: blob.part(head.list), at: now, in: &records)
        }
        if event.isAnswer, details.verdict?.facts.has(.spamRulings) == true,
            let verdict = details.verdict
        {
            self.brake.applySpamRulings(of: verdict, from: event.provider, at: now, in: &records)
        }
        guard !event.isTest, !isCopy else { return }
        // The account chooses where the reports about its mail go, and strangers where theirs goes.
        if event.measure == .delivered, !event.isIncoming, !head.sender.isEmpty {
            self.brake.spam.addDelivery(of: event.owner, at: event.provider)
        }
        if event.measure == .accepted, !head.user.isEmpty {
            blob.withUnsafeBytes {
                self.brake.countRecipient(ofUser: $0.part(head.user), at: now, in: &records)
            }
        }
        let isOwnerInKey = event.measure == .accepted && !event.isIncoming
        let account = isOwnerInKey ? self.key.owner : event.owner
        self.recent.noteRecent(
            event.measure, recipient, of: message, to: destination, account: account.name, details,
            time: records.time)
    }

    /// Scheduled mail is recent from its time on.
    mutating func noteStart(of row: MessageRow, in records: ClusterRecords) {
        let head = CountedHead(row)
        guard records.wallTime != nil, !head.hasSimulation else { return }
        let account = row.accountName
        for recipient in 0..<row.recipientCount where row.status(recipient) == .pending {
            if row.isCopy(recipient) { continue }
            self.recent.noteRecent(
                .accepted, recipient, of: row, to: "", account: account, EventDetails(),
                time: records.time)
        }
    }

    mutating func count(_ late: LateEvent, in records: inout ClusterRecords) {
        let (copy, message) = (late.copy, late.copy.message)
        guard let now = records.wallTime,
            var event = CountedEvent(late.kind, late.verdict, copy.attempt)
        else { return }
        let sent = max(copy.deliveredAt, message.timing?.start ?? message.acceptedAt)
        event.since = sent.milliseconds > 0 ? sent : nil
        event.reporter = BrakeRecord.Reporter.id(late.kind, of: copy.address)
        event.isTest = message.simulation?.result(for: copy.address) != nil
        let account = message.roles[copy.recipient] == .copy ? [] : Array(copy.account.name.utf8)
        account.withUnsafeBytes { account in
            Array(copy.sender.utf8).withUnsafeBytes { sender in
                if message.isIncoming { return self.key.beginIncoming(sender: sender) }
                self.key.begin(
                    account: account, storedIndex: copy.account.storedIndex, sender: sender)
            }
        }
        event.isIncoming = message.isIncoming
        event.stream = message.stream
        event.isStreamKnown = message.recipients > 0 || message.isBulk
        Array(message.list.utf8).withUnsafeBytes {
            self.count(&event, attempt: copy.attempt, list: $0, at: now, in: &records)
        }
    }

    private mutating func isSimulated(_ recipient: Int, of message: MessageRow) -> Bool {
        let id = message.queueID
        if self.simulated?.message != id {
            let envelope = message.contents.envelope
            let simulation = envelope.simulation
            self.simulated = (
                id, envelope.recipients.map { simulation?.result(for: $0.address) != nil }
            )
        }
        return self.simulated?.recipients[recipient] ?? false
    }

    /// Call after `BatchKey.begin`.
    private mutating func count(
        _ event: inout CountedEvent, attempt: Facts<AttemptFact>, list: UnsafeRawBufferPointer,
        at now: WallTime, in records: inout ClusterRecords
    ) {
        self.prepareBatch(for: now, in: &records)
        attempt.withBytes(of: .provider) { self.key.add(name: $0) }
        attempt.withBytes(of: attempt.has(.source) ? .source : .publicAddress) {
            self.key.add(name: $0)
        }
        if records.level >= FeatureLevel.streams {
            self.key.add(event.stream)
            self.key.add(name: list)
        }
        let place = self.batch.place(of: self.key)
        let countsForBrake = !event.isTest && !event.isIncoming && event.measure != .accepted
        if countsForBrake { event.owner = self.key.owner }
        if countsForBrake { self.brake.recordForBrake(&event, at: now, in: &records) }
        self.batch.tallies[place].add(event, at: now)
    }
}
