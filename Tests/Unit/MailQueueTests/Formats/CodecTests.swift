import Primitives
import SMTP
import Spool
import Tables
import Testing

@testable import QueueModel

/// Draws of every kind of command, small and odd.
struct CommandDice {
    var dice: Generator
    init(seed: UInt64) { self.dice = Generator(seed: seed) }

    mutating func text() -> String {
        let some = ["", "a", "b@x.example", "grüße@例え.example", "x\r\n\u{0}y", "long-", "\u{7F}"]
        let text = some[self.dice.below(some.count)]
        return text == "long-" ? String(repeating: text, count: self.dice.below(200)) : text
    }
    mutating func number() -> UInt64 {
        [0, 1, 127, 128, 300, 1 << 40, .max][self.dice.below(7)]
    }
    mutating func queueID() -> QueueID {
        QueueID(session: SessionID(raw: self.number()), sequence: self.number())
    }
    mutating func flag() -> Bool { self.dice.chance(permille: 500) }
    mutating func delivery() -> DeliveryID {
        DeliveryID(message: self.queueID(), index: UInt16(self.dice.below(65_536)))
    }
    mutating func deliveries() -> [DeliveryID] {
        (0..<self.dice.below(5)).map { _ in self.delivery() }
    }
    mutating func report() -> ReportID {
        ReportID(message: self.queueID(), number: UInt16(self.dice.below(65_536)))
    }
    mutating func reply() -> Reply {
        let lines = (0..<1 + self.dice.below(3)).map { _ in self.text() }
        let code = UInt16(self.dice.below(65_536))
        return Reply(code, self.flag() ? EnhancedCode(5, code, 999) : nil, lines)
    }
    mutating func verdict() -> Verdict {
        let kinds: [Verdict.Kind] = [.delivered, .relayed, .deferred, .failed, .stored]
        return Verdict(
            kinds[self.dice.below(5)], self.reply(), remoteHost: self.flag() ? self.text() : nil)
    }
    mutating func enqueue() -> Enqueue {
        let recipients = (0..<self.dice.below(4)).map { _ in
            Recipient(
                address: self.text(), notify: Notify(rawValue: UInt8(self.dice.below(32))),
                orcpt: self.flag() ? self.text() : nil)
        }
        let one = self.text()
        let isOne = self.flag()
        let names = recipients.map { _ in isOne ? one : self.text() }
        let holders = (0..<self.dice.below(4)).map { _ in self.holder() }
        return Enqueue(
            envelope: Envelope(
                sender: self.text(), recipients: recipients, eightBit: self.flag(),
                utf8: self.flag(), ret: [nil, .full, .headers][self.dice.below(3)],
                envid: self.flag() ? self.text() : nil, user: self.flag() ? self.text() : nil),
            destinations: names,
            receipt: BodyReceipt(
                originalBytes: UInt64(self.dice.below(1 << 40)), storedBytes: 1 << 40,
                digest: BodyDigest(a: self.number(), b: 1, c: 2, d: self.number()),
                holders: holders),
            acceptedAt: WallTime(milliseconds: Int64(self.dice.below(1 << 50))),
            receivedFrom: self.text())
    }
    mutating func holder() -> Holder {
        Holder(node: self.text(), incarnation: Incarnation(raw: self.number()))
    }
    mutating func settings() -> ClusterSettings {
        var settings = ClusterSettings()
        settings.retry = (0...self.dice.below(5)).map { .seconds($0) }
        settings.expire = .milliseconds(Int64(self.dice.below(1 << 40)))
        settings.copies = UInt32(self.dice.below(1 << 32))
        settings.session = SessionTiming(
            timeout: .milliseconds(self.dice.below(1 << 20)),
            holdDown: .milliseconds(self.dice.below(1 << 20)),
            driftPermille: Int64(self.dice.below(500)))
        return settings
    }
    mutating func action() -> Command.Action {
        switch Command.Kind.allCases[self.dice.below(Command.Kind.allCases.count)] {
        case .openSession: return .openSession(self.openSession())
        case .closeSession: return .closeSession
        case .expireSession:
            return .expireSession(
                SessionID(raw: self.number()), keeping: .seconds(self.dice.below(60)))
        case .enqueue: return .enqueue(self.enqueue())
        case .outcome: return self.outcomeAction()
        case .giveBack: return .giveBack(deliveries: self.deliveries(), reports: [self.report()])
        case .grant:
            return .grant(
                Grant(
                    session: SessionID(raw: self.number()), deliveries: self.deliveries(),
                    reports: [self.report()], term: self.number()))
        case .suspend: return .suspend(destination: self.text(), reply: self.reply())
        case .clearSuspension: return .clearSuspension(destination: self.text())
        case .cancel: return .cancel(self.queueID())
        case .replies:
            return .replies(ReplyReport(answered: [self.queueID()], unanswered: [self.queueID()]))
        case .report: return .report(of: self.report(), message: self.enqueue())
        case .waiveReport: return .waiveReport(self.report())
        case .admin: return .admin(self.admin())
        case .setRule: return .setRule(self.rule())
        case .cancelRule: return .cancelRule(self.number())
        case .expire: return .expire(self.deliveries())
        case .bodyLost: return .bodyLost(self.queueID())
        case .tick: return .tick
        case .change: return .change(self.batch())
        case .suppress: return .suppress(self.suppression())
        case .settings: return .settings(self.settings())
        case .replicaAdded: return .replicaAdded(self.queueID(), self.holder())
        case .replicasLost:
            return .replicasLost(
                self.holder(), (0..<self.dice.below(4)).map { _ in self.queueID() })
        case .copies: return .copies(of: self.queueID(), self.copyNotice())
        case .removeNode: return .removeNode(self.removal())
        case .admit: return self.admitAction()
        case .setDesired:
            let desired = DesiredState.allCases[self.dice.below(DesiredState.allCases.count)]
            return .setDesired(node: self.text(), desired)
        case .raise: return .raise(to: FeatureLevel.newest)
        case .announceKeys: return .announceKeys(Array(self.text().utf8))
        case .storePolicy: return .storePolicy(self.policy())
        case .moveWebhook: return self.webhookAction()
        case .reroute:
            let delivery = DeliveryID(message: self.queueID(), index: 1)
            return .reroute([
                Reroute(delivery: delivery, recipients: [0, 300], destination: self.text())
            ])
        case .assignProvider: return .assignProvider(self.assignment())
        case .keepTime:
            let wall = WallTime(milliseconds: Int64(bitPattern: self.number()))
            return .keepTime(wall, [DeliveryID(message: self.queueID(), index: 3)])
        case .withdraw: return .withdraw(self.queueID(), by: self.text())
        case .lateEvent:
            var copy = SentCopy(id: self.queueID(), recipient: 2, reference: self.number())
            (copy.address, copy.message.meta, copy.message.list) = (self.text(), self.text(), "a")
            return .lateEvent(LateEvent(LateEvent.kinds[self.dice.below(3)], of: copy))
        case .decideSpam: return .decideSpam([self.spamDecision()])
        case .reach: return .reach(self.reachReport())
        case .erase: return .erase(ErasureStep(self.text(), messages: [self.queueID()]))
        case .setThrottle: return .setThrottle(self.throttle())
        case .refusals: return .refusals([self.refusedMail()])
        case .announceSources: return .announceSources(self.sources())
        case .drain: return .drain(node: self.text(), draining: self.flag())
        }
    }
    mutating func openSession() -> OpenSession {
        var open = OpenSession(
            node: self.text(), incarnation: Incarnation(raw: self.number()),
            boot: self.number(), nonce: self.number(), credit: .max,
            replayed: self.flag(), delivers: self.flag())
        if self.flag() {
            open.resumption = .init(
                session: SessionID(raw: self.number()), awaited: self.deliveries())
        }
        return open
    }
    mutating func spamDecision() -> SpamDecision {
        SpamDecision(
            owner: .customer("shop", createdIndex: 7), stream: self.flag() ? .bulk : .transactional,
            isConfirmed: self.flag(), recipients: self.number())
    }
    mutating func copyNotice() -> CopyNotice {
        let all: [CopyNotice] = [.confirm([self.holder()]), .check(.present), .check(.lost)]
        return all[self.dice.below(all.count)]
    }
    mutating func removal() -> RemoveNode {
        let holder = self.holder()
        return RemoveNode(node: holder.node, incarnation: holder.incarnation, force: self.flag())
    }
    mutating func refusedMail() -> RefusedMail {
        let envelope = Envelope(sender: self.text(), recipients: [Recipient(address: self.text())])
        var mail = RefusedMail(envelope, replies: [Reply(550, nil, "no")], client: self.text())
        mail.note = self.text()
        return mail
    }
    mutating func reachReport() -> ReachReport {
        let path = MailPath(destination: self.text(), pool: self.text())
        let failure = PathFailure(.tls, self.text(), isStall: self.flag())
        let all: [ReachReport] = [
            .failed(path, failure, of: DeliveryID(message: self.queueID(), index: 1)),
            .confirmed(path, failure), .probeFailed(path, failure),
            .reached(path, .rescued, seconds: 7), .sendsFrom([self.text()]),
        ]
        return all[self.dice.below(all.count)]
    }
    mutating func batch() -> TableBatch {
        var batch = TableBatch()
        for _ in 0..<self.dice.below(4) {
            let conditions: [TableBatch.Condition] = [
                .always, .absent, .version(RowVersion(raw: self.number())), .absentOrEvictable,
                .expired,
            ]
            batch.add(
                UInt8(self.dice.below(12)), RowKey(self.text()),
                self.flag() ? Array(self.text().utf8) : nil,
                if: conditions[self.dice.below(conditions.count)],
                else: self.flag() ? .skip : .refuseBatch)
        }
        return batch
    }
    mutating func outcomeAction() -> Command.Action {
        let lines = (0..<self.dice.below(4)).map { _ in
            Outcome.Line(recipient: UInt16(self.dice.below(65_536)), verdict: self.verdict())
        }
        return .outcome(
            Outcome(
                delivery: self.delivery(), attempt: .max, lines: lines,
                endsLease: self.flag(), damaged: self.flag()))
    }
    mutating func admitAction() -> Command.Action {
        return .admit(
            MemberRegistration(
                node: self.text(), incarnation: Incarnation(raw: self.number()),
                host: self.text(), port: UInt16(self.dice.below(65_536)),
                gone: (0..<self.dice.below(3)).map { _ in Incarnation(raw: self.number()) }))
    }
    mutating func webhookAction() -> Command.Action {
        let position = EventPosition(index: self.number(), skipped: self.dice.below(1000))
        return .moveWebhook(WebhookPosition(name: "shop", position: position))
    }
    mutating func suppression() -> SuppressionChange {
        let changes: [SuppressionChange] = [
            .configure(SuppressionPolicy()), .add([self.text()], reason: self.text()),
            .remove([self.text()]), .removeSince(QueueTime(milliseconds: self.number())),
        ]
        return changes[self.dice.below(changes.count)]
    }
    mutating func assignment() -> ProviderAssignment {
        ProviderAssignment(destination: self.text(), provider: self.text(), window: .max)
    }
    mutating func throttle() -> ThrottleRecord {
        var record = ThrottleRecord(ThrottleKey(provider: self.text(), source: self.text()))
        (record.version, record.allowance) = (self.number(), self.number())
        record.pausedUntil = QueueTime(milliseconds: self.number())
        (record.reason, record.state) = (self.verdict().reply, Array(self.text().utf8.prefix(99)))
        return record
    }
    mutating func sources() -> SourceList {
        SourceList(pools: [.init(name: self.text(), addresses: [self.text(), self.text()])])
    }
    mutating func admin() -> QueueAction {
        let verb = QueueAction.Verb.allCases[self.dice.below(5)]
        var admin = QueueAction(
            verb: verb, deliveries: self.deliveries(), reason: self.text(), by: self.text())
        if self.flag() {
            let places = (0..<self.dice.below(5)).map { _ in UInt16(self.dice.below(99)) }
            admin.parts = [
                QueueAction.Part(index: UInt16(self.dice.below(9)), recipients: places)
            ]
        }
        return admin
    }
    mutating func rule() -> StandingRule {
        var filter = QueueFilter(from: self.text(), to: self.flag() ? self.text() : nil)
        (filter.domain, filter.account) = (self.text(), self.flag() ? self.text() : nil)
        return StandingRule(
            StandingRule.verbs[self.dice.below(3)], filter,
            for: .milliseconds(self.dice.below(1 << 30)), reason: self.text(), by: self.text())
    }
    mutating func policy() -> StoredSTSPolicy {
        StoredSTSPolicy(domain: self.text(), seconds: 86_400, bytes: Array(self.text().utf8))
    }
    mutating func command() -> Command {
        var command = Command(self.action())
        if self.flag() {
            let ranges = (0..<self.dice.below(3)).map { _ in
                let lower = self.number()
                return lower...(lower &+ 5 < lower ? lower : lower + 5)
            }
            command.origin = Origin(
                session: SessionID(raw: self.number()), sequence: self.number(),
                acknowledged: ranges)
        }
        return command
    }
}

