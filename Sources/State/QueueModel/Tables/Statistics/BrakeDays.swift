// BrakeDays.swift - the results of one stream of an account, for each of the last seven days.
//
// An average over the week would let much good mail hide a bad list, but a single day may have too
// little mail to judge. So the share is computed for today, for the last two days, and so on. The
// result is the worst share among the spans that have the minimum of mail. For example, with a
// minimum of 500, 100 bad mailboxes among today's 500 recipients give 20 %, even after a million
// good deliveries yesterday.
//
// See       BrakeRecord, which has the days of both streams.

import Primitives
import Tables

struct BrakeDays: Equatable, Sendable {
    /// This bit of the stored number of days says that each day ends with its refusals for spam.
    private static let hasSpamBit = 8
    /// The stored number of days, with `hasSpamBit`, is below this value.
    static let headerLimit = 16

    struct Day: Equatable, Sendable {
        let number: Int64
        var answered: UInt64 = 0
        var badMailboxes: UInt64 = 0
        /// An outage of their provider may explain this many of `badMailboxes`.
        var doubtful: UInt64 = 0
        var reportable: UInt64 = 0
        var complaints: UInt64 = 0
        /// The refusals for spam that were not excused.
        var spam: UInt64 = 0
        /// The account is at fault for this many of `spam`.
        var confirmedSpam: UInt64 = 0
    }

    /// The days are in ascending order.
    private var days: [Day]
    /// The busiest day before the last resume. Only its number and `answered` are kept.
    private var formerPeak = Day(number: 0)

    init(_ days: [Day] = []) { self.days = days }

    // MARK: Counting.

    /// - Parameter index: from `today` or `day(ofMailSent:)`.
    mutating func add(_ event: CountedEvent, isDoubtful: Bool, to index: Int) {
        if event.isAnswer { self.days[index].answered += 1 }
        if event.isBadMailbox { self.days[index].badMailboxes += 1 }
        if event.isSpamRefusal { self.days[index].spam += 1 }
        if isDoubtful { self.days[index].doubtful += 1 }
        guard event.isReporting else { return }
        if event.isLate {
            self.days[index].complaints += 1
        } else {
            self.days[index].reportable += 1
        }
    }

    /// Confirms or excuses open refusals for spam, the newest first. Refusals from before a resume
    /// are no longer open, so a late decision cannot pause the account again.
    mutating func add(_ decision: SpamDecision) {
        var rest = decision.recipients
        for index in self.days.indices.reversed() {
            let day = self.days[index]
            let count = min(rest, day.spam - min(day.spam, day.confirmedSpam))
            rest -= count
            if decision.isConfirmed {
                self.days[index].confirmedSpam += count
            } else {
                self.days[index].spam -= count
            }
        }
    }

    /// Returns the index of the present day, which is added if it is missing.
    mutating func today(_ now: WallTime) -> Int {
        let today = Resolution.day.period(of: now)
        if self.days.last?.number != today {
            // Later days are those of a clock that was wrong.
            self.days.removeAll { $0.number > today || $0.number <= today - BrakeRecord.daysMax }
            if self.days.last?.number != today { self.days.append(Day(number: today)) }
        }
        return self.days.count - 1
    }

    /// Returns the index of the day on which mail has left. Without a time, that is the last day.
    func day(ofMailSent sent: WallTime?) -> Int? {
        guard let sent else { return self.days.indices.last }
        return self.days.firstIndex { $0.number >= Resolution.day.period(of: sent) }
    }

    /// Returns how much mail has left on the day of `sent`, or in all days if the time is unknown.
    func volume(around sent: WallTime?) -> UInt64 {
        let number = sent.map { Resolution.day.period(of: $0) }
        return self.days.reduce(0) { $0 + (number ?? $1.number == $1.number ? $1.answered : 0) }
    }

    /// Returns no counts but those of the busiest day, on which the next pause bases its allowance.
    func resumed(at now: WallTime) -> Self {
        var resumed = Self()
        if let peak = self.peak(at: now) {
            resumed.formerPeak = Day(number: peak.number, answered: peak.answered)
        }
        return resumed
    }

    // MARK: Shares.

    var isClean: Bool {
        self.days.allSatisfy { $0.badMailboxes == 0 && $0.complaints == 0 && $0.spam == 0 }
    }

    /// Returns the busiest of the last seven days.
    func peak(at now: WallTime) -> Day? {
        let today = Resolution.day.period(of: now)
        return (self.days + [self.formerPeak])
            .filter { (0..<BrakeRecord.daysMax).contains(today - $0.number) }
            .max { $0.answered < $1.answered }
    }

    func sum(ofLast days: Int, at now: WallTime, _ number: (Day) -> UInt64) -> UInt64 {
        let today = Resolution.day.period(of: now)
        return self.days.filter { (0..<Int64(days)).contains(today - $0.number) }
            .reduce(0) { $0 + number($1) }
    }

    /// Returns the worst span that has the minimum of mail, or else the longest span.
    func worst(
        minimum: UInt64, at now: WallTime, _ numbers: (Day) -> (count: UInt64, of: UInt64)
    ) -> BrakeShare {
        let today = Resolution.day.period(of: now)
        var (span, worst) = (BrakeShare(), BrakeShare())
        for day in self.days.reversed()
        where (0..<BrakeRecord.daysMax).contains(today - day.number) {
            let (count, recipients) = numbers(day)
            (span.count, span.recipients) = (span.count + count, span.recipients + recipients)
            span.days = Int(today - day.number) + 1
            span.isEnough = span.recipients >= max(1, minimum)
            if !worst.isEnough || span.isHigher(than: worst) { worst = span }
        }
        // After a restore, reports come about mail that the backup has not counted.
        worst.recipients = max(worst.recipients, worst.count)
        return worst
    }

    // MARK: Encoding.

    var hasFormerPeak: Bool { self.formerPeak != Day(number: 0) }

    /// - Parameter flag: is added to the stored number of days.
    func encode(into writer: inout ByteWriter, flag: Int = 0) {
        let hasSpam = self.days.contains { $0.spam > 0 }
        writer.varint(self.days.count + (hasSpam ? Self.hasSpamBit : 0) + flag)
        for day in self.days {
            writer.varint(UInt64(day.number))
            writer.varint(day.answered)
            writer.varint(day.badMailboxes)
            writer.varint(day.doubtful)
            writer.varint(day.reportable)
            writer.varint(day.complaints)
            guard hasSpam else { continue }
            writer.varint(day.spam)
            writer.varint(day.confirmedSpam)
        }
    }

    /// - Parameter header: the stored number of days, which the caller has read, without its flag.
    init(header: Int, from reader: inout ByteReader) throws(CodecError) {
        self.init()
        for index in 0..<(header % Self.hasSpamBit) {
            self.days.append(
                Day(
                    number: Int64(try reader.count(atMost: .max)), answered: try reader.varint(),
                    badMailboxes: try reader.varint(), doubtful: try reader.varint(),
                    reportable: try reader.varint(), complaints: try reader.varint()))
            guard header >= Self.hasSpamBit else { continue }
            self.days[index].spam = try reader.varint()
            self.days[index].confirmedSpam = try reader.varint()
        }
    }

    func encodeFormerPeak(into writer: inout ByteWriter) {
        writer.varint(UInt64(self.formerPeak.number))
        writer.varint(self.formerPeak.answered)
    }

    mutating func readFormerPeak(from reader: inout ByteReader) throws(CodecError) {
        self.formerPeak = Day(
            number: Int64(try reader.count(atMost: .max)), answered: try reader.varint())
    }
}
