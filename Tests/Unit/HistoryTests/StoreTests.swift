// StoreTests.swift - the store after crashes and damage, at its limits, and beside peers.

import Foundation
import Primitives
import QueueModel
import SMTP
import Synchronization
import Testing

@testable import History

@Suite("Event store") struct StoreTests {
    private let log = Log()
    private let shelf = Shelf()

    /// With a block for each 50 entries, and several segments.
    private func filled(messages: Int = 600) -> EventStore {
        self.log.relay(0..<messages)
        let store = self.shelf.open()
        for after in stride(from: 0, to: self.log.last, by: 50) {
            self.log.feed(store, after: after, upTo: min(self.log.last, after + 50))
            store.sync()
        }
        return store
    }

    private func flip(_ file: URL, at offset: Int) throws {
        var bytes = try Data(contentsOf: file)
        bytes[offset] ^= 1
        try bytes.write(to: file)
    }

    @Test(arguments: [1, 2, 7, 1000])
    func `pages of any size give each event once, also within an entry`(_ limit: Int) throws {
        _ = self.log.accept("a@x.example", "b@x.example", "c@x.example")
        let store = self.filled(messages: limit == 1000 ? 600 : 60)
        #expect(try store.all(limit: limit).events == self.log.events())
    }

    @Test func `filters find what a search of all events finds`() throws {
        let store = self.filled()
        var filter = EventFilter(QueueFilter(to: "U411@there.example"))
        #expect(try store.all(filter).events.map(\.kind) == [.accepted, .delivered])
        filter = EventFilter(QueueFilter(from: "@shop.example"))
        filter.kinds = [.delivered]
        filter.since = Log.start + .seconds(591)
        #expect(try store.all(filter).events.count == 10)
    }

