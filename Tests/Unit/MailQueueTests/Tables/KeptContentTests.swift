import Primitives
import SMTP
import Spool
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

extension Rig {
    fileprivate func enqueueToKeep(
        _ session: SessionID, account: String = "", bytes: UInt64 = 5000, isBulk: Bool = false
    ) -> QueueID {
        var message = Rig.message()
        message.receipt.originalBytes = bytes
        message.envelope.isTrusted = true
        message.envelope.facts.account = AccountID(name: account, createdIndex: nil)
        message.envelope.facts[number: .keepsContent] = 1
        if isBulk { message.envelope.facts[text: .list] = "news" }
        let origin = self.origin(session)
        self.apply(Command(origin, .enqueue(message)))
        return QueueID(session: session, sequence: origin.sequence)
    }

    /// A second apart.
    fileprivate func keep(
        _ count: Int, _ session: SessionID, of account: String, isBulk: Bool = false
    ) -> [QueueID] {
        (0..<count).map { _ in
            self.wait(.seconds(1))
            let queueID = self.enqueueToKeep(session, account: account, isBulk: isBulk)
            _ = self.settle(session, queueID, .delivered)
            return queueID
        }
    }

    fileprivate func kept(_ ids: [QueueID]) -> [QueueID] {
        ids.filter { self.queue.records.keptGroup(ofBody: $0) != nil }
    }

    /// Two rounds, of which the first finds the owners, over a file that gives two rows at a time.
    fileprivate func sweepContent(
        messages: Int = .max, memory: KeptMemory = KeptMemory(), _ policies: ContentSweep.Policies
    ) throws {
        self.store.take(self.queue.takeDirty())
        let rows = try self.store.rows.filter { SavedRow.isOfTable($0.key) }
            .map { try SavedRow(fileKey: $0.key, bytes: $0.value) }
            .filter { $0.table == KeptMessage.table.id }
            .sorted { $0.evictionOrder! < $1.evictionOrder! }
        var sweep = ContentSweep()
        for _ in 0..<2 {
            var shares = sweep.shares(of: self.queue.records.keptByOwner) { _ in "" }
            shares.limitAccounts(policies)
            shares.limit(messages: messages)
            _ = shares.limit(memory: memory)
            sweep.begin(
                self.queue.records.keptByOwner, cuts: shares.cuts, checkpoint: 1, now: self.time)
            while case .eviction(let after)? = sweep.nextScan(policies)?.order {
                let rest = rows.filter { $0.evictionOrder! > after.time }
                let found = ScannedRows(rows: Array(rest.prefix(2)), isLast: rest.count <= 2)
                let exists = found.rows.map {
                    self.queue.records.isKept(KeptMessage.id(of: $0.key))
                }
                let batch = try sweep.removals(found, exists: exists, policies)
                if !batch.isEmpty { self.apply(Command(.change(batch))) }
            }
        }
    }
}

@Suite struct KeptContentTests {
    @Test(arguments: [UInt8(4), 5])
    func `only a marked message is kept, from its level on`(level: UInt8) throws {
        let rig = Rig(level: level)
        let session = rig.open("a")
        let ids = [rig.enqueueToKeep(session), rig.enqueue(session)]
        #expect(rig.kept(ids).isEmpty)
        for queueID in ids { _ = rig.settle(session, queueID, .delivered) }
        #expect(rig.kept(ids) == (level == 5 ? [ids[0]] : []))
        let (before, after) = (
            rig.queue.records.keptByOwner, try rig.afterRestart().records.keptByOwner
        )
        #expect(before == after)
    }

    @Test(arguments: [(UInt64(70_000), 340), (6_400_000, 1900)])
    func `the memory of chunks counts, however well they compress`(bytes: UInt64, need: Int) {
        let rig = Rig()
        let session = rig.open("a")
        for _ in 0..<10 {
            _ = rig.settle(session, rig.enqueueToKeep(session, bytes: bytes), .delivered)
        }
        let each = rig.queue.records.memoryForKept / 10
        #expect((need..<2 * need).contains(each))
    }

    @Test func `a message whose client was refused is not kept`() {
        let rig = Rig()
        let session = rig.open("a")
        let queueID = rig.enqueueToKeep(session)
        #expect(rig.send(session, .cancel(queueID)) == .cancelled)
        #expect(rig.kept([queueID]).isEmpty)
    }

    @Test func `a repaired copy is kept as long as its message`() throws {
        let rig = Rig()
        let (first, second) = (rig.open("a"), rig.open("b", incarnation: 2))
        let queueID = rig.enqueueToKeep(first)
        let origin = rig.origin(second)
        let holder = Holder(node: "b", incarnation: Incarnation(raw: 2))
        #expect(rig.apply(Command(origin, .replicaAdded(queueID, holder))) == .done)
        let ids = [queueID, QueueID(session: second, sequence: origin.sequence)]
        _ = rig.settle(first, queueID, .delivered)
        #expect(rig.kept(ids) == ids)
        #expect(try rig.saved(KeptMessage.self).map(\.bodyIDs) == [ids])
        rig.queue.records.dropKept(queueID)
        #expect(rig.kept(ids).isEmpty)
    }

