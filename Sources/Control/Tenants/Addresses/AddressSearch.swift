// AddressSearch.swift - finds the queued, kept and past mail of some people in one pass over each.
//
// A contact form sends from the site's own address, and names its visitor only in Reply-To. So
// Reply-To counts as an author. But a shop's support address is the Reply-To of all its
// newsletters, and erasing that address must not remove them by surprise. The search therefore
// keeps mail that it finds by Reply-To apart from a person's own mail.
//
// Order     the queue is searched before the kept messages, since mail moves in that direction.
// Rule      if a message's Reply-To is not recorded, the search reads the message's header.
// See       AddressReports; Docs/Internals/Storage.md#erasing-an-address.

package import API
package import Cluster
package import History
package import MailQueue
import NIOCore
import Networking
package import NodeAPI
package import Primitives
package import QueueModel
import SMTP
import Tables

/// The mail that a search has found for one person.
package struct PersonalFindings: Sendable {
    /// Mail from or to the person.
    package var queued: [PersonalMail] = []
    package var kept: [QueueID] = []
    /// Further mail whose Reply-To names the person.
    package var queuedByReplyTo: [PersonalMail] = []
    package var keptByReplyTo: [QueueID] = []
    /// The part of that mail whose events do not have the Reply-To.
    package var unrecorded: [QueueID] = []
    package var history = PersonalHistory()
    /// The messages that other nodes have found only by Reply-To in their histories.
    package var elsewhereByReplyTo: Set<QueueID> = []

    package var ownIDs: [QueueID] { self.queued.map(\.id) + self.kept + self.history.own }

    /// All messages whose Reply-To is known to name the person.
    package var allReplyToIDs: Set<QueueID> {
        Set(self.queuedByReplyTo.map(\.id) + self.keptByReplyTo).union(self.history.byReplyTo)
            .union(self.elsewhereByReplyTo)
    }

    /// The messages that concern the person only by their Reply-To.
    package var replyToIDs: Set<QueueID> { self.allReplyToIDs.subtracting(self.ownIDs) }
}

package struct AddressSurvey: Sendable {
    /// One element for each of the people.
    package var findings: [PersonalFindings]
    /// By the id of an original, the resends of it that are kept or queued.
    fileprivate var keptResends: [String: [QueueID]] = [:]
    fileprivate var queuedResends: [String: [PersonalMail]] = [:]
    /// Messages without a recorded Reply-To whose headers were not read.
    var uncheckedMessages = 0
    /// When the events without a recorded Reply-To expire; nil if there are none.
    package var oldEventsUntil: WallTime?
    /// The nodes whose history could not be searched.
    package var unsearchedNodes: [String] = []
    package var hasHistoryFailed = false

    fileprivate init(_ people: People, _ queued: PersonalQueue) {
        self.findings = people.all.map { _ in PersonalFindings() }
        for mail in queued.own { self.findings[mail.person].queued.append(mail) }
        for mail in queued.byReplyTo { self.findings[mail.person].queuedByReplyTo.append(mail) }
        self.use(queuedResends: queued.resends)
    }

    package var unchecked: UncheckedDocument {
        var unchecked = UncheckedDocument()
        unchecked.messages = self.uncheckedMessages
        unchecked.hasOldEvents = self.oldEventsUntil != nil
        unchecked.oldEventsUntil = self.oldEventsUntil?.rfc3339
        unchecked.nodes = self.unsearchedNodes.sorted()
        return unchecked
    }

    package mutating func use(queuedResends: [PersonalMail]) {
        self.queuedResends = Dictionary(grouping: queuedResends) { $0.resendOf ?? "" }
    }

    /// Resends to other recipients count too, since they have the same text. A resend stands before
    /// its original in `kept`, since only the original leads to the resend.
    package func resends(of originals: [QueueID]) -> (kept: [QueueID], queued: [PersonalMail]) {
        var kept: [QueueID] = []
        var queued: [PersonalMail] = []
        guard !self.keptResends.isEmpty || !self.queuedResends.isEmpty else { return ([], []) }
        var seen = Set(originals)
        var next = seen.sorted()
        while !next.isEmpty {
            let texts = next.map(\.text)
            let waiting = texts.flatMap { self.queuedResends[$0] ?? [] }
                .filter { seen.insert($0.id).inserted }
            let left = texts.flatMap { self.keptResends[$0] ?? [] }
                .filter { seen.insert($0).inserted }
            kept = left + kept
            queued += waiting
            next = left + waiting.map(\.id)
        }
        return (kept, queued)
    }
}

