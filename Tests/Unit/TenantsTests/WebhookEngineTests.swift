// WebhookEngineTests.swift - webhooks under faults, with the real tables.

import Primitives
import QueueModel
import Tables
import Testing

@testable import History
@testable import Tenants

/// A leader, its history and its endpoints. Each log entry after the webhooks' has one event.
private struct Scene {
    var tables = TableSet(
        [AccountWebhook.self, WebhookProgress.self, WebhookWatermark.self], secret: HashSecret(1, 2)
    )
    var history: [Event] = []
    var index: UInt64 = 0
    var now = Instant(nanoseconds: 0)
    var engine = WebhookEngine(
        head: EventPosition(index: 0), now: Instant(nanoseconds: 0), perLane: 1)
    var writer = WebhookWatermarkWriter()
    var confirmed: [String: [UInt64]] = [:]
    var reads = 0

    var saved: WebhookWatermarkWriter.Saved { WebhookWatermarkWriter.Saved(self.tables, at: .zero) }

    init(accounts: Int, each: Int = 1, perLane: Int = 8) {
        for number in 0..<accounts * each {
            let hook = AccountWebhook(
                account: "a\(number / each)", slot: number % each, id: "\(number)",
                createdAt: WallTime(milliseconds: 1), secret: Sealed(dataKey: 0, bytes: []))
            self.apply(TableBatch(put: hook))
        }
        self.elect(perLane: perLane)
    }

    @discardableResult
    mutating func apply(_ batch: TableBatch) -> Bool {
        self.index += 1
        let entry = EntryStamp(index: self.index, time: .zero)
        if case .applied = self.tables.apply(batch, level: 4, in: entry) { return true }
        return false
    }

    mutating func elect(perLane: Int = 8, bytesMax: Int = 64 << 20) {
        let watermark = self.saved.watermark?.position
        self.engine = WebhookEngine(
            head: watermark ?? EventPosition(index: 1), now: self.now, perLane: perLane,
            bytesMax: bytesMax)
        for hook in self.tables.rows(AccountWebhook.self, at: .zero).all() {
            let row = self.saved.rows[hook.key]
            self.engine.use(hook, at: hook.position(row, watermark: watermark), saved: row)
        }
        self.writer = WebhookWatermarkWriter()
    }

    mutating func happen(to account: Int) {
        self.index += 1
        var message = MessageDetails()
        message.account = .customer("a\(account)", createdIndex: 1)
        self.history.append(
            Event(
                cluster: ClusterID(raw: 1), index: self.index, kind: .delivered,
                time: WallTime(milliseconds: 1), node: "", id: QueueID(session: .none, sequence: 1),
                messageID: "", sender: "", address: "", message: message, details: EventDetails()))
    }

    func page(after: EventPosition, of account: String? = nil, limit: Int = .max) -> EventPage {
        var page = EventPage(next: EventPosition(index: self.index))
        let all = self.history.filter {
            $0.index > after.index && (account == nil || $0.message.account.name == account)
        }
        page.events = Array(all.prefix(limit))
        page.positions = page.events.map { EventPosition(index: $0.index) }
        if all.count > limit, let last = page.positions.last { page.next = last }
        return page
    }

    /// A second passes. Returns the jobs that may begin.
    mutating func pass() -> [WebhookEngine.Job] {
        self.now = self.now + .seconds(1)
        self.engine.take(self.page(after: self.engine.head))
        self.engine.advance(to: self.now)
        var jobs: [WebhookEngine.Job] = []
        while let job = self.engine.nextJob() { jobs.append(job) }
        return jobs
    }

    mutating func answer(_ job: WebhookEngine.Job, status: Int) {
        if case .read(let after, let limit) = self.engine.step(of: job) {
            self.reads += 1
            self.engine.take(self.page(after: after, of: job.hook.account, limit: limit), for: job)
        }
        guard case .post(let page) = self.engine.step(of: job) else {
            self.engine.end(job, .nothing, now: self.now)
            return
        }
        if status == 200 { self.confirmed[job.hook.id, default: []] += page.events.map(\.index) }
        let time = WallTime(milliseconds: 1 + self.now.nanoseconds / 1_000_000)
        let attempt = WebhookAttempt(time: time, status: status)
        self.engine.end(job, .attempted(page, attempt, random: 100), now: self.now)
    }

    /// Stores the first `limit` batches, and returns all.
    @discardableResult
    mutating func save(limit: Int = .max) -> [WebhookWatermarkWriter.Batch] {
        let saved = self.saved
        let batches = self.writer.batches(
            &self.engine, over: saved, now: self.now, idleInterval: .seconds(3600), isLast: false)
        for batch in batches.prefix(limit) {
            self.apply(batch.changes(stamp: self.index, over: self.saved.version))
        }
        self.writer.stored(batches.count > limit ? nil : self.saved.watermark?.stamp ?? 0)
        return batches
    }
}

