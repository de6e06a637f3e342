// AccountRowTests.swift - the quota, the pause and the deletion of accounts.

import Primitives
import SMTP
import Settings
import TableSamples
import Testing

@testable import MailQueue
@testable import QueueModel
@testable import Tables

extension Rig {
    /// Creates the account, or changes it.
    @discardableResult
    fileprivate func edit(_ name: String, _ change: (inout AccountRow) -> Void = { _ in })
        -> CommandResult
    {
        var account =
            self.queue.records.activeAccount(named: name)
            ?? AccountRow(name: name, createdAt: WallTime(milliseconds: 1))
        change(&account)
        return self.apply(Command(.change(TableBatch(put: account))))
    }

    fileprivate func pause(_ name: String) {
        self.edit(name) { $0.pause = .init(reason: "spam", by: "op", at: .init(milliseconds: 2)) }
    }

    fileprivate func mail(of name: String, queueLimit: UInt64 = 1_000_000) -> Enqueue {
        var message = Rig.message()
        message.envelope.facts[text: .account] = name
        message.envelope.facts[number: .customerIndex] =
            self.queue.records.activeAccount(named: name)?.createdIndex
        message.envelope.facts[number: .queueMessagesMax] = queueLimit
        return message
    }

    /// A message as admission gives it to one of the operator's own accounts.
    fileprivate func ownMail(of name: String, priority: Priority? = nil) -> Enqueue {
        var message = Rig.message()
        message.envelope.facts.account = .own(name)
        message.envelope.facts[number: .priority] = priority.map { UInt64($0.rawValue) }
        return message
    }

    fileprivate func queue(_ message: Enqueue, _ session: SessionID) -> QueueID {
        #expect(self.send(session, .enqueue(message)) == .enqueued(recipients: 1))
        return QueueID(session: session, sequence: self.sequences[session] ?? 0)
    }

    fileprivate func load(_ name: String) -> AccountLoad {
        self.queue.records.accountRow(name).map { self.queue.load(of: $0) } ?? AccountLoad()
    }

    fileprivate var fault: String? { self.queue.audit() }
}

@Suite("Rows of accounts") struct AccountRowTests {
    @Test func `the quota holds over all nodes and a restart, until mail leaves`() throws {
        let rig = Rig()
        let (a, b) = (rig.open("a"), rig.open("b"))
        rig.edit("shop") { $0.options.messagesMax = 2 }
        rig.edit("other") { $0.options.messagesMax = 2 }
        let first = rig.queue(rig.mail(of: "shop"), a)
        _ = rig.queue(rig.mail(of: "shop"), b)
        try rig.restoreQueue()
        #expect(rig.load("shop") == AccountLoad(messages: 2, bytes: 10_000))
        #expect(rig.send(b, .enqueue(rig.mail(of: "shop"))) == .refused(.accountQuota))
        _ = rig.queue(rig.mail(of: "other"), b)
        rig.settle(a, first, .delivered)
        _ = rig.queue(rig.mail(of: "shop"), b)
        #expect(rig.fault == nil)
    }

