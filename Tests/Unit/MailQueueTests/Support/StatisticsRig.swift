// StatisticsRig.swift - a queue with a wall clock and accounts, and the sums of its statistics.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

final class StatisticsRig {
    enum Result { case delivered, gone, blocked, spam }

    let rig: Rig
    private let session: SessionID

    init(level: UInt8 = FeatureLevel.newest) {
        self.rig = Rig(level: level)
        // 23:58 UTC.
        self.rig.wall = WallTime(milliseconds: 20_000 * 86_400_000 - 120_000)
        self.session = self.rig.open("a", credit: 1000)
    }

    var now: WallTime { self.rig.wall ?? WallTime(milliseconds: 0) }

    func pass(_ duration: Duration) {
        self.rig.wait(duration)
        self.rig.wall = self.now + duration
    }

    func store(_ row: some TableRow) {
        #expect(self.rig.apply(Command(.change(TableBatch(put: row)))).isDone)
    }

    func account(_ name: String) -> AccountRow {
        if let known = self.rig.queue.records.activeAccount(named: name) { return known }
        self.store(AccountRow(name: name, createdAt: self.now))
        return self.account(name)
    }

    func resume(_ name: String) {
        var account = self.account(name)
        account.pause = nil
        self.store(account)
    }

    func isPaused(_ name: String) -> Bool { self.account(name).pause != nil }

    func finding(_ name: String) -> BrakeFinding {
        self.rig.queue.statistics.brake.brakeFinding(
            of: self.account(name).id, at: self.now, in: self.rig.queue.records)
    }

    /// Queues one message, without an attempt.
    @discardableResult
    func enqueue(
        _ name: String, recipients: Int = 1, domain: String = "x.test", user: String? = nil,
        mark: StreamMark? = nil
    ) -> QueueID {
        var message = Rig.message(
            "a@\(domain)", (0..<recipients).map { "r\($0)@there.example" }, .never)
        message.acceptedAt = self.now
        if let user { message.envelope.user = user }
        message.envelope.facts.account = self.account(name).id
        message.envelope.facts.streamMark = mark
        self.rig.send(self.session, .enqueue(message))
        return QueueID(session: self.session, sequence: self.rig.sequences[self.session] ?? 0)
    }

    /// One message with a recipient for each result, and its attempt.
    ///
    /// - Parameter rulings: the first verdict carries them.
    func send(
        _ name: String, _ results: [Result], provider: String = "far", domain: String = "x.test",
        user: String? = nil, rulings: [SpamRuling] = [], mark: StreamMark? = nil
    ) {
        let queued = self.enqueue(
            name, recipients: results.count, domain: domain, user: user, mark: mark)
        // Mail under a rate gets its lease from the leader.
        if self.rig.state(queued) == .queued { self.rig.dispatch() }
        let lines = results.enumerated().map { index, result in
            var verdict = Verdict(.failed, Rig.unknown, remoteHost: "mx.example")
            if result == .delivered {
                (verdict.kind, verdict.reply) = (.delivered, Reply(250, nil, "ok"))
            }
            let replyClass: ReplyClass =
                result == .gone ? .badMailbox : result == .spam ? .spamContent : .reputationBlock
            if index == 0 { verdict.carry(rulings) }
            verdict.facts[number: .replyClass] = UInt64(replyClass.rawValue)
            verdict.facts[number: .scope] = UInt64(ReplyScope.recipient.rawValue)
            return Outcome.Line(recipient: UInt16(index), verdict: verdict)
        }
        var outcome = Outcome(delivery: id(queued), attempt: 1, lines: lines, endsLease: true)
        outcome.facts[text: .provider] = provider
        #expect(self.rig.send(self.session, .outcome(outcome)) == .done)
        if let decisions = self.rig.scheduler.spam.command(at: self.rig.time) {
            #expect(self.rig.apply(decisions) == .done)
        }
    }

    /// - Parameters:
    ///   - reader: nil for a new one.
    ///   - mark: nil if the history does not have the message.
    func report(
        _ kind: EventKind, _ name: String, sent: WallTime?, provider: String = "far",
        reader: String? = nil, mark: StreamMark? = nil
    ) {
        let id = QueueID(session: self.session, sequence: 1)
        var copy = SentCopy(id: id, recipient: 0, reference: self.rig.index)
        copy.message.account = self.account(name).id
        copy.address = reader ?? "late\(self.rig.index)@there.example"
        copy.message.streamMark = mark
        copy.message.recipients = mark == nil ? 0 : 1
        copy.attempt[text: .provider] = provider
        if let sent { copy.deliveredAt = sent }
        var event = LateEvent(kind, of: copy)
        if kind == .bounced {
            event.verdict = Verdict(.failed, Rig.unknown)
            event.verdict?.facts[number: .replyClass] = UInt64(ReplyClass.badMailbox.rawValue)
            event.verdict?.facts[number: .scope] = UInt64(ReplyScope.recipient.rawValue)
        }
        #expect(self.rig.send(self.session, .lateEvent(event)) == .done)
    }

    /// The sums of all periods, by "owner/name". The name `*` is for those beyond the limit.
    func sums(
        _ measure: Measure, _ dimension: Dimension, _ resolution: Resolution,
        in taken: StatisticsView? = nil
    ) throws -> [String: UInt64] {
        let (view, sections) = (
            taken ?? self.rig.queue.statistics.view(in: self.rig.queue.records),
            dimension.sections()
        )
        let closed = try self.rig.saved(ClosedStatistics.self).filter { row in
            view.has(row) && sections.contains { $0.code(resolution) == row.code }
        }
        var sums: [String: UInt64] = [:]
        for buckets in closed.map(\.buckets) + view.openBuckets(of: sections, resolution) {
            buckets.forEach { bucket in
                var tally = Tally()
                bucket.add(to: &tally)
                sums["\(bucket.owner.name)/\(bucket.name ?? "*")", default: 0] += tally[measure]
            }
        }
        return sums.filter { $0.value > 0 }
    }

    /// Goes on with the state of a checkpoint, which must be the same.
    func restart() throws {
        var restarted = try self.rig.afterRestart()
        let hash = restarted.stateHash()
        #expect(hash == self.rig.hash())
        self.rig.queue = restarted
        self.rig.scheduler = Scheduler()
    }
}

extension [StatisticsRig.Result] {
    static func of(_ count: Int, _ pattern: StatisticsRig.Result...) -> Self {
        Array(repeatElement(pattern, count: count).joined())
    }
}
