// CommandCodec.swift - the encoding of commands, for log entries and forwarding to the leader.
//
// Format    u8 feature level, u8 kind, bool + origin (session, sequence, ranges), then the kind's
//           fields in the order written below. Numbers are varints unless stated otherwise. A later
//           feature level appends its new fields.
// Limits    every count is bounded; any bytes give a command or an error.

package import Primitives
import SMTP
import Spool
import Tables

extension Command {
    /// Pairs with `init(from:)`.
    package func encode(into writer: inout ByteWriter) {
        writer.u8(self.level)
        writer.u8(self.action.kind.rawValue)
        writer.bool(self.origin != nil)
        if let origin {
            writer.varint(origin.session.raw)
            writer.varint(origin.sequence)
            writer.varint(origin.acknowledged.count)
            for range in origin.acknowledged {
                writer.varint(range.lowerBound)
                writer.varint(range.upperBound - range.lowerBound)
            }
        }
        self.encodeAction(into: &writer)
    }

    private func encodeAction(into writer: inout ByteWriter) {
        switch self.action {
        case .openSession(let open): open.encode(at: self.level, into: &writer)
        case .closeSession, .tick: break
        case .change(let batch): batch.encode(into: &writer)
        case .suppress(let change): change.encode(into: &writer)
        case .moveWebhook(let webhook): webhook.encode(into: &writer)
        case .refusals(let all): writer.list(all)
        case .expireSession(let session, let keeping):
            writer.varint(session.raw)
            if self.level >= FeatureLevel.keptLeases { writer.milliseconds(keeping) }
        case .enqueue(let message): message.encode(into: &writer)
        case .outcome(let outcome): outcome.encode(into: &writer)
        case .giveBack(let deliveries, let reports, let facts):
            writer.list(deliveries)
            writer.list(reports)
            if self.level >= FeatureLevel.transcripts { facts.encode(into: &writer) }
        case .grant(let grant): self.encode(grant, into: &writer)
        case .suspend(let destination, let reply):
            writer.string(destination)
            reply.encode(into: &writer)
        case .clearSuspension(let destination): writer.string(destination)
        case .cancel(let queueID), .bodyLost(let queueID): queueID.encode(into: &writer)
        case .report(let report, let message):
            report.encode(into: &writer)
            message.encode(into: &writer)
        case .waiveReport(let report): report.encode(into: &writer)
        case .admin(let admin): self.encodeAdmin(admin, into: &writer)
        case .setRule(let rule): rule.encode(into: &writer)
        case .cancelRule(let id): writer.varint(id)
        case .expire(let deliveries): writer.list(deliveries)
        case .keepTime(let wall, let deliveries):
            writer.moment(wall)
            writer.list(deliveries)
        case .withdraw(let queueID, let by):
            queueID.encode(into: &writer)
            writer.string(by)
        case .erase(let step): step.encode(at: self.level, into: &writer)
        case .lateEvent(let event): event.encode(into: &writer)
        case .decideSpam(let decisions): writer.list(decisions)
        case .replies(let report): report.encode(into: &writer)
        case .settings(let settings): settings.encode(into: &writer)
        case .drain(let node, let draining):
            writer.string(node)
            writer.bool(draining)
        case .replicaAdded(let message, let holder):
            message.encode(into: &writer)
            holder.encode(into: &writer)
        case .replicasLost(let holder, let queueIDs):
            holder.encode(into: &writer)
            writer.list(queueIDs)
        case .copies(let message, let notice):
            message.encode(into: &writer)
            notice.encode(into: &writer)
        case .removeNode(let removal): removal.encode(into: &writer)
        case .admit(let admission): admission.encode(into: &writer)
        case .setDesired(let node, let desired):
            writer.string(node)
            writer.u8(desired.rawValue)
        case .raise(let level): writer.u8(level)
        case .announceKeys(let list): writer.blob(list)
        case .storePolicy(let policy): policy.encode(into: &writer)
        case .assignProvider(let assignment): assignment.encode(into: &writer)
        case .reroute(let moves): writer.list(moves)
        case .reach(let report): report.encode(into: &writer)
        case .setThrottle(let record): record.encode(into: &writer)
        case .announceSources(let list): list.encode(into: &writer)
        }
    }

