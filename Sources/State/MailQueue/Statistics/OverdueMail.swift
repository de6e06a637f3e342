// OverdueMail.swift - counts the transactional mail that has waited longer than a limit.
//
// Never     counts bulk, test, scheduled or incoming mail, reports or archive copies.
// Cost      one pass over the messages, in slices. Of a young message, only the flags are read.
// See       Operations' LateMail, which decides whether this mail is a problem.

package import Primitives
package import QueueModel
import SMTP

package struct OverdueMail: Sendable {
    /// The mail is counted by age, up to each of these multiples of the limit, and beyond.
    package static let ageFactors = [2, 16]
    package static let mailboxesMax = 20
    private static let samplesMax = 8
    private static let sliceMessages = 500
    /// Greylisting that lasts longer than this is not ordinary.
    private static let greylistingMax = Duration.seconds(1800)

    package enum Kind: Hashable, Sendable {
        /// The mail waits for a hold, an operator's limit, or the pause or rate of its account.
        case intended
        /// The host has deferred the mail because of its mailbox, which may be full.
        case mailbox
        /// No host has answered, as with a dead domain.
        case unanswered
        case other
    }

    package struct Group: Hashable, Sendable {
        /// It is empty for mail without an account.
        package var account: String
        package var provider: String
        package var kind: Kind
    }

    package struct Count: Sendable {
        /// The recipients in each class of `ageFactors`.
        package var byAge = [Int](repeating: 0, count: OverdueMail.ageFactors.count + 1)
        /// The hashes of up to `mailboxesMax` different addresses.
        package var mailboxes: Set<Int> = []
        package var oldest = Duration.zero
        /// The newest of these deliveries.
        package var samples: [DeliveryID] = []

        package var recipients: Int { self.byAge.reduce(0, +) }
    }

    package let limit: Duration
    package var groups: [Group: Count] = [:]

    package init(limit: Duration) { self.limit = limit }

    package mutating func add(_ later: OverdueMail) {
        self.groups.merge(later.groups) { older, newer in
            var sum = older
            sum.byAge = zip(older.byAge, newer.byAge).map(+)
            sum.mailboxes.formUnion(
                newer.mailboxes.prefix(max(0, Self.mailboxesMax - older.mailboxes.count)))
            sum.oldest = max(older.oldest, newer.oldest)
            sum.samples = (older.samples + newer.samples).suffix(Self.samplesMax)
            return sum
        }
    }

    /// Counts the next messages. Advances `cursor`; its `isDone` marks the end.
    ///
    /// - Parameter provider: translates the queue's name of a provider.
    package init(
        limit: Duration, at now: QueueTime, cursor: inout QueueCursor, in queue: MailQueue,
        provider: (String) -> String
    ) {
        self.limit = limit
        queue.core.walk(QueueFilter(), &cursor, steps: Self.sliceMessages) { slot in
            let (row, age) = (queue.core.messages[slot], queue.core.age(of: slot, at: now))
            if age >= limit || Self.isHalfExpired(row, age: age), !row.flags.contains(.isReport),
                !row.isIncoming
            {
                self.count(slot, age: age, in: queue, provider)
            }
            return true
        }
    }

    /// A login code may expire before it reaches the limit, and would then never be late.
    private static func isHalfExpired(_ row: MessageRow, age: Duration) -> Bool {
        guard row.flags.contains(.hasLimit), case let timing = row.head.timing, let end = timing.end
        else { return false }
        return age * 2 >= end - timing.start
    }

    private mutating func count(
        _ message: UInt32, age: Duration, in queue: MailQueue, _ provider: (String) -> String
    ) {
        let row = queue.core.messages[message]
        let ageClass = Self.ageFactors.count { age >= self.limit * $0 }
        for slot in (0..<row.deliveryCount).lazy.map({ row.deliverySlot(UInt16($0)) })
        where slot != Slot.none {
            guard queue.core.sender(ofLane: queue.core[slot].lane).stream == .transactional else {
                return
            }
            guard let view = Self.view(of: slot, in: queue),
                let kind = Self.kind(of: view, row, age: age, in: queue)
            else { continue }
            let group = Group(
                account: row.accountName, provider: provider(queue.core.providerName(of: slot)),
                kind: kind)
            var count = self.groups.removeValue(forKey: group) ?? Count()
            count.byAge[ageClass] += view.indexes.count
            let room = max(0, Self.mailboxesMax - count.mailboxes.count)
            for recipient in room == 0 ? [] : row.recipients(at: Array(view.indexes.prefix(room))) {
                var hash = StableHash()
                hash.add(recipient.address.lowercased())
                count.mailboxes.insert(Int(truncatingIfNeeded: hash.value))
            }
            count.oldest = max(count.oldest, age)
            count.samples = (count.samples + [view.id]).suffix(Self.samplesMax)
            self.groups[group] = count
        }
    }

    /// Returns nil for mail that is not expected to have arrived.
    private static func kind(
        of view: DeliveryView, _ row: MessageRow, age: Duration, in queue: MailQueue
    ) -> Kind? {
        switch view.cause {
        case .scheduled, nil: return nil
        case .held, .accountPaused, .accountRate, .limited: return .intended
        case .retry, .unreachable, .sending, .throttled, .turn, .providerPaused, .noSource,
            .sourcePaused, .domainLimited, .dkimRecordLost:
            let verdict = queue.core.verdicts[row.verdict(Int(view.indexes[0]))]
            if verdict?.replyClass == .greylisted, age < Self.greylistingMax { return nil }
            if verdict?.isAboutMailbox == true { return .mailbox }
            let isTried = [.retry, .unreachable, .sending].contains(view.cause)
            return isTried && [nil, .badDomain].contains(verdict?.replyClass) ? .unanswered : .other
        }
    }

    private static func view(of slot: UInt32, in queue: MailQueue) -> DeliveryView? {
        let row = queue.core.messages[queue.core[slot].message]
        let pending = queue.core.pendingRecipients(of: slot).filter { !row.isCopy(Int($0)) }
        guard !pending.isEmpty else { return nil }
        var view = MailListing.view(of: slot, pending, in: queue)
        WaitCause.explain(&view, of: slot, in: queue)
        return view
    }

    /// Returns those of the deliveries that still wait, and the last one in line behind each.
    package static func views(of ids: [DeliveryID], in queue: MailQueue)
        -> (own: [DeliveryView], last: [DeliveryView])
    {
        let slots = ids.map(queue.core.slot(of:)).filter { $0 != Slot.none }
        let ends = Set(slots.map { queue.core[$0].lane }).sorted().compactMap {
            Self.lastDelivery(inLane: $0, queue.core)
        }
        return (
            slots.compactMap { Self.view(of: $0, in: queue) },
            ends.compactMap { Self.view(of: $0, in: queue) }
        )
    }

    /// Leased mail is in no list of its lane, so it is looked for among the newest messages.
    private static func lastDelivery(inLane lane: UInt32, _ core: QueueCore) -> UInt32? {
        guard core.turns.lanes[lane].readyLast == Slot.none else {
            return core.turns.lanes[lane].readyLast
        }
        var message = core.messages.newest
        for _ in 0..<(10 * Self.sliceMessages) where message != Slot.none {
            let slot = core.messages[message].deliverySlot(0)
            if slot != Slot.none, core[slot].lane == lane { return slot }
            message = core.messages[message].older
        }
        return nil
    }
}

extension Verdict {
    /// The reply concerns one mailbox (RFC 3463 §3.3), and says nothing about other mail.
    var isAboutMailbox: Bool {
        [.mailboxFull, .inactiveMailbox, .badMailbox].contains(self.replyClass)
            || self.reply.enhanced?.subject == 2 && self.replyClass != .greylisted
    }
}
