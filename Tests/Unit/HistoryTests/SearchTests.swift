// SearchTests.swift - searches find what a look at all events finds, wherever they pause.

import API
import Foundation
import Primitives
import QueueModel
import SMTP
import Testing

@testable import History

@Suite("Search") struct SearchTests {
    private let log = Log()
    private let shelf = Shelf()

    /// With a block for each 10 entries.
    private func stored() -> EventStore {
        let store = self.shelf.open()
        for after in stride(from: 0, to: self.log.last, by: 10) {
            self.log.feed(store, after: after, upTo: min(self.log.last, after + 10))
            store.sync()
        }
        return store
    }

    /// Some of it ends at once, some much later, and some never.
    private func mixedMail() {
        var late: [Primitives.QueueID] = []
        for number in 0..<150 {
            self.log.time = self.log.time + .seconds(1)
            let domain = "d\(number % 4).example"
            var mail = self.log.message(to: ["U\(number)@\(domain)", "v\(number)@\(domain)"])
            mail.envelope.facts[text: .tags] = "invoice=\(number)\n"
            mail.envelope.facts[text: .account] = number % 2 == 0 ? "shop" : "shop2"
            let id = self.log.send(.enqueue(mail))
            if number % 5 == 0 { late.append(id) }
            if number % 5 == 1 { self.log.settle(id, .deferred, .failed) }
            if number % 5 > 1 { self.log.settle(id, .delivered, .delivered) }
            if number % 20 == 19 { self.log.settle(late.removeFirst(), .delivered, .deferred) }
        }
    }

    /// Each page is a new search that has only the cursor's text, as at another node.
    private func rows(
        _ store: EventStore, _ text: String? = nil, until: WallTime? = nil, limit: Int = 1000,
        pauses: Bool = false, _ set: (inout EventFilter) -> Void = { _ in }
    ) throws -> [Event] {
        var (filter, rows, cursor) = (EventFilter(), [Event](), SearchCursor?.none)
        set(&filter)
        for _ in 0..<5000 {
            let given = MailSearch(
                text.map { SearchText($0) }, filter, until: until, limit: limit, from: cursor)
            let search = try store.advance(given) { pauses }
            #expect(search.rows.count <= limit)
            rows += search.rows
            if search.isAtEnd { return rows }
            cursor = SearchCursor(text: search.cursor.text)
            try #require(cursor == search.cursor)
        }
        Issue.record("the search does not end")
        return rows
    }

    /// The last outcome of each recipient, the newest first.
    private func outcomes() throws -> [Event] {
        var seen: Set<String> = []
        return try self.log.events().reversed().filter {
            EventKind.outcomes.contains($0.kind) && seen.insert($0.address).inserted
        }
    }

    @Test(arguments: [(1, false), (7, false), (1000, false), (1000, true)])
    func `each recipient is one row, wherever pages end`(_ limit: Int, _ pauses: Bool) throws {
        self.mixedMail()
        let (store, all) = (self.stored(), try self.outcomes())
        #expect(try self.shelf.files(".seg").count > 1)
        #expect(Set(all.map(\.kind)) == [.accepted, .deferred, .delivered, .returned])
        #expect(try self.rows(store, limit: limit, pauses: pauses) == all)
        for kind in [EventKind.accepted, .deferred, .returned] {
            let found = try self.rows(store, limit: limit, pauses: pauses) { $0.kinds = [kind] }
            #expect(found == all.filter { $0.kind == kind })
        }
        let started = try self.rows(store, "u1", limit: limit, pauses: pauses)
        #expect(started == all.filter { $0.address.hasPrefix("U1") })
    }