    private func encode(_ grant: Grant, into writer: inout ByteWriter) {
        writer.varint(grant.session.raw)
        writer.list(grant.deliveries)
        writer.list(grant.reports)
        writer.varint(grant.term)
        guard self.level >= FeatureLevel.streams else { return }
        writer.list(grant.parts.map(\.delivery))
        for part in grant.parts { writer.u16(part.recipients) }
    }

    private static func grant(at level: UInt8, from reader: inout ByteReader) throws(CodecError)
        -> Grant
    {
        var grant = Grant(
            session: SessionID(raw: try reader.varint()),
            deliveries: try reader.list(atMost: Self.idsMax),
            reports: try reader.list(atMost: Self.idsMax), term: try reader.varint())
        guard level >= FeatureLevel.streams else { return grant }
        for delivery: DeliveryID in try reader.list(atMost: Self.idsMax) {
            grant.parts.append(Grant.Part(delivery: delivery, recipients: try reader.u16()))
        }
        return grant
    }

    private static func expireSession(at level: UInt8, from reader: inout ByteReader)
        throws(CodecError) -> Action
    {
        let session = SessionID(raw: try reader.varint())
        guard level >= FeatureLevel.keptLeases else { return .expireSession(session) }
        return .expireSession(session, keeping: try reader.milliseconds())
    }

    private static func giveBack(at level: UInt8, from reader: inout ByteReader) throws(CodecError)
        -> Action
    {
        let deliveries: [DeliveryID] = try reader.list(atMost: Self.idsMax)
        let reports: [ReportID] = try reader.list(atMost: Self.idsMax)
        var facts = Facts<AttemptFact>()
        if level >= FeatureLevel.transcripts { facts = try Facts(from: &reader) }
        return .giveBack(deliveries: deliveries, reports: reports, facts: facts)
    }

    /// Reads one command; what follows it is left in the reader.
    package init(from reader: inout ByteReader) throws(CodecError) {
        let level = try Self.level(from: &reader)
        guard let kind = Kind(rawValue: try reader.u8()), kind.level <= level else {
            throw .unknown("command")
        }
        self.init(.tick, level: level)
        if try reader.bool() { self.origin = try Origin(from: &reader) }
        self.action = try Self.action(kind, at: level, from: &reader)
    }

    private static func level(from reader: inout ByteReader) throws(CodecError) -> UInt8 {
        let level = try reader.u8()
        guard (FeatureLevel.released...FeatureLevel.newest).contains(level) else {
            throw .unknown("feature level")
        }
        return level
    }