    @Test func `each limit takes the oldest of the accounts that are above it`() throws {
        let rig = Rig()
        let session = rig.open("a")
        let (shop, news) = (rig.keep(3, session, of: "shop"), rig.keep(9, session, of: "news"))
        let long = ContentPolicy(time: .seconds(100))
        try rig.sweepContent(messages: 12) { _ in long }
        #expect(rig.kept(shop + news).count == 12)
        try rig.sweepContent(messages: 7) { _ in long }
        #expect(rig.kept(shop) == shop && rig.kept(news) == Array(news[5...]))
        try rig.sweepContent { $0.name == "news" ? ContentPolicy(time: .seconds(2)) : long }
        #expect(rig.kept(shop) == shop && rig.kept(news) == Array(news[7...]))
        let small = ContentPolicy(time: long.time, bytes: rig.queue.records.keptUsage.bytes / 5)
        try rig.sweepContent { $0.name == "shop" ? small : long }
        #expect(rig.kept(shop + news) == [shop[2], news[7], news[8]])
    }

    @Test func `an account's bulk content goes before its older transactional content`() throws {
        let rig = Rig(level: FeatureLevel.owners)
        let session = rig.open("a")
        let invoices = rig.keep(3, session, of: "shop")
        let news = rig.keep(5, session, of: "shop", isBulk: true)
        try rig.sweepContent(messages: 4) { _ in ContentPolicy(time: .seconds(100)) }
        #expect(rig.kept(invoices + news) == invoices + [news[4]])
    }

    @Test func `a backlog costs only its own account's content`() throws {
        let rig = Rig()
        let session = rig.open("a")
        let (bank, shop) = (rig.keep(5, session, of: "bank"), rig.keep(5, session, of: "shop"))
        var memory = KeptMemory()
        memory.sharedMax = 900_000
        memory.held.add(1_000_000, to: ResourceOwner(account: "shop", stream: .bulk))
        try rig.sweepContent(memory: memory) { _ in ContentPolicy(time: .seconds(100)) }
        #expect(rig.kept(bank + shop) == bank)
    }

    @Test func `another owner's rows cost content only when new mail would have no room`() throws {
        let rig = Rig(level: FeatureLevel.owners)
        let bank = rig.keep(5, rig.open("a"), of: "bank")
        for reader in 0..<3000 {
            ComplaintSuppression.recordOptOut(
                .unsubscribe, of: "r\(reader)@x.example", account: "shop", scope: .allMail,
                in: &rig.queue.records)
        }
        func sweep(usedPercent: Int) throws {
            let budget =
                (rig.queue.memoryForMail + rig.queue.records.memoryForTables) * 100 / usedPercent
            var shares = RowShares()
            let memory = shares.keptMemory(rig.queue, budget: budget, now: .zero)
            try rig.sweepContent(memory: memory) { _ in ContentPolicy(time: .seconds(100)) }
        }
        try sweep(usedPercent: 95)
        #expect(rig.kept(bank) == bank)
        try sweep(usedPercent: 100)
        #expect(rig.kept(bank) == Array(bank.suffix(1)))
    }

    @Test func `a short disk takes the largest platform first, and then the next owner`() {
        let groups = [("a", 400), ("b", 400), ("bank", 500)].enumerated().map { number, one in
            let group = KeptGroup(
                account: .own(one.0), stream: .transactional, isIncoming: false)
            let usage = KeptUsage(messages: 1, bytes: one.1)
            return (number: UInt64(number), group: group, usage: usage)
        }
        let shares = KeptShares(groups) { $0 == "bank" ? "" : "host" }
        #expect(shares.groups(freeing: 100, beside: OwnerLedger(), without: []) == [0, 1])
        #expect(shares.groups(freeing: 100, beside: OwnerLedger(), without: [0, 1]) == [2])
        var stuck = shares
        stuck.limit(messages: 0, cutting: [1])
        #expect(stuck.cuts.mapValues(\.messages) == [1: 0])
    }

    @Test func `queued mail from an erased person is delivered, and not kept`() {
        let rig = Rig()
        let a = rig.open("a")
        let ids = [rig.enqueueToKeep(a), rig.enqueueToKeep(a)]
        rig.apply(Command(.erase(ErasureStep(Rig.message().envelope.sender, messages: [ids[0]]))))
        rig.apply(Command(.erase(ErasureStep("nobody@x.example", messages: [ids[1]]))))
        #expect(rig.counts.messages == 2)
        for id in ids { _ = rig.settle(a, id, .delivered) }
        #expect(rig.kept(ids) == [ids[1]])
    }
}