    @Test func `a trace finds a message by each of its names, in any segment`() throws {
        let store = self.filled()
        #expect(try self.shelf.files(".idx").count >= 3)
        let events = try self.log.events()
        for first in stride(from: 0, to: events.count, by: 62) {
            let event = events[first]
            let names = [event.id.text.lowercased(), event.messageID, event.address.uppercased()]
            for name in names + [String(event.messageID.dropFirst().dropLast())] {
                let trace = try store.search(for: [name], since: nil, limit: 10).trace
                #expect(trace.messages == [Array(events[first...first + 1])], "\(name)")
            }
        }
        #expect(
            try store.search(for: ["nobody@there.example"], since: nil, limit: 10).trace.messages
                == [])
    }

    @Test func `a limited trace has the newest messages, each from its start`() throws {
        let old = self.log.accept("old@there.example")
        let store = self.filled()
        self.log.settle(old, .delivered)
        self.log.feed(store)
        for (since, limit) in [(nil, 3), (self.log.time + .seconds(-1), 100)] {
            let trace = try store.search(for: ["app@shop.example"], since: since, limit: limit)
                .trace
            #expect(trace.messages.map { $0[0].address.prefix(4) } == ["old@", "u599", "u598"])
            #expect(trace.messages.allSatisfy { $0.count == 2 } && trace.hasMore == (since == nil))
        }
    }

    @Test func `after a crash at any byte, the replay makes it whole`() throws {
        self.log.relay(0..<30)
        for cut in stride(from: 0, to: 1500, by: 37) {
            let shelf = Shelf()
            var store = shelf.open()
            self.log.feed(store, upTo: 20)
            store.sync()
            let file = try #require(try shelf.files(".seg").first)
            let synced = try Data(contentsOf: file).count
            self.log.feed(store, after: 20)
            _ = store.upkeep(at: Log.start)
            try Data(contentsOf: file).prefix(synced + cut).write(to: file)
            store = shelf.open()
            self.log.feed(store, after: 20)
            #expect(try store.all().events == self.log.events() && store.gaps.isEmpty)
        }
    }

    @Test func `events are on the disk within a second, without a sync`() throws {
        self.log.relay(0..<3)
        let store = self.shelf.open()
        self.log.feed(store)
        _ = store.upkeep(at: Log.start)
        #expect(try self.shelf.open().all().events == self.log.events())
    }

    @Test func `damage costs one block, and a peer gives it back`() throws {
        self.filled().close()
        try self.flip(try self.shelf.files(".seg")[1], at: 100)
        let (store, other) = (self.shelf.open(), Shelf())
        let page = try store.all()
        let gap = try #require(page.gaps.first).range
        #expect(gap.last - gap.after <= 50 && store.gaps.count == 1)
        let rest = try self.log.events(upTo: gap.after) + self.log.events(after: gap.last)
        #expect(page.events == rest)
        let before = EventPosition(index: gap.after)
        #expect(try store.page(after: before, EventFilter(), limit: 9, lost: []).isBlocked)
        let peer = other.open()
        self.log.feed(peer)
        #expect(store.add(blocks: try peer.export(gap, bytesMax: 1 << 20)) == true)
        #expect(try store.all().events == self.log.events() && store.gaps.isEmpty)
        #expect(store.add(blocks: try peer.export(gap, bytesMax: 1 << 20)) == false)
    }

    @Test func `damage anywhere in an index costs nothing`() throws {
        self.filled().close()
        for part in 0..<8 {
            let file = try self.shelf.files(".idx")[0]
            try self.flip(file, at: try Data(contentsOf: file).count * part * part / 64)
            let store = self.shelf.open()
            #expect(
                try store.search(for: ["u3@there.example"], since: nil, limit: 1).trace.messages
                    .count == 1)
            #expect(try store.all().events == self.log.events())
            store.close()
        }
    }

    @Test func `old events go, are reported as too old, and are not fetched again`() throws {
        self.shelf.limits.keep = .seconds(300)
        var store = self.filled()
        _ = store.upkeep(at: self.log.time)
        store.close()
        store = self.shelf.open()
        self.log.feed(store)
        let page = try store.all()
        #expect(page.gaps.map(\.isFirst) == [true] && store.gaps.isEmpty)
        #expect((600..<1200).contains(page.events.count))
    }

    @Test func `limits that may not be the operator's delete nothing`() throws {
        self.shelf.limits.keep = .seconds(300)
        self.shelf.limits.areKnown = false
        let store = self.filled(messages: 3000)
        #expect(store.upkeep(at: self.log.time).bytes > self.shelf.limits.bytes)
        #expect(try store.all().gaps.isEmpty)
    }

    @Test func `the files stay within the size`() throws {
        let store = self.filled(messages: 3000)
        #expect(store.upkeep(at: self.log.time).bytes <= self.shelf.limits.bytes)
        store.close()
        let bytes = try self.shelf.files("").map { try Data(contentsOf: $0).count }.reduce(0, +)
        #expect((80_000...101_000).contains(bytes))
        #expect(try store.all().events.last == self.log.events().last)
    }

    @Test func `a flood costs only its own events, and only its readers see a gap`() throws {
        var invoice = self.log.message(to: ["customer@there.example"])
        invoice.envelope.facts.account = .own("bank")
        let id = self.log.send(.enqueue(invoice))
        let store = self.filled(messages: 3000)
        let status = store.upkeep(at: self.log.time)
        #expect(status.bytes <= self.shelf.limits.bytes)
        #expect(status.largestOwners?.hasPrefix("the operator") == true)
        store.close()
        let reopened = self.shelf.open()
        let all = try reopened.all()
        #expect(all.events.first?.id == id && !all.gaps.isEmpty)
        #expect(try all.events.last == self.log.events().last)
        #expect(!all.events.contains { $0.address == "u0@there.example" })
        var filter = EventFilter()
        filter.accounts = ["bank"]
        let own = try reopened.all(filter)
        #expect(own.events.map(\.id) == [id] && own.gaps.isEmpty)
        func gaps(_ text: String) throws -> [Set<String>?] {
            try reopened.search(for: [text], since: nil, limit: 1).trace.gaps.map(\.accounts)
        }
        #expect(try gaps("u0@there.example") == [[""]])
        #expect(try gaps(id.text).isEmpty)
        #expect(try gaps(try #require(all.events.last).id.text).isEmpty)
        #expect(reopened.extent(since: self.log.time).gaps.isEmpty)
    }

    @Test func `a peer does not take a thinned history for a complete one`() throws {
        var invoice = self.log.message(to: ["customer@there.example"])
        invoice.envelope.facts.account = .own("bank")
        self.log.send(.enqueue(invoice))
        let (store, other) = (self.filled(messages: 3000), Shelf())
        _ = store.upkeep(at: self.log.time)
        let peer = other.open()
        peer.add(IndexRange(after: self.log.last, last: self.log.last), of: Log.cluster, [])
        for _ in 0..<100 {
            for gap in peer.gaps {
                _ = peer.add(blocks: try store.export(gap.range, bytesMax: 1 << 20))
            }
        }
        let lost = store.thinning.last
        #expect(lost > 0 && peer.gaps.map(\.range) == [IndexRange(after: 0, last: lost)])
        #expect(try peer.all().events == self.log.events(after: lost))
    }

    @Test func `a backlog that fills the disk costs only its own events`() throws {
        self.shelf.limits.freeBytesMin = 3 << 20
        self.shelf.limits.sparingBytes = 1 << 20
        var invoice = self.log.message(to: ["customer@there.example"])
        invoice.envelope.facts.account = .own("bank")
        let id = self.log.send(.enqueue(invoice))
        let store = self.filled()
        self.shelf.disk.free.store(5 << 19, ordering: .relaxed)
        func events(besideMailOf owner: ResourceOwner?, after seconds: Int) throws -> [Event] {
            store.queuedMail = owner.map {
                var mail = OwnerLedger()
                mail.add(10 << 20, to: $0)
                return mail
            }
            #expect(!store.upkeep(at: self.log.time + .seconds(seconds)).isOutOfSpace)
            return try store.all().events
        }
        #expect(try events(besideMailOf: nil, after: 0) == self.log.events())
        let shop = ResourceOwner(account: "shop")
        #expect(try events(besideMailOf: shop, after: 1) == self.log.events())
        let client = ResourceOwner(party: .noAccount, member: "[192.0.2.7]", stream: .bulk)
        let left = try events(besideMailOf: client, after: 20)
        #expect(left.first?.id == id && !left.contains { $0.address == "u0@there.example" })
        self.shelf.disk.free.store(0, ordering: .relaxed)
        #expect(store.upkeep(at: self.log.time + .seconds(40)).isOutOfSpace)
    }

    @Test func `a full disk takes the history, and leaves a gap that can be filled`() throws {
        self.shelf.limits.freeBytesMin = 1 << 30
        let store = self.filled()
        self.shelf.disk.free.store(0, ordering: .relaxed)
        let status = store.upkeep(at: Log.start)
        #expect(status.isOutOfSpace && !status.mayFetch)
        self.log.relay(600..<610)
        self.log.feed(store)
        #expect(try self.shelf.files("").isEmpty)
        self.shelf.disk.free.store(1 << 40, ordering: .relaxed)
        let gaps = store.upkeep(at: Log.start).gaps
        #expect(gaps.map(\.range) == [IndexRange(after: 0, last: self.log.last)])
        self.log.feed(store)
        #expect(try store.all().events == self.log.events())
    }

    @Test(arguments: [ENOSPC, EIO])
    func `failed writes lose nothing, and hold a checkpoint back for a while`(_ error: Int32) throws
    {
        let store = self.filled(messages: 60)
        let synced = self.log.last
        self.shelf.disk.writeError.store(error, ordering: .relaxed)
        self.log.relay(60..<70)
        self.log.feed(store, after: synced, upTo: synced + 10)
        #expect(!store.sync())
        self.log.feed(store, after: synced + 10)
        #expect(!store.upkeep(at: Log.start + .seconds(10)).errors.isEmpty && store.sync())
        let (position, all) = (EventPosition(index: synced), IndexRange(after: 0, last: .max))
        #expect(try store.page(after: position, EventFilter(), limit: 9, lost: [all]).isBlocked)
        #expect(throws: HistoryFault.self) { try store.formerEnds(of: []) }
        self.shelf.disk.writeError.store(0, ordering: .relaxed)
        #expect(store.upkeep(at: Log.start + .seconds(20)).gaps.isEmpty)
        #expect(try store.all().events == self.log.events())
    }

    /// Cut short; and whole, but with an event that cannot be decoded.
    @Test(arguments: [[2, 1, 0, 9, 1], [2, 1, 0, 4, 1, 0, 1, 255]] as [[UInt8]])
    func `a malformed block with a valid crc costs only itself`(_ entries: [UInt8]) throws {
        self.log.relay(0..<5)
        let bad = Block.Encoder().encode(
            Block(range: IndexRange(after: 0, last: 3), entries: entries))
        var store = self.shelf.open()
        self.log.feed(store, after: 3)
        #expect(store.add(blocks: bad) == false)
        store.close()
        let name = "\(self.shelf.path)/\(hex(Log.cluster.raw))-\(hex(0)).seg"
        try Data(bad).write(to: URL(fileURLWithPath: name))
        store = self.shelf.open()
        #expect(try store.all().events == self.log.events(after: 3))
        #expect(try store.sync() && self.shelf.files(".old").isEmpty)
    }

    @Test func `a trace is bounded in bytes`() throws {
        var message = self.log.message(to: (0..<3000).map { "u\($0)@there.example" })
        message.envelope.facts[text: .meta] = String(repeating: "x", count: 16_000)
        let id = self.log.send(.enqueue(message))
        let store = self.shelf.open()
        self.log.feed(store)
        let trace = try store.search(for: [id.text], since: nil, limit: 1).trace
        #expect(
            trace.hasMore && (1900...Search.bytesMax / 16_000).contains(trace.messages[0].count))
    }

    @Test func `a hanging thread leaves one gap, and refuses further readers`() {
        let thread = HistoryThread(
            directory: self.shelf.path, files: self.shelf.disk, limits: self.shelf.limits,
            wallClock: { Log.start }, status: { _ in })
        let (hangs, goesOn) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        thread.run { _ in
            hangs.signal()
            goesOn.wait()
        }
        hangs.wait()
        let huge = [UInt8](Data(count: 65 << 20))
        for index: UInt64 in 1...20 {
            thread.add(index, of: Log.cluster, at: Log.start, node: "a", index % 2 == 0 ? huge : [])
        }
        thread.run { store in #expect(store.gaps.map(\.range) == [IndexRange(after: 1, last: 20)]) }
        let isTaken = thread.run(waitingMax: 1) { _ in }
        #expect(!isTaken)
        goesOn.signal()
        thread.close()
    }

    @Test func `a new cluster traces the old one's mail, but does not stream it`() throws {
        let store = self.filled(messages: 5)
        store.add(IndexRange(after: 1 << 40, last: 1 << 40), of: ClusterID(raw: 5), [])
        let event = try #require(try self.log.events().last)
        #expect(try store.all().events.isEmpty)
        #expect(try store.formerEnds(of: [event.id]) == [event])
    }
}