    @Test func `a message is taken while the bytes are below the quota`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.bytesMax = 5000 }
        _ = rig.queue(rig.mail(of: "shop"), session)
        #expect(rig.send(session, .enqueue(rig.mail(of: "shop"))) == .refused(.accountQuota))
        rig.edit("shop") { $0.options.bytesMax = 5001 }
        _ = rig.queue(rig.mail(of: "shop"), session)
    }

    @Test func `before streams, reports count until they have left`() throws {
        let rig = Rig(level: FeatureLevel.streams - 1)
        let session = rig.open("a")
        rig.edit("shop") { $0.options.messagesMax = 1 }
        rig.settle(session, rig.queue(rig.mail(of: "shop"), session), .failed)
        rig.wait(.seconds(10))
        rig.dispatch()
        let owed = rig.queue.roster.reportLeases(of: session)
        let report = rig.submit(try #require(owed.first), by: session)
        try rig.restoreQueue()
        #expect(rig.load("shop") == AccountLoad())
        #expect(rig.send(session, .enqueue(rig.mail(of: "shop"))) == .refused(.accountQuota))
        rig.settle(session, report, .delivered)
        _ = rig.queue(rig.mail(of: "shop"), session)
    }

    @Test func `reports have a limit of their own, beside the quota`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.messagesMax = 1 }
        let made = (0..<4).map { _ in
            rig.settle(session, rig.queue(rig.mail(of: "shop", queueLimit: 20), session), .failed)
            rig.wait(.seconds(10))
            rig.dispatch()
            return rig.queue.roster.reportLeases(of: session).map { rig.submit($0, by: session) }
                .count
        }
        #expect(made == [1, 1, 0, 0])
    }

    @Test func `a neighbour that fills the queue costs an account no reports`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.messagesMax = 100 }
        rig.edit("bank")
        rig.pause("shop")
        for _ in 0..<91 { _ = rig.queue(rig.mail(of: "shop", queueLimit: 100), session) }
        let made = (0..<4).map { _ in
            rig.settle(session, rig.queue(rig.mail(of: "bank", queueLimit: 100), session), .failed)
            rig.wait(.seconds(10))
            rig.dispatch()
            return rig.queue.roster.reportLeases(of: session).map { rig.submit($0, by: session) }
                .count
        }
        #expect(made == [1, 1, 1, 1])
    }

    @Test func `an account that reads events gets only the reports that NOTIFY asks for`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop")
        var asking = rig.mail(of: "shop")
        asking.envelope.recipients[0].notify = [.failure, .explicit]
        let queued = [rig.mail(of: "shop"), asking].map { rig.queue($0, session) }
        rig.edit("shop") { $0.options.reports = .events }
        for queueID in queued { rig.settle(session, queueID, .failed) }
        #expect(queued.map { rig.reports($0).count } == [0, 1])
    }

    @Test(arguments: [
        (FeatureLevel.streams, [20, 18, 2]), (FeatureLevel.streams - 1, [20, 0, 0]),
    ])
    func `tests take nothing of the quota, and bulk leaves a tenth`(_ level: UInt8, _ taken: [Int])
        throws
    {
        let rig = Rig(level: level)
        let session = rig.open("a")
        rig.edit("shop") { $0.options.messagesMax = 20 }
        var mail = Array(repeating: rig.mail(of: "shop"), count: 3)
        mail[0].envelope.facts[number: .countsAsTest] = 1
        mail[1].envelope.facts.streamMark = .bulk
        let counts = mail.map { message in
            (0..<25).count { _ in rig.send(session, .enqueue(message)) == .enqueued(recipients: 1) }
        }
        #expect(counts == taken)
        rig.pause("shop")
        #expect(rig.effects.count == taken.reduce(0, +))
        let paused = rig.queue.pausedAccounts.map { Int($0.load.messages) }
        #expect(paused == [rig.effects.count])
        try rig.expectSound()
    }

    @Test func `a large bulk message cannot take the bytes of transactional mail`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.bytesMax = 4000 }
        var bulk = rig.mail(of: "shop")
        bulk.envelope.facts.streamMark = .bulk
        for message in [bulk, rig.mail(of: "shop")] {
            _ = rig.queue(message, session)
            #expect(rig.send(session, .enqueue(message)) == .refused(.accountQuota))
        }
    }

    @Test(arguments: [FeatureLevel.owners - 1, FeatureLevel.owners])
    func `an account gets a tenth by default, and only level 5 keeps a reserve`(level: UInt8) {
        let rig = Rig(level: level)
        let session = rig.open("a")
        func fill(_ name: String) -> Int {
            let message = rig.mail(of: name, queueLimit: 100)
            return (0..<100).count { _ in
                rig.send(session, .enqueue(message)) == .enqueued(recipients: 1)
            }
        }
        rig.edit("usual")
        rig.edit("large") { $0.options.messagesMax = 1000 }
        rig.edit("small")
        let expected = level < FeatureLevel.owners ? [10, 70, 1] : [10, 100, 10]
        #expect([fill("usual"), fill("large"), fill("small")] == expected)
    }

    @Test func `a pause holds queued and new mail, and its end releases nothing else`() throws {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop")
        let leased = rig.queue(rig.mail(of: "shop"), session)
        rig.pause("shop")
        #expect(rig.effects == [.recalled(id(leased), session)])
        let recalled = rig.queue.recalledLeases(of: session)
        #expect(recalled == [id(leased)])
        rig.send(session, .giveBack(deliveries: [id(leased)], reports: []))
        let (new, held) = (
            rig.queue(rig.mail(of: "shop"), session), rig.queue(rig.mail(of: "shop"), session)
        )
        rig.send(session, .admin(QueueAction(verb: .hold, deliveries: [id(held)], reason: "")))
        rig.send(session, .admin(QueueAction(verb: .release, deliveries: [id(new)], reason: "")))
        try rig.restoreQueue()
        let grant = Grant(session: session, deliveries: [id(new)], reports: [], term: 1)
        #expect(rig.apply(Command(.grant(grant))) == .changed(deliveries: 0, inFlight: 0))
        let other = rig.enqueue(session)
        #expect(rig.dispatch().isEmpty)
        #expect(
            [leased, new, held, other].map { rig.state($0) } == [.held, .held, .held, .leased])
        let counts = QueueCounts.shown(at: rig.time, in: rig.queue)
        #expect([counts.due, counts.deferred, counts.held] == [0, 0, 3])
        rig.edit("shop") { $0.pause = nil }
        rig.dispatch()
        #expect([leased, new, held].map { rig.state($0) } == [.leased, .leased, .held])
        #expect(rig.fault == nil)
    }

    @Test func `paused mail neither expires nor causes delay notices`() {
        let rig = Rig { $0.delayNotice = .seconds(3600) }
        let session = rig.open("a")
        rig.pause("shop")
        let queueID = rig.queue(rig.mail(of: "shop"), session)
        for _ in 0..<100 {
            rig.wait(.seconds(7200))
            #expect(rig.dispatch().isEmpty)
        }
        rig.edit("shop") { $0.pause = nil }
        rig.dispatch()
        #expect(rig.state(queueID) == .leased)
    }

    @Test func `a pause holds an own account's mail from before its row`() {
        let rig = Rig()
        let session = rig.open("a")
        let mail = [
            rig.ownMail(of: "shop"), rig.ownMail(of: "shop", priority: .low), Rig.message(),
        ]
        let ids = mail.map { rig.queue($0, session) }
        rig.edit("shop") { $0.options.own = true }
        rig.pause("shop")
        let recalled = rig.queue.recalledLeases(of: session)
        #expect(recalled.count == 2)
        rig.send(session, .giveBack(deliveries: recalled, reports: []))
        rig.dispatch()
        #expect(ids.map { rig.state($0) } == [.held, .held, .leased])
        #expect(rig.load("shop").messages == 2)
        rig.edit("shop") { $0.pause = nil }
        rig.dispatch()
        #expect(rig.counts.leased == 3 && rig.fault == nil)
    }

    /// `apply` reads the counts of a sender's row, so every release must have the same rows.
    @Test func `a user shares the row of an own account with its name, but not its quota`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.own = true }
        rig.pause("shop")
        var users = Rig.message()
        users.envelope.user = "shop"
        let alone = rig.queue(users, session)
        rig.dispatch()
        #expect(rig.state(alone) == .leased)
        _ = rig.queue(rig.ownMail(of: "shop"), session)
        #expect(rig.queue.senderCount == 1 && rig.load("shop").messages == 1)
    }

    @Test(arguments: [nil, 2]) func `an own account has only a stated quota`(quota: Int?) {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { ($0.options.own, $0.options.messagesMax) = (true, quota) }
        var message = rig.ownMail(of: "shop")
        message.envelope.facts[number: .queueMessagesMax] = 10
        let results = (0..<3).map { _ in rig.send(session, .enqueue(message)) }
        #expect(results.count { $0 == .refused(.accountQuota) } == (quota == nil ? 0 : 1))
    }

    @Test func `an account changes its kind only without mail, and gets another id`() throws {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop")
        let customer = try #require(rig.queue.records.accountRow("shop")).id
        rig.edit("shop") { row in
            row = row.asOwnSuccessor
            row.options.own = true
        }
        #expect(rig.queue.records.accountRow("shop")?.id == .own("shop"))
        #expect(rig.queue.records.hasLeftList(customer))
        rig.edit("shop") { ($0.options.own, $0.keepsSuppressions) = (false, false) }
        let successor = try #require(rig.queue.records.accountRow("shop")).id
        #expect(successor.isCustomer && successor != customer)
        _ = rig.queue(rig.mail(of: "shop"), session)
        #expect(rig.edit("shop") { $0.options.own = true } == .tables(.conflict(index: 0)))
    }

    @Test func `a late message of a deleted own account is not held`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { ($0.options.own, $0.life) = (true, .deleted) }
        let late = rig.queue(rig.ownMail(of: "shop"), session)
        rig.dispatch()
        #expect(rig.state(late) == .leased)
    }

    @Test func `every option survives its row`() throws {
        var row = AccountRow(name: "shop", createdAt: WallTime(milliseconds: 1))
        let values: [String: JSON] = [
            "users": .list(["jo ann"]), "networks": .list(["10.0.0.0/8"]), "platform": "mall",
            "local_users": .list(["www"]), "ways_in": .list(["http"]), "rate": "5/m", "pool": "b",
            "from": .list(["a.example"]), "senders": .list(["a@b.example", "*@c.example"]),
            "priority": "low", "stream": "bulk", "reports": "events", "suppressed": "skip",
            "complaints": "all", "keep_content": "none",
        ]
        for option in AccountOption.all {
            let other: JSON = option.shape == .number ? 7 : .flag(option.json(row.options) != true)
            try option.set(values[option.name] ?? other, in: &row.options)
            #expect(option.json(row.options) == values[option.name] ?? other)
        }
        #expect(try AccountRow(key: row.key, value: row.value) == row)
    }

    /// `apply` encodes a row again, so a mixed cluster would diverge with any other order.
    @Test func `a customer's row has the bytes that release 0.6.0 writes`() throws {
        let fields: [UInt8] =
            [1, 1, 9, 2, 1, 8, 3, 1, 0, 4, 1, 1, 42, 1, 1, 5, 1, 5, 6, 1, 100, 7, 0, 8, 1, 3]
            + [9, 1, 7, 10, 1, 6, 11, 1, 65, 12, 0, 13, 1, 5, 14, 1, 1, 24, 1, 1, 25, 1, 1]
            + [40, 1, 1, 43, 1, 1, 41, 1, 1, 50, 1, 1, 15, 1, 4, 30, 1, 1, 31, 1, 1, 32, 1, 1]
            + [33, 1, 0, 34, 1, 0, 35, 1, 3, 36, 1, 66, 44, 1, 67, 45, 1, 1]
        let value = [UInt8(fields.count)] + fields
        let row = try AccountRow(key: RowKey("shop"), value: value)
        #expect(row.value == value)
    }

    @Test func `a new rate applies at once to queued mail`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop") { $0.options.rate = AccountRate(count: 1, per: .seconds(3600)) }
        for _ in 0..<5 { _ = rig.queue(rig.mail(of: "shop"), session) }
        rig.dispatch()
        #expect(rig.counts.leased == 1)
        rig.edit("shop") { $0.options.rate = nil }
        rig.dispatch()
        #expect(rig.counts.leased == 5)
    }

    @Test func `mail prevents a deletion, and none is taken for a former account`() {
        let rig = Rig()
        let session = rig.open("a")
        rig.edit("shop")
        let old = rig.mail(of: "shop")
        let queueID = rig.queue(old, session)
        #expect(rig.edit("shop") { $0.life = .dropping } == .tables(.conflict(index: 0)))
        rig.settle(session, queueID, .delivered)
        #expect(rig.edit("shop") { $0.life = .deleted }.isDone)
        #expect(rig.send(session, .enqueue(old)) == .refused(.accountGone))
        rig.edit("shop")
        #expect(rig.send(session, .enqueue(old)) == .refused(.accountGone))
        _ = rig.queue(rig.mail(of: "shop"), session)
    }

    @Test(arguments: [AccountRow.Life.dropping, .deleted])
    func `no row is added for a deleted account`(_ life: AccountRow.Life) {
        func batches(_ account: String) -> [TableBatch] {
            let entry = Suppression("a@x.example", since: .zero, isAutomatic: false, reason: "")
            return [
                TableBatch(put: Self.key(account, of: account)),
                TableBatch(put: SigningDomain("x.example", account: account)),
                TableBatch(put: Self.webhook(of: account)),
                TableBatch(
                    put: AccountSuppression(
                        entry, account: account, scope: .allMail, cause: .manual)),
            ]
        }
        let rig = Rig()
        for name in ["shop", "shop2"] { rig.edit(name) }
        rig.edit("shop") { $0.life = life }
        for batch in batches("shop") {
            #expect(rig.apply(Command(.change(batch))) == .tables(.conflict(index: 0)))
        }
        for batch in batches("shop2") { #expect(rig.apply(Command(.change(batch))).isDone) }
        // A new seal key must still reach the rows that wait for their removal.
        rig.edit("shop2") { $0.life = life }
        for batch in batches("shop2") { #expect(rig.apply(Command(.change(batch))).isDone) }
    }

    @Test func `a batch that requires a key holds until its revocation, and leaves it alone`()
        throws
    {
        let rig = Rig()
        func stored() -> APIKey? {
            rig.queue.records.tables.row(APIKey.self, RowKey("K"), at: .zero)
        }
        rig.apply(Command(.change(TableBatch(put: Self.key("K", of: "")))))
        let key = try #require(stored())
        let info = try #require(rig.queue.records.tables.info(in: APIKey.table, key.key, at: .zero))
        var batch = TableBatch()
        batch.require(Versioned(row: key, version: info.version))
        batch.put(SigningDomain("x.example"))
        var writer = ByteWriter()
        batch.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try TableBatch(from: &reader) == batch)
        rig.wait(.seconds(1))
        #expect(rig.apply(Command(.change(batch))) == .tables(.applied(changed: 1)))
        #expect(stored() == key)
        rig.apply(Command(.change(TableBatch(put: key.revoked(at: WallTime(milliseconds: 2))))))
        #expect(rig.apply(Command(.change(batch))) == .tables(.conflict(index: 0)))
    }

    @Test func `a webhook does not belong to a later account of the name`() throws {
        let rig = Rig()
        rig.edit("shop")
        let made = Self.webhook(of: "shop")
        rig.apply(Command(.change(TableBatch(put: made))))
        let hook = try #require(
            rig.queue.records.tables.row(AccountWebhook.self, made.key, at: .zero))
        func belongs() -> Bool? {
            guard let account = rig.queue.records.activeAccount(named: "shop") else { return nil }
            return hook.belongs(to: AccountScope(.account(account.id), row: { _ in account }))
        }
        #expect(belongs() == true)
        rig.edit("shop") { $0.life = .deleted }
        rig.edit("shop")
        #expect(belongs() == false)
    }

    private static func key(_ id: String, of account: String) -> APIKey {
        APIKey(
            id: id, name: "app", role: "manage", hash: [], secret: nil,
            createdAt: WallTime(milliseconds: 1), createdBy: "root", lifetime: .seconds(3600),
            account: account)
    }

    private static func webhook(of account: String) -> AccountWebhook {
        var generator = Generator(seed: 1)
        return AccountWebhook(
            account: account, slot: 0, id: "wh_1", createdAt: WallTime(milliseconds: 1),
            secret: .sample(&generator))
    }
}