@Suite("The engine of webhooks") struct WebhookEngineTests {
    @Test(arguments: 1...30 as ClosedRange<UInt64>)
    func `no event is skipped, whatever fails`(_ seed: UInt64) {
        var (scene, dice) = (Scene(accounts: 4, each: 2), Generator(seed: seed))
        var (open, late) = ([WebhookEngine.Job](), [TableBatch]())
        for _ in 0..<150 {
            for _ in 0..<dice.below(4) { scene.happen(to: dice.below(4)) }
            open += scene.pass()
            while !open.isEmpty, dice.chance(permille: 800) {
                let job = open.remove(at: dice.below(open.count))
                scene.answer(job, status: [200, 200, 200, 200, 413, 500, 504][dice.below(7)])
            }
            if dice.chance(permille: 200) {
                // The batch is lost for now, and may arrive under a later leader.
                let version = scene.saved.version
                late += scene.save(limit: 0).map { $0.changes(stamp: dice.next(), over: version) }
            } else {
                scene.save()
            }
            if dice.chance(permille: 100) {
                scene.elect(bytesMax: dice.chance(permille: 500) ? 4000 : 1 << 20)
                open = []
            }
            if dice.chance(permille: 300), let batch = late.popLast() { scene.apply(batch) }
        }
        for _ in 0..<700 {
            for job in open + scene.pass() { scene.answer(job, status: 200) }
            open = []
        }
        for number in 0..<8 {
            var seen: Set<UInt64> = []
            let got = scene.confirmed["\(number)", default: []].filter { seen.insert($0).inserted }
            let all = scene.history.filter { $0.message.account.name == "a\(number / 2)" }
            #expect(got == all.map(\.index))
        }
        #expect(scene.engine.bytes == 0)
    }

    @Test func `webhooks that keep up need no row and no read, and idle ones no entry`() {
        var scene = Scene(accounts: 100)
        for round in 0..<20 {
            if round < 10 { scene.happen(to: round) }
            for job in scene.pass() { scene.answer(job, status: 200) }
            let batches = scene.save()
            #expect(batches.allSatisfy { $0.rows.isEmpty } && (round < 12 || batches.isEmpty))
        }
        #expect(scene.reads == 0 && scene.confirmed.count == 10)
    }

    @Test func `the watermark waits for the last batch with a position`() {
        let count = WebhookWatermarkWriter.rowsPerBatch + 1
        var scene = Scene(accounts: count)
        for account in 0..<count { scene.happen(to: account) }
        _ = scene.pass()
        scene.save()
        _ = scene.pass()
        let batches = scene.save()
        #expect(batches.map(\.rows.count) == [count - 1, 1])
        #expect(batches.map(\.watermark) == [EventPosition(index: 0), scene.engine.head])
    }

    @Test func `endpoints that hang leave connections to the others`() {
        var scene = Scene(accounts: 3, each: 10, perLane: 10)
        for (account, status) in [(0, 200), (1, 500)] {
            scene.happen(to: account)
            for job in scene.pass() { scene.answer(job, status: status) }
        }
        scene.happen(to: 2)
        let hanging = (scene.pass() + scene.pass()).map(\.hook.account)
        #expect(hanging.count { $0 == "a1" } == WebhookScheduler.unhealthyPerAccount)
        #expect(hanging.count { $0 == "a2" } == 10)
        scene.happen(to: 0)
        #expect(scene.pass().map(\.hook.account) == Array(repeating: "a0", count: 10))
    }

    @Test func `the operator's webhook has its own lane, and after 410 awaits a reload`() throws {
        var scene = Scene(accounts: 1, perLane: 1)
        let hook = AccountWebhook(
            account: "", slot: 0, id: "own", createdAt: WallTime(milliseconds: 1),
            secret: Sealed(dataKey: 0, bytes: []))
        scene.apply(TableBatch(put: hook))
        scene.elect(perLane: 1)
        _ = scene.pass()
        scene.happen(to: 0)
        let jobs = scene.pass()
        #expect(jobs.map(\.hook.id) == ["0", "own"])
        scene.answer(try #require(jobs.last), status: 410)
        scene.happen(to: 7)
        for _ in 0..<1000 { #expect(scene.pass().isEmpty) }
        scene.engine.retryAll()
        for job in scene.pass() { scene.answer(job, status: 200) }
        #expect(scene.confirmed["own"] == scene.history.map(\.index))
    }

    @Test func `events that wait take bounded memory`() {
        var scene = Scene(accounts: 5)
        scene.elect(bytesMax: 10_000)
        for number in 0..<100 { scene.happen(to: number % 5) }
        #expect(scene.pass().count == 5 && scene.engine.bytes == 10_000)
    }

    @Test(arguments: [(408, 125), (502, 125), (504, 125), (524, 125), (503, 250), (0, 250)])
    func `a time-out halves the batch, and its retry waits`(status: Int, wanted: Int) {
        var scene = Scene(accounts: 1)
        for _ in 0..<250 { scene.happen(to: 0) }
        for job in scene.pass() { scene.answer(job, status: status) }
        #expect(scene.engine.nextJob() == nil)
        for job in scene.pass() + scene.pass() { scene.answer(job, status: 200) }
        #expect(scene.confirmed["0"]?.count == wanted)
    }

    @Test func `an unanswered request moves to the next node, which posts for ten minutes`() {
        var scene = Scene(accounts: 1)
        var detours: [Int] = []
        for status in [503, 0, 403, 200, 200, 200] {
            scene.happen(to: 0)
            for job in (0..<400).flatMap({ _ in scene.pass() }) {
                detours.append(job.detour)
                scene.answer(job, status: status)
            }
        }
        #expect(detours == [0, 0, 1, 2, 2, 0])
    }

    @Test func `batches grow again after a 413, up to their limit`() {
        var scene = Scene(accounts: 1)
        for _ in 0..<4000 { scene.happen(to: 0) }
        for job in scene.pass() { scene.answer(job, status: 413) }
        let run = WebhookBatchLimit.confirmationsToGrow
        for request in 0...2 * run {
            scene.confirmed = [:]
            for job in scene.pass() { scene.answer(job, status: 200) }
            let wanted = request < run ? 125 : 250
            #expect(scene.confirmed["0"]?.count == wanted)
        }
    }
}
