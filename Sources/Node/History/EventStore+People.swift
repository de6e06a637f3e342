// EventStore+People.swift - finds the events of the people whom an erasure is about.
//
// Limits    each call reads one segment, since new events wait meanwhile.
// See       EventStore+Erasing, which removes those events.

package import Primitives
package import QueueModel
import SMTP

/// Names the events of a segment, even if that is rewritten.
package struct HistoryPart: Sendable {
    fileprivate var cluster: ClusterID
    fileprivate var range: IndexRange
}

/// The messages of which the history has events for one person.
package struct PersonalHistory: Sendable {
    /// Each set stops growing at this size.
    package static let messagesMax = 20_000

    /// Mail from or to the person.
    package private(set) var own: Set<QueueID> = []
    /// Mail whose Reply-To names the person.
    package private(set) var byReplyTo: Set<QueueID> = []
    /// The reports that were made about the person's own mail.
    package private(set) var reports: Set<QueueID> = []

    package init() {}

    package var isFull: Bool { max(self.own.count, self.byReplyTo.count) >= Self.messagesMax }

    fileprivate mutating func add(own event: Event) {
        if self.own.count < Self.messagesMax { self.own.insert(event.id) }
        guard event.kind == .reportSent, self.reports.count < Self.messagesMax,
            let report = QueueID(text: event.details.related)
        else { return }
        self.reports.insert(report)
    }

    fileprivate mutating func add(byReplyTo event: Event) {
        if self.byReplyTo.count < Self.messagesMax { self.byReplyTo.insert(event.id) }
    }
}

extension EventStore {
    /// The newest first.
    package var parts: [HistoryPart] {
        (self.segments.filter { $0.cluster != self.cluster } + self.own).reversed().map {
            HistoryPart(cluster: $0.cluster, range: IndexRange(after: $0.after, last: $0.last))
        }
    }

    /// The events of mail from or to the person, or with the person in Reply-To, the newest first.
    /// Reading stops after the block that reaches `limit`.
    package func events(of person: Person, in part: HistoryPart, limit: Int) throws(HistoryFault)
        -> [Event]
    {
        try self.repairing {
            var found: [Event] = []
            try self.visitEvents(near: People([person]), in: part) { events in
                found += events.reversed().filter { event in
                    (event.parties(isConfined: person.isConfined) + event.message.replyTo).contains(
                        where: person.has)
                }
                return found.count < limit
            }
            return found
        }
    }

    /// Adds the messages of one part to `known`, which has an element for each of the people.
    package func messages(of people: People, in part: HistoryPart, adding known: [PersonalHistory])
        throws(HistoryFault) -> [PersonalHistory]
    {
        try self.repairing {
            var found = known
            try self.visitEvents(near: people, in: part) { events in
                for event in events {
                    for person in people.indexes(of: event.parties(isConfined: people.isConfined)) {
                        found[person].add(own: event)
                    }
                    for person in people.indexes(of: event.message.replyTo) {
                        found[person].add(byReplyTo: event)
                    }
                }
                return true
            }
            return found
        }
    }

    /// About when the last events from before Reply-To was recorded will be deleted. Nil if there
    /// are no such events. They are the oldest of each cluster, so a few blocks are enough.
    package func expiryOfEventsWithoutReplyTo() throws(HistoryFault) -> WallTime? {
        try self.repairing {
            var ends: [WallTime] = []
            for segments in Dictionary(grouping: self.segments, by: \.cluster).values {
                guard let last = try self.lastWithoutReplyTo(in: segments) else { continue }
                let sealed = last.openSince.map { $0 + self.limits.segmentTime }
                ends.append(
                    (sealed ?? WallTime(milliseconds: last.index.newest)) + self.limits.keep)
            }
            return ends.max()
        }
    }

    /// A binary search among the segments of one cluster. It skips those that give no answer.
    private func lastWithoutReplyTo(in segments: [Segment]) throws -> Segment? {
        var found: Segment?
        var rest = segments
        while !rest.isEmpty {
            // The oldest segment comes first, since it usually shows that there are no such events.
            let place = found == nil ? 0 : rest.count / 2
            let segment = rest.remove(at: place)
            let details = try self.reading(segment) { try segment.firstMessageOfClient() }
            guard let details else { continue }
            if details.furtherFacts.has(.replyTo) {
                rest.removeLast(rest.count - place)
            } else {
                found = segment
                rest.removeFirst(place)
            }
        }
        return found
    }

    /// Gives the events of the people's account, block by block from new to old, until `body`
    /// returns false. Most events that name none of the people are left out.
    private func visitEvents(
        near people: People, in part: HistoryPart, _ body: ([Event]) -> Bool
    ) throws {
        let known = people.all.compactMap(\.searchKey)
        let keys = known.count == people.all.count ? Set(known) : nil
        var isWanted = true
        for segment in self.segments.reversed()
        where isWanted && segment.cluster == part.cluster && segment.last > part.range.after
            && segment.after < part.range.last
        {
            try self.reading(segment) {
                try segment.visitBlocks(with: keys?.map { UInt64($0) << 32 }) { block in
                    let events = try block.events(of: part.cluster) { record in
                        keys.map { record.hasAddress(withKeyIn: $0) } ?? true
                    }
                    isWanted = body(
                        events.filter {
                            $0.index > part.range.after && $0.index <= part.range.last
                                && people.covers(mailOf: $0.message.account)
                                && !(people.isConfined && $0.recipientRole == .copy)
                        })
                    return isWanted
                }
            }
        }
    }
}

extension Event {
    fileprivate var recipientRole: RecipientRoles.Role {
        self.message.roles[self.details.recipient]
    }

    /// A customer does not see the target of an alias.
    fileprivate func parties(isConfined: Bool) -> [String] {
        let isHidden = isConfined && self.recipientRole != .given
        return (isHidden ? [self.original] : [self.address, self.original]) + self.senders
    }
}

extension RecordReader {
    /// - Parameter keys: values of `Person.searchKey`.
    fileprivate func hasAddress(withKeyIn keys: Set<UInt32>) -> Bool {
        let details = self.detailSpans
        let spans = [self.address, self.original, self.sender, details.author, details.givenSender]
        return (spans + details.replyTo).contains { span in
            SearchKey.ofAddress(self.bytes, span) { keys.contains(UInt32($0 >> 32)) }
        }
    }
}

extension Segment {
    /// Segments that begin with this many blocks of other events give no answer.
    private static let firstBlocksMax = 4

    /// The details of the oldest message that a client has submitted, and whose sender is not
    /// erased.
    fileprivate func firstMessageOfClient() throws -> MessageDetails? {
        let table = try self.table()
        for number in table.indices.prefix(Self.firstBlocksMax) {
            let events = try self.block(number, of: table).events(of: self.cluster) { _ in true }
            let first = events.first {
                $0.kind != .refused && !$0.message.isReport && !$0.message.client.isEmpty
            }
            if let first { return first.message }
        }
        return nil
    }
}