func encoded(_ command: Command) -> [UInt8] {
    var writer = ByteWriter()
    command.encode(into: &writer)
    return writer.bytes
}

func decoded(_ bytes: [UInt8]) throws(CodecError) -> Command {
    var reader = ByteReader(bytes)
    let command = try Command(from: &reader)
    try reader.finish()
    return command
}

@Suite("Commands as bytes")
struct CodecTests {
    @Test func `every command comes back as it was, and no shorter piece does`() throws {
        var dice = CommandDice(seed: 1)
        for _ in 0..<3000 {
            let command = dice.command()
            let bytes = encoded(command)
            #expect(try decoded(bytes) == command)
            let cut = dice.dice.below(bytes.count)
            #expect(throws: CodecError.self) { try decoded(Array(bytes[..<cut])) }
            #expect(throws: CodecError.trailing) { try decoded(bytes + [0]) }
        }
    }

    @Test func `changed and random bytes give a command or an error, and apply takes any command`()
    {
        var dice = CommandDice(seed: 2)
        let rig = Rig()
        _ = rig.open("a")
        var good = 0
        for _ in 0..<20_000 {
            var bytes = encoded(dice.command())
            for _ in 0...dice.dice.below(3) {
                bytes[dice.dice.below(bytes.count)] = UInt8(dice.dice.below(256))
            }
            do {
                rig.apply(try decoded(bytes))
                good += 1
            } catch {}
            let noise = (0..<dice.dice.below(60)).map { _ in UInt8(dice.dice.below(256)) }
            do { _ = try decoded([3, UInt8(dice.dice.below(26))] + noise) } catch {}
        }
        #expect(good > 1000)
        #expect(rig.queue.audit() == nil)
    }

    @Test func `counts are bounded before anything is made of them`() {
        var writer = ByteWriter()
        writer.u8(FeatureLevel.newest)
        writer.u8(14)
        writer.bool(false)
        writer.varint(Command.idsMax + 1)
        #expect(throws: CodecError.outOfRange("count")) { try decoded(writer.bytes) }
        writer.bytes.removeLast(3)
        writer.varint(Command.idsMax)
        #expect(throws: CodecError.truncated) { try decoded(writer.bytes) }
    }

    @Test func `a feature level that is not known is refused`() {
        #expect(throws: CodecError.unknown("feature level")) { try decoded([1, 16, 0]) }
        for level in 2...FeatureLevel.newest {
            #expect(throws: Never.self) { try decoded([level, 16, 0]) }
        }
        let later = FeatureLevel.newest + 1
        #expect(throws: CodecError.unknown("feature level")) { try decoded([later, 16, 0]) }
    }
}