    @Test func `filters find what a look at all events finds`() throws {
        self.mixedMail()
        let (store, all) = (self.stored(), try self.outcomes())
        let ofDomain = all.filter { $0.domain == "d1.example" }
        let byDomain = EventFilter(QueueFilter(domain: "d1.example"))
        #expect(try self.rows(store) { $0 = byDomain } == ofDomain)
        for text in ["@D1.example", "*@d1.example", "d1.example", "d1", "@d1*"] {
            #expect(try self.rows(store, text) == ofDomain, "\(text)")
        }
        #expect(try self.rows(store, "@d1").isEmpty)
        #expect(try self.rows(store, "@shop.example") == all)
        #expect(
            try self.rows(store) { $0 = EventFilter(QueueFilter(from: "@shop.example")) } == all)
        #expect(try self.rows(store) { $0 = EventFilter(QueueFilter(from: "")) }.isEmpty)
        var byTag = QueueFilter()
        byTag[.tag] = "invoice=12"
        let tagged = try self.rows(store) { $0 = EventFilter(byTag) }
        #expect(tagged.map(\.address) == ["v12@d0.example", "U12@d0.example"])
        #expect(try self.rows(store, tagged[0].id.text) == tagged)
        #expect(try self.rows(store, tagged[0].messageID) == tagged)
        for account in [AccountID.own("shop"), .customer("shop", createdIndex: 1)] {
            let found = try self.rows(store) { $0.select(account, isConfined: false) }
            #expect(found == all.filter { $0.message.account.name == "shop" })
        }
    }

    @Test(arguments: ["invoice", "parcel"])
    func `a subject makes a search by recipient read no more`(_ word: String) throws {
        var mail = self.log.message(to: ["dana@far.example"])
        mail.envelope.facts[text: .subject] = "Your Invoice"
        self.log.settle(self.log.send(.enqueue(mail)), .delivered)
        self.mixedMail()
        let store = self.stored()
        func search(_ text: String, subject: String = "") throws -> MailSearch {
            var filter = EventFilter()
            filter.subjects = .allMail
            filter.select(subject: subject)
            return try store.advance(MailSearch(SearchText(text), filter, limit: 50)) { false }
        }
        let plain = try search("dana@far.example")
        let both = try [
            search("dana@far.example", subject: word), search("\(word) dana@far.example"),
        ]
        #expect(try search(word).blocksRead > 2 * plain.blocksRead)
        for one in both {
            #expect(one.isAtEnd && one.blocksRead == plain.blocksRead)
            #expect(one.rows.count == (word == "invoice" ? 1 : 0))
        }
    }

    @Test(arguments: ["JÖRG@far.example", "jo\u{308}rg+News@far.example"])
    func `another spelling is found in the index`(_ stored: String) throws {
        self.log.settle(self.log.accept(stored), .delivered)
        self.mixedMail()
        let store = self.stored()
        for text in [stored, "jörg@far.example"] {
            let given = MailSearch(SearchText(text), EventFilter(), limit: 50)
            let search = try store.advance(given) { false }
            #expect(search.rows.map(\.address) == [stored])
            #expect(search.blocksRead == 1)
        }
        let filtered = try self.rows(store) {
            $0 = EventFilter(QueueFilter(to: "jörg@far.example"))
        }
        #expect(filtered.count == (stored.contains("+") ? 0 : 1))
    }

    @Test func `an address keeps the key that earlier indexes have`() {
        var hash = StableHash()
        hash.add(UInt64(0x9C41_D6C6_6629_1995))
        #expect(SearchAddress("<JÖRG+x@far.example>").keys.first == hash.value)
        #expect(SearchKey.ofAddress("JÖRG+x@far.example") { $0 == hash.value })
        #expect(SearchAddress("<Ann+x@far.example>").keys.count == 1)
    }

    @Test func `nothing of the header is stored below its level`() throws {
        var mail = self.log.message(to: ["dana@far.example"])
        for fact in [MessageFact.author, .givenSender, .subject] {
            mail.envelope.facts[text: fact] = "text"
        }
        for level in [FeatureLevel.messageRecord - 1, FeatureLevel.messageRecord] {
            self.log.level = level
            self.log.send(.enqueue(mail))
        }
        let found: [[String?]] = try self.log.events().map {
            [$0.author, $0.message.givenSender, $0.message.subject]
        }
        #expect(found == [[nil, nil, nil], ["text", "text", "text"]])
    }

    @Test func `a whole address is a start only if no mail has it`() throws {
        for to in ["jo@a.co", "jo@a.com"] { _ = self.log.accept(to) }
        let store = self.stored()
        #expect(try self.rows(store, "jo@a.co", pauses: true).map(\.address) == ["jo@a.co"])
        #expect(try self.rows(store, "jo@a.co*").count == 2)
        #expect(try self.rows(store, "jo@a.c", pauses: true).count == 2)
        #expect(try self.rows(store, "<jo@a.c>").isEmpty)
    }

    @Test(arguments: [1, 1000])
    func `a period selects by any event, and shows the outcome of now`(_ limit: Int) throws {
        self.mixedMail()
        let (since, until) = (Log.start + .seconds(5), Log.start + .seconds(17))
        let inside = try self.log.events().filter { since <= $0.time && $0.time <= until }
        let wanted = try self.outcomes().filter { inside.map(\.address).contains($0.address) }
        let found = try self.rows(self.stored(), until: until, limit: limit) { $0.since = since }
        #expect(wanted.contains { $0.time > until })
        #expect(found.count == wanted.count && Set(found) == Set(wanted))
    }

    @Test func `a whole address reads only its own blocks`() throws {
        self.mixedMail()
        let store = self.stored()
        func steps(_ text: String) throws -> Int {
            var steps = 0
            _ = try store.advance(MailSearch(SearchText(text), EventFilter(), limit: 50)) {
                steps += 1
                return false
            }
            return steps
        }
        #expect(try 2 * steps("v12@d0.example") < steps("v12@d0.example*"))
    }

    @Test func `large events end a page before its limit`() throws {
        for number in 0..<200 {
            var mail = self.log.message(to: ["u\(number)@there.example"])
            mail.envelope.facts[text: .tags] = "a=\(String(repeating: "x", count: 4000))\n"
            self.log.send(.enqueue(mail))
        }
        let store = self.stored()
        let search = try store.advance(MailSearch(nil, EventFilter(), limit: 200)) { false }
        #expect(search.isFull && search.rows.count < MailSearch.bytesMax / 4000)
        #expect(try self.rows(store, limit: 200).count == 200)
    }

    @Test func `a damaged block costs only its own rows`() throws {
        self.mixedMail()
        let store = self.stored()
        let file = try #require(try self.shelf.files(".seg").min { $0.path < $1.path })
        var bytes = try Data(contentsOf: file)
        bytes[40] ^= 1
        try bytes.write(to: file)
        let found = try self.rows(store)
        #expect((280..<300).contains(found.count) && Set(found).count == found.count)
        #expect(!store.extent(since: nil).gaps.isEmpty)
    }

    @Test func `the events from before a recovery follow`() throws {
        self.log.relay(0..<30)
        let store = self.stored()
        let (later, cluster) = (Log(), ClusterID(raw: 78))
        later.relay(30..<35)
        store.add(
            IndexRange(after: 0, last: later.last), of: cluster, Array(later.entries.joined()))
        let found = try self.rows(store, limit: 4).map(\.address)
        #expect(found == (0..<35).reversed().map { "u\($0)@there.example" })
    }
}
