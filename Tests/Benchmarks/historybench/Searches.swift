// Searches.swift - times searches as a node runs them: in slices, for `MailSearch.timeMax`.
//
// Gives     for each, the time of a request, its longest slice, and the events that it has passed.
// Fails     if a request overruns its time by a tenth, or if a subject makes a search by
//           recipient read more than twice the blocks.

import API
import History
import Primitives
import QueueModel
import SMTP

struct Searches {
    let store: EventStore
    let events: Int
    let period: ClosedRange<Int64>
    /// The search terms of a message in the middle of the history: see `Mail.accept`.
    let names: [String]

    private func search(
        _ text: String? = nil, until: WallTime? = nil, _ set: (inout EventFilter) -> Void = { _ in }
    ) -> MailSearch {
        var filter = EventFilter()
        filter.subjects = .allMail
        set(&filter)
        return MailSearch(text.map { SearchText($0) }, filter, until: until, limit: 50)
    }

    private var all: [(String, MailSearch)] {
        let middle = WallTime(milliseconds: (self.period.lowerBound + self.period.upperBound) / 2)
        let account = AccountID.customer("customer77", createdIndex: 1)
        var byTag = QueueFilter()
        byTag[.tag] = "invoice=none"
        return [
            ("the newest", self.search()),
            ("the newest, until the middle", self.search(until: middle)),
            ("a whole address", self.search(self.names[2])),
            (
                "a whole address and a subject",
                self.search(self.names[2]) { $0.select(subject: "invoice") }
            ),
            ("a whole address and a word that it lacks", self.search(self.names[2] + " parcel")),
            ("a subject that nobody has", self.search { $0.select(subject: "parcel") }),
            ("a word that nobody has", self.search("parcel")),
            ("an address that nobody has", self.search("nobody@provider1.example")),
            ("a common start", self.search("anna.")),
            ("a start that nobody has", self.search("nobody*")),
            ("a rare domain", self.search("@provider777.example")),
            ("one account", self.search { $0.select(account, isConfined: false) }),
            ("a tag that nobody has", self.search { $0 = EventFilter(byTag) }),
            ("an outcome that nobody has", self.search { $0.kinds = [.returned] }),
            ("still deferred", self.search { $0.kinds = [.deferred] }),
        ]
    }

    /// - Returns: whether all kept their bounds.
    func run(after prepare: () throws -> Void) throws -> Bool {
        let most = Double(MailSearch.timeMax.inMilliseconds) / 1000
        let slice = Double(MailSearch.sliceTime.inMilliseconds) / 1000
        var isInTime = true
        var blocksByAddress: [Int] = []
        for (name, given) in self.all {
            try prepare()
            var (search, longest, began) = (given, 0.0, seconds())
            repeat {
                let start = seconds()
                let end = min(began + most, start + slice)
                search = try self.store.advance(search) { seconds() >= end }
                longest = max(longest, seconds() - start)
            } while !search.isAtEnd && !search.isFull && seconds() < began + most
            let time = seconds() - began
            isInTime = isInTime && time <= 1.1 * most
            if name.hasPrefix("a whole address") { blocksByAddress.append(search.blocksRead) }
            let reached = search.isAtEnd ? self.period.lowerBound : search.reached?.milliseconds
            let span = Double(self.period.upperBound - (reached ?? self.period.upperBound))
            let passed = Int(Double(self.events) * span / Double(self.period.count))
            print(
                "  \(name): \(search.rows.count) rows in \(Int(time * 1000)) ms, longest slice "
                    + "\(Int(longest * 1000)) ms, \(passed) events back, "
                    + "\(search.blocksRead) blocks read")
        }
        return isInTime && blocksByAddress.allSatisfy { $0 <= 2 * blocksByAddress[0] }
    }
}