package struct AddressSearch: Sendable {
    /// A search spends this long on the headers of messages without a recorded Reply-To.
    private static let headerSearchTime = Duration.seconds(5)

    private let node: NodeAccess
    private let history: HistoryService

    package init(_ node: NodeAccess, history: HistoryService) {
        self.node = node
        self.history = history
    }

    /// - Parameter limit: the search ends when it has found this much of the people's own mail.
    package func queued(
        for people: People, before index: UInt64 = .max, limit: Int = .max
    ) async throws -> PersonalQueue {
        var found = PersonalQueue()
        var cursor = QueueCursor()
        while !cursor.isDone, found.own.count < limit {
            let some = try await self.node.read(advancing: &cursor) { queue, _, cursor in
                people.mail(before: index, cursor: &cursor, in: queue.core)
            }
            found.append(some)
            ErasureRun.count(some.searched)
        }
        return found
    }

    /// How far a survey goes.
    package struct Extent {
        /// The limit for each list of one person's kept messages.
        package var keptMax: Int
        /// Whether the search may end as soon as one list is full.
        var endsWhenFull: Bool
        /// Whether headers are read without a time limit.
        var readsAllHeaders: Bool

        package init(keptMax: Int, endsWhenFull: Bool = false, readsAllHeaders: Bool = false) {
            self.keptMax = keptMax
            self.endsWhenFull = endsWhenFull
            self.readsAllHeaders = readsAllHeaders
        }
    }

    /// - Parameter queued: the result of a search of the queue that has just ended.
    package func survey(_ people: People, beside queued: PersonalQueue, _ extent: Extent)
        async throws
        -> AddressSurvey
    {
        var survey = AddressSurvey(people, queued)
        var time: Duration? = extent.readsAllHeaders ? nil : Self.headerSearchTime
        for (place, id) in queued.unrecorded.enumerated().reversed() {
            if let time, time <= .zero {
                survey.uncheckedMessages += place + 1
                break
            }
            let named = await self.people(people, inHeaderWithin: &time) {
                try await self.node.openBody(of: id)
            }
            for person in named ?? [] {
                let mail = await self.node.peek { queue, _ in
                    People.mail(id, of: person, isConfined: people.isConfined, in: queue.core)
                }
                survey.findings[person].add(unrecorded: id, queued: mail)
            }
            // A message that has left meanwhile is among the kept ones, or is gone.
            if named == nil, await self.node.peek({ queue, _ in queue.core.contains(id) }) {
                survey.uncheckedMessages += 1
            }
        }
        var after: RowKey?
        repeat {
            let page = try await self.node.tables.page(
                KeptMessage.self, prefix: RowKey(), after: after, limit: 1000)
            for found in page.rows {
                await self.add(found.row, of: people, to: &survey, extent, headerTime: &time)
            }
            ErasureRun.count(page.rows.count)
            let isFull = survey.findings.contains {
                max($0.kept.count, $0.keptByReplyTo.count) >= extent.keptMax
            }
            after = isFull && extent.endsWhenFull ? nil : page.next
        } while after != nil
        try await self.addHistory(of: people, to: &survey, extent)
        return survey
    }

    private func add(
        _ row: KeptMessage, of people: People, to survey: inout AddressSurvey, _ extent: Extent,
        headerTime: inout Duration?
    ) async {
        let envelope = row.envelope
        if let original = envelope.facts[text: .resendOf] {
            survey.keptResends[original, default: []].append(row.id)
        }
        guard people.covers(mailOf: envelope.facts.account) else { return }
        let parties = people.parties(to: envelope)
        for person in parties where survey.findings[person].kept.count < extent.keptMax {
            survey.findings[person].kept.append(row.id)
        }
        guard parties.count < people.all.count else { return }
        let isRecorded = envelope.facts.has(.replyTo)
        var named: [Int]? = people.inReplyTo(of: envelope)
        if !isRecorded {
            named = await self.people(people, inHeaderWithin: &headerTime) {
                try await self.node.openBody(of: row)
            }
        }
        if named == nil { survey.uncheckedMessages += 1 }
        for person in named ?? []
        where !parties.contains(person)
            && survey.findings[person].keptByReplyTo.count < extent.keptMax
        {
            survey.findings[person].keptByReplyTo.append(row.id)
            if !isRecorded { survey.findings[person].unrecorded.append(row.id) }
        }
    }

    /// Searches this node's history.
    package func searchHistory(for people: People, endsWhenFull: Bool = false) async throws
        -> (people: [PersonalHistory], oldEventsUntil: WallTime?)
    {
        var found = people.all.map { _ in PersonalHistory() }
        guard self.node.history != nil else { return (found, nil) }
        for part in try await self.history.askUnerased({ $0.parts })
        where !(endsWhenFull && found.contains(where: \.isFull)) {
            found = try await self.history.askUnerased { [found] store throws(HistoryFault) in
                try store.messages(of: people, in: part, adding: found)
            }
            ErasureRun.count(1)
        }
        let until = try await self.history.askUnerased { store throws(HistoryFault) in
            try store.expiryOfEventsWithoutReplyTo()
        }
        return (found, until)
    }

    private func addHistory(of people: People, to survey: inout AddressSurvey, _ extent: Extent)
        async throws
    {
        guard self.node.history != nil else { return }
        do {
            let found = try await self.searchHistory(for: people, endsWhenFull: extent.endsWhenFull)
            survey.oldEventsUntil = found.oldEventsUntil
            for (person, one) in found.people.enumerated() { survey.findings[person].history = one }
        } catch {
            // A resend is kept for longer than its original, so only events may lead to it.
            guard survey.keptResends.isEmpty, survey.queuedResends.isEmpty else { throw error }
            survey.unsearchedNodes = [await self.node.state().name]
            survey.hasHistoryFailed = true
        }
    }

    /// The people whom the Reply-To of a stored message names. Nil if the header was not read.
    ///
    /// - Parameter time: the time that is left for reading headers; nil for no limit.
    private func people(
        _ people: People, inHeaderWithin time: inout Duration?,
        open: () async throws -> BodySource
    ) async -> [Int]? {
        if let time, time <= .zero { return nil }
        let began = SystemClock.bootTime()
        ErasureRun.count(1)
        defer { time = time.map { $0 - (SystemClock.bootTime() - began) } }
        do {
            let limit = MessageOutline.Limit.headerBytes
            let text = try await self.start(of: try await open()) { text in
                text.count >= limit || text.firstRange(of: "\r\n\r\n".utf8) != nil
            }
            let fields = HeaderFields(text, text.indices).fields.filter { $0.name == "reply-to" }
            let addresses = fields.flatMap {
                RecordedFields.addresses(in: Array(text[$0.valueStart..<$0.range.upperBound]))
            }
            return people.indexes(of: addresses)
        } catch {
            return nil  // the answer counts the message as unchecked
        }
    }

    /// The first pieces of a stored message.
    package func start(of source: BodySource, until isEnough: ([UInt8]) -> Bool) async throws
        -> [UInt8]
    {
        var pieces = BodyPieces(source, self.node)
        var text: [UInt8] = []
        while !isEnough(text), let piece = try await pieces.next() {
            text += piece.readableBytesView
        }
        return text
    }
}

extension PersonalFindings {
    fileprivate mutating func add(unrecorded id: QueueID, queued mail: PersonalMail?) {
        guard let mail, !self.queued.contains(where: { $0.id == id }) else { return }
        self.queuedByReplyTo.append(mail)
        self.unrecorded.append(id)
    }
}