    private static func action(
        _ kind: Kind, at level: UInt8, from reader: inout ByteReader
    ) throws(CodecError) -> Action {
        switch kind {
        case .openSession: return .openSession(try OpenSession(at: level, from: &reader))
        case .closeSession: return .closeSession
        case .expireSession: return try Self.expireSession(at: level, from: &reader)
        case .enqueue: return .enqueue(try Enqueue(at: level, from: &reader))
        case .outcome: return .outcome(try Outcome(from: &reader))
        case .giveBack: return try Self.giveBack(at: level, from: &reader)
        case .grant: return .grant(try Self.grant(at: level, from: &reader))
        case .suspend:
            let destination = try reader.string()
            return .suspend(destination: destination, reply: try Reply(from: &reader))
        case .clearSuspension: return .clearSuspension(destination: try reader.string())
        case .cancel: return .cancel(try QueueID(from: &reader))
        case .report:
            let report = try ReportID(from: &reader)
            return .report(of: report, message: try Enqueue(at: level, from: &reader))
        case .waiveReport: return .waiveReport(try ReportID(from: &reader))
        case .admin: return .admin(try Self.admin(at: level, from: &reader))
        case .setRule: return .setRule(try StandingRule(from: &reader))
        case .cancelRule: return .cancelRule(try reader.varint())
        case .expire: return .expire(try reader.list(atMost: Self.idsMax))
        case .keepTime:
            let wall = try reader.moment()
            return .keepTime(wall, try reader.list(atMost: Self.idsMax))
        case .withdraw: return .withdraw(try QueueID(from: &reader), by: try reader.string())
        case .erase: return .erase(try ErasureStep(at: level, from: &reader))
        case .lateEvent: return .lateEvent(try LateEvent(from: &reader))
        case .decideSpam: return .decideSpam(try reader.list(atMost: SpamDecision.countMax))
        case .replies: return .replies(try ReplyReport(from: &reader))
        case .bodyLost: return .bodyLost(try QueueID(from: &reader))
        case .tick: return .tick
        case .change: return .change(try TableBatch(from: &reader))
        case .suppress: return .suppress(try SuppressionChange(from: &reader))
        case .moveWebhook: return .moveWebhook(try WebhookPosition(from: &reader))
        case .refusals: return .refusals(try reader.list(atMost: Self.idsMax))
        case .settings: return .settings(try ClusterSettings(from: &reader))
        case .drain: return .drain(node: try reader.string(), draining: try reader.bool())
        case .replicaAdded:
            let message = try QueueID(from: &reader)
            return .replicaAdded(message, try Holder(from: &reader))
        case .replicasLost:
            let holder = try Holder(from: &reader)
            return .replicasLost(holder, try reader.list(atMost: Self.replicasLostMax))
        case .copies: return .copies(of: try QueueID(from: &reader), try CopyNotice(from: &reader))
        case .removeNode: return .removeNode(try RemoveNode(from: &reader))
        case .admit: return .admit(try MemberRegistration(from: &reader))
        case .setDesired:
            let node = try reader.string()
            let desired: DesiredState = try reader.tag("wish")
            return .setDesired(node: node, desired)
        // Reject an unknown level: this node could not read the entries after it.
        case .raise: return .raise(to: try Self.level(from: &reader))
        case .announceKeys: return .announceKeys(try reader.blob(atMost: KeyList.bytesMax))
        case .storePolicy: return .storePolicy(try StoredSTSPolicy(from: &reader))
        case .assignProvider: return .assignProvider(try ProviderAssignment(from: &reader))
        case .reroute: return .reroute(try reader.list(atMost: Self.idsMax))
        case .reach: return .reach(try ReachReport(from: &reader))
        case .setThrottle: return .setThrottle(try ThrottleRecord(from: &reader))
        case .announceSources: return .announceSources(try SourceList(from: &reader))
        }
    }

    /// These bits stand beside the verb.
    private static let bySender: UInt8 = 128
    private static let keepingSuspensions: UInt8 = 64

    private func encodeAdmin(_ admin: QueueAction, into writer: inout ByteWriter) {
        let isBySender = admin.isBySender && self.level >= FeatureLevel.sendersVerbs
        let keeps = admin.keepsSuspensions && self.level >= FeatureLevel.keptSuspensions
        let flags = (isBySender ? Self.bySender : 0) | (keeps ? Self.keepingSuspensions : 0)
        writer.u8(admin.verb.rawValue | flags)
        writer.list(admin.deliveries)
        writer.string(admin.reason)
        if self.level >= FeatureLevel.recipientVerbs { admin.encodeParts(into: &writer) }
        if admin.verb.steers { writer.varint(admin.rule) }
    }

    private static func admin(
        at level: UInt8, from reader: inout ByteReader
    ) throws(CodecError) -> QueueAction {
        let byte = try reader.u8()
        var flags = level >= FeatureLevel.sendersVerbs ? byte & Self.bySender : 0
        if level >= FeatureLevel.keptSuspensions { flags |= byte & Self.keepingSuspensions }
        guard let verb = QueueAction.Verb(rawValue: byte ^ flags) else { throw .unknown("verb") }
        let deliveries: [DeliveryID] = try reader.list(atMost: Self.idsMax)
        var admin = QueueAction(verb: verb, deliveries: deliveries, reason: try reader.string())
        admin.isBySender = flags & Self.bySender != 0
        admin.keepsSuspensions = flags & Self.keepingSuspensions != 0
        if level >= FeatureLevel.recipientVerbs { try admin.decodeParts(from: &reader) }
        if verb.steers { admin.rule = try reader.varint() }
        return admin
    }

    /// Maximum ids in one list.
    package static let idsMax = 1 << 16
}

extension Origin {
    init(from reader: inout ByteReader) throws(CodecError) {
        let session = SessionID(raw: try reader.varint())
        let sequence = try reader.varint()
        self.init(session: session, sequence: sequence)
        for _ in 0..<(try reader.count(atMost: Self.rangesMax)) {
            let lower = try reader.varint()
            let (upper, overflow) = lower.addingReportingOverflow(try reader.varint())
            guard !overflow else { throw .outOfRange("range") }
            self.acknowledged.append(lower...upper)
        }
    }
}

