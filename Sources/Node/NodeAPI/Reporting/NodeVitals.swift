// NodeVitals.swift - the report that each node sends to all others every few seconds.
//
// Format    records of a u8 tag and a blob. A reader skips unknown tags, and what follows the
//           fields that it knows. So a later release may add both.
// Limits    `bytesMax`: the lightest symptoms are left out. Texts are cut at `textBytesMax`.
// See       Cluster's VitalsExchange; Docs/Internals/History.md#the-verdict-on-mail-flow.

package import Primitives

package struct NodeVitals: Equatable, Sendable {
    package static let bytesMax = 7000
    package static let textBytesMax = 1000
    /// The name of the figure that tells how long ago a filter has last failed on the node.
    package static let sinceFilterFailure = "since_filter_failure_s"
    /// The name of the figure that counts the open outgoing connections without a delivery.
    package static let idleConnections = "idle_connections"

    /// The longest list of names in the record of a condition.
    private static let namesMax = 32

    /// Raw values are sent to peers.
    package enum Phase: UInt8, Sendable { case starting, ready, stopping }

    private enum Tag: UInt8 {
        case intake = 1
        case figure, refusedClient, symptom, adminURL, acceptedClient, noOtherSenders
        case condition = 227
        case relayedCondition
        /// The preceding symptom is unconfirmed. The record repeats that symptom's identity.
        case unconfirmed = 231
    }

    package var phase = Phase.starting
    package var isStalled = false
    /// The node withholds or refuses mail.
    package var refusesMail = false
    /// The leader that the node follows, if it knows one.
    package var leader: NodeName?
    /// The members to which the node has no working link, voters first.
    package var unreached: [NodeName] = []
    package var intake = IntakeTotals()
    /// A name ends in its unit.
    package var figures: [String: UInt64] = [:]
    /// The node's own problems, and those that it has found or heard of.
    package var symptoms: [StatusReason] = []
    /// The names of those own problems that decide whether the node may be stopped.
    package private(set) var alarms: [String] = []
    package var adminURL: String?
    /// The conditions of peers that this node reaches and another node does not.
    package var relayed: [NodeName: NodeVitals] = [:]

    package init() {}

    /// Returns whether the node itself has this alarm.
    package func has(_ kind: ProblemKind) -> Bool {
        kind.alarmName.map(self.alarms.contains) == true
    }

    package mutating func setOwnProblems(_ problems: [StatusReason]) {
        self.symptoms = problems
        self.alarms =
            problems.filter { !$0.isUnconfirmed }.compactMap(\.label.alarmName).withoutDuplicates
    }

    /// The part of the report that decides whether a node may be stopped.
    package var condition: NodeVitals {
        var part = NodeVitals()
        part.phase = self.phase
        part.isStalled = self.isStalled
        part.refusesMail = self.refusesMail
        part.leader = self.leader
        part.unreached = self.unreached
        part.alarms = self.alarms
        return part
    }

    package var bytes: [UInt8] {
        var out = ByteWriter()
        func add(_ tag: Tag, numbers: [Int] = [], texts: [String?], condition: NodeVitals? = nil) {
            var record = ByteWriter()
            for number in numbers { record.varint(max(0, number)) }
            for text in texts { record.string(Self.shortened(text ?? "")) }
            condition?.writeCondition(to: &record)
            guard out.count + record.count + 3 <= Self.bytesMax else { return }
            out.u8(tag.rawValue)
            out.blob(record.bytes)
        }
        add(.condition, texts: [], condition: self)
        let intake = self.intake
        add(
            .intake, numbers: [intake.accepted, intake.refused, intake.secondsSinceAccepted],
            texts: [intake.obstacle, intake.replyToAll])
        if let adminURL { add(.adminURL, texts: [adminURL]) }
        for (name, value) in self.figures.sortedByKey {
            add(.figure, numbers: [Int(clamping: value)], texts: [name])
        }
        for (name, condition) in self.relayed.sortedByKey {
            add(.relayedCondition, texts: [name], condition: condition)
        }
        for one in intake.clients {
            add(
                .refusedClient,
                numbers: [
                    one.count, one.secondsSinceFirst, one.secondsSinceLast, one.cause.rawValue,
                ], texts: [one.client, one.account, one.reply])
        }
        // Reasons come first, because they decide the cluster's health. Problems that any sender
        // can cause come last, so that they crowd out no others.
        func place(_ one: StatusReason) -> Int {
            one.weight == .reason ? 0 : one.isUnconfirmed && !one.destinations.isEmpty ? 2 : 1
        }
        for one in StatusReason.ranked(self.symptoms).sorted(by: { place($0) < place($1) }) {
            var texts: [String?] = [one.name, one.node, one.sentence, one.remedy]
            // The format has a field for a host, before the two for any subject.
            texts.append(one.subject?.kind == .host ? one.subject?.name : nil)
            texts += [one.subject?.kind.rawValue, one.subject?.name]
            texts += [one.reply, one.destinations.first, one.needsAttention ? "attention" : nil]
            add(.symptom, numbers: [Int(one.weight.rawValue)], texts: texts)
            if one.isUnconfirmed { add(.unconfirmed, texts: [one.identity.text]) }
        }
        for client in intake.acceptedClients { add(.acceptedClient, texts: [client]) }
        if intake.hasNoOtherSenders { add(.noOtherSenders, texts: []) }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(CodecError) {
        var reader = ByteReader(bytes)
        while reader.remaining > 0 {
            let tag = Tag(rawValue: try reader.u8())
            var record = ByteReader(try reader.blob(atMost: Self.bytesMax))
            if let tag { try self.read(tag, &record) }
        }
    }

    private mutating func read(_ tag: Tag, _ record: inout ByteReader) throws(CodecError) {
        // Small enough that no sum over the nodes overflows.
        func number() throws(CodecError) -> Int { Int(Int32(clamping: try record.varint())) }
        func text() throws(CodecError) -> String? {
            let text = try record.string()
            return text.nilIfEmpty
        }
        switch tag {
        case .intake:
            (self.intake.accepted, self.intake.refused) = (try number(), try number())
            self.intake.secondsSinceAccepted = try number()
            (self.intake.obstacle, self.intake.replyToAll) = (try text(), try text())
        case .adminURL: self.adminURL = try text()
        case .condition: try self.readCondition(&record)
        case .relayedCondition:
            let name = try record.string()
            try self.relayed[name, default: NodeVitals()].readCondition(&record)
        case .acceptedClient: self.intake.acceptedClients.append(try record.string())
        case .noOtherSenders: self.intake.hasNoOtherSenders = true
        case .figure:
            let value = try record.varint()
            self.figures[try record.string()] = value
        case .refusedClient:
            self.intake.clients.append(
                RefusedClient(
                    count: try number(), secondsSinceFirst: try number(),
                    secondsSinceLast: try number(), cause: .init(rawValue: try number()) ?? .client,
                    client: try record.string(), account: try record.string(),
                    reply: try record.string()))
        case .symptom:
            let weight = ProblemKind.Weight(rawValue: UInt8(clamping: try number())) ?? .note
            var symptom = StatusReason(
                named: try record.string(), on: try text(), try record.string(),
                remedy: try record.string())
            if let host = try text() { symptom = symptom.about(.host, host) }
            if record.remaining > 0 {
                let kind = ProblemKind.Subject(rawValue: try record.string())
                if let name = try text(), let kind { symptom = symptom.about(kind, name) }
            }
            if record.remaining > 0 {
                symptom.reply = try text()
                symptom.destinations = try text().asArray
                symptom.needsAttention = try text() != nil
            }
            self.symptoms.removeAll { $0 == Self.namedAlarm(symptom.label) }
            self.symptoms.append(symptom.weighing(weight))
        case .unconfirmed:
            let identity = try record.string()
            guard let last = self.symptoms.last, last.identity.text == identity else { return }
            self.symptoms[self.symptoms.count - 1] = last.unconfirmed
        }
    }

    private func writeCondition(to record: inout ByteWriter) {
        record.u8(self.phase.rawValue)
        record.u8((self.isStalled ? 1 : 0) | (self.refusesMail ? 2 : 0))
        record.string(self.leader ?? "")
        for list in [self.alarms, self.unreached] {
            record.varint(min(list.count, Self.namesMax))
            for name in list.prefix(Self.namesMax) { record.string(name) }
        }
    }

    private mutating func readCondition(_ record: inout ByteReader) throws(CodecError) {
        // Nobody relies on a node whose phase only a later release knows.
        self.phase = Phase(rawValue: try record.u8()) ?? .starting
        let flags = try record.u8()
        self.isStalled = flags & 1 != 0
        self.refusesMail = flags & 2 != 0
        self.leader = try record.string().nilIfEmpty
        for _ in 0..<(try record.count(atMost: Self.namesMax)) {
            let name = try record.string()
            guard let kind = ProblemKind(rawValue: ProblemKind.alarmPrefix + name) else { continue }
            self.alarms.append(name)
            self.symptoms.append(Self.namedAlarm(kind))
        }
        for _ in 0..<(try record.count(atMost: Self.namesMax)) {
            self.unreached.append(try record.string())
        }
    }

    /// A condition has only the names of alarms. This stands in unless the whole problem follows.
    private static func namedAlarm(_ kind: ProblemKind) -> StatusReason {
        StatusReason(kind, "a node reports \(kind); its log has the details")
    }

    private static func shortened(_ text: String) -> String {
        text.utf8.prefix(Self.textBytesMax).utf8Text
    }
}