extension QueueAction {
    // Format: by, count of parts; of each its place, count of recipients, each.

    func encodeParts(into writer: inout ByteWriter) {
        writer.string(self.by)
        writer.varint(self.parts.count)
        for part in self.parts {
            writer.varint(UInt64(part.index))
            writer.list(part.recipients)
        }
    }
    mutating func decodeParts(from reader: inout ByteReader) throws(CodecError) {
        self.by = try reader.string()
        for _ in 0..<(try reader.count(atMost: Command.idsMax)) {
            self.parts.append(
                Part(
                    index: try reader.varint16(),
                    recipients: try reader.list(atMost: Enqueue.recipientsMax)))
        }
    }
}

extension RemoveNode {
    func encode(into writer: inout ByteWriter) {
        writer.string(self.node)
        writer.u64(self.incarnation.raw)
        writer.bool(self.force)
    }
    init(from reader: inout ByteReader) throws(CodecError) {
        let node = try reader.string()
        let incarnation = Incarnation(raw: try reader.u64())
        self.init(node: node, incarnation: incarnation, force: try reader.bool())
    }
}

extension OpenSession {
    func encode(at level: UInt8, into writer: inout ByteWriter) {
        writer.string(self.node)
        writer.u64(self.incarnation.raw)
        writer.varint(self.boot)
        writer.u64(self.nonce)
        writer.varint(UInt64(self.credit))
        writer.bool(self.replayed)
        writer.bool(self.delivers)
        guard level >= FeatureLevel.keptLeases else { return }
        writer.bool(self.resumption != nil)
        guard let resumption else { return }
        writer.varint(resumption.session.raw)
        writer.list(resumption.awaited)
    }

    init(at level: UInt8, from reader: inout ByteReader) throws(CodecError) {
        let node = try reader.string()
        let incarnation = Incarnation(raw: try reader.u64())
        let boot = try reader.varint()
        let nonce = try reader.u64()
        let credit = try reader.varint32()
        let replayed = try reader.bool()
        self.init(
            node: node, incarnation: incarnation, boot: boot, nonce: nonce, credit: credit,
            replayed: replayed, delivers: try reader.bool())
        guard level >= FeatureLevel.keptLeases, try reader.bool() else { return }
        self.resumption = Resumption(
            session: SessionID(raw: try reader.varint()),
            awaited: try reader.list(atMost: reader.remaining))
    }
}

extension Enqueue {
    private enum Flag {
        static let oneDestination: UInt8 = 1
        static let held: UInt8 = 2
        static let planned: UInt8 = 4
        static let unconfirmed: UInt8 = 8
        static let fingerprint: UInt8 = 16
    }

    func encode(into writer: inout ByteWriter) {
        self.envelope.encode(into: &writer)
        // Usually all recipients share one destination, which is then encoded once.
        let isOne = !self.destinations.contains { $0 != self.destinations[0] }
        writer.varint(self.destinations.count)
        var flags = (isOne ? Flag.oneDestination : 0) | (self.holdReason == nil ? 0 : Flag.held)
        if self.isUnconfirmed { flags |= Flag.unconfirmed }
        if self.fingerprint != nil { flags |= Flag.fingerprint }
        writer.u8(flags | (self.plan == nil ? 0 : Flag.planned))
        for name in isOne ? self.destinations.prefix(1) : self.destinations[...] {
            writer.string(name)
        }
        self.receipt.encode(into: &writer)
        writer.wallTime(self.acceptedAt)
        writer.string(self.receivedFrom)
        if let holdReason { writer.string(holdReason) }
        self.plan?.encode(into: &writer)
        guard let fingerprint else { return }
        fingerprint.digest.encode(into: &writer)
        writer.bool(fingerprint.isFresh)
    }
    init(at level: UInt8, from reader: inout ByteReader) throws(CodecError) {
        let envelope = try Envelope(from: &reader)
        guard envelope.reduced(to: level) == nil else { throw .unknown("ret") }
        let count = try reader.count(atMost: Self.recipientsMax)
        guard count == envelope.recipients.count else { throw .outOfRange("destinations") }
        var destinations: [String] = []
        let flags = try reader.u8()
        var known = Flag.oneDestination | (level >= FeatureLevel.quarantine ? Flag.held : 0)
        if level >= FeatureLevel.placement { known |= Flag.planned }
        if level >= FeatureLevel.overlappedCopies { known |= Flag.unconfirmed }
        if level >= FeatureLevel.repeats { known |= Flag.fingerprint }
        guard flags & ~known == 0 else { throw .unknown("enqueue flags") }
        if flags & Flag.oneDestination != 0 {
            if count > 0 {
                let name = try reader.string()
                // For strings, `Array(repeating:count:)` looks up a type at each call.
                destinations = count == 1 ? [name] : Array(repeating: name, count: count)
            }
        } else {
            for _ in 0..<count { destinations.append(try reader.string()) }
        }
        let receipt = try BodyReceipt(from: &reader)
        let accepted = try reader.count(atMost: Int.max)
        self.init(
            envelope: envelope, destinations: destinations, receipt: receipt,
            acceptedAt: WallTime(milliseconds: Int64(accepted)),
            receivedFrom: try reader.string())
        if flags & Flag.held != 0 { self.holdReason = try reader.string() }
        if flags & Flag.planned != 0 { self.plan = try LeasePlan(from: &reader) }
        self.isUnconfirmed = flags & Flag.unconfirmed != 0
        guard flags & Flag.fingerprint != 0 else { return }
        self.fingerprint = Fingerprint(
            high: try reader.u64(), low: try reader.u64(), isFresh: try reader.bool())
    }
}

extension Outcome {
    private enum Flag {
        static let damaged: UInt8 = 1
        static let hasFacts: UInt8 = 2
    }

    func encode(into writer: inout ByteWriter) {
        self.delivery.encode(into: &writer)
        writer.varint(UInt64(self.attempt))
        writer.bool(self.endsLease)
        writer.u8((self.damaged ? Flag.damaged : 0) | (self.facts.isEmpty ? 0 : Flag.hasFacts))
        if !self.facts.isEmpty { self.facts.encode(into: &writer) }
        writer.varint(self.lines.count)
        for line in self.lines {
            writer.varint(UInt64(line.recipient))
            line.verdict.encode(into: &writer)
        }
    }
    init(from reader: inout ByteReader) throws(CodecError) {
        let delivery = try DeliveryID(from: &reader)
        let attempt = try reader.varint32()
        let ends = try reader.bool()
        let flags = try reader.u8()
        guard flags <= Flag.damaged | Flag.hasFacts else { throw .unknown("outcome flags") }
        let facts = flags & Flag.hasFacts == 0 ? Facts<AttemptFact>() : try Facts(from: &reader)
        let damaged = flags & Flag.damaged != 0
        var lines: [Line] = []
        for _ in 0..<(try reader.count(atMost: QueueLimits.lines)) {
            let recipient = try reader.varint16()
            lines.append(Line(recipient: recipient, verdict: try Verdict(from: &reader)))
        }
        self.init(
            delivery: delivery, attempt: attempt, lines: lines, endsLease: ends, damaged: damaged)
        self.facts = facts
    }
}

extension ClusterSettings {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.retry.count)
        for wait in self.retry { writer.milliseconds(wait) }
        writer.milliseconds(self.expire)
        writer.milliseconds(self.delayNotice)
        writer.varint(UInt64(self.connectionsPerDestination))
        writer.varint(UInt64(self.copies))
        self.session.encode(into: &writer)
        writer.milliseconds(self.suspensionFirst)
        writer.milliseconds(self.suspensionMax)
        writer.varint(UInt64(self.suspectMax))
    }
    package init(from reader: inout ByteReader) throws(CodecError) {
        self.init()
        let count = try reader.count(atMost: QueueLimits.retrySteps)
        guard count > 0 else { throw .outOfRange("retry") }
        self.retry = []
        for _ in 0..<count { self.retry.append(try reader.milliseconds()) }
        self.expire = try reader.milliseconds()
        self.delayNotice = try reader.milliseconds()
        self.connectionsPerDestination = try reader.varint32()
        self.copies = try reader.varint32()
        self.session = try SessionTiming(from: &reader)
        self.suspensionFirst = try reader.milliseconds()
        self.suspensionMax = try reader.milliseconds()
        self.suspectMax = try reader.varint32()
    }
}
