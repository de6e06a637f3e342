// BrakeRecord.swift - the table of each account's recent results, for the automatic pause.
//
// A record counts an account's recipients, bad mailboxes, complaints and refusals as spam for each
// of the last seven days (see BrakeDays). A late bounce or a complaint is counted on the day on
// which its mail left.
//
// Transactional and bulk mail are counted separately, so that neither hides the results of the
// other, or is paused for them. Below `FeatureLevel.streamPauses`, all mail counts as
// transactional.
//
// Any recipient can write reports with the tokens of the mail that it has received. The record
// therefore remembers the last 32 reporters, and does not count their repeated reports.
//
// See       Statistics/Brake; Docs/Guides/AutomaticPause.md.

package import Primitives
package import SMTP
package import Tables

/// A number of bad results, such as complaints, among the recipients of a span of days.
package struct BrakeShare: Equatable, Sendable {
    package var count: UInt64 = 0
    package var recipients: UInt64 = 0
    package var days = 0
    /// This is false if `recipients` is below the minimum.
    package var isEnough = false
    package var stream = MailStream.transactional

    /// - Parameter millionths: 0 is never reached.
    package func reaches(_ millionths: UInt64) -> Bool {
        self.isEnough && millionths > 0 && self.count * 1_000_000 >= millionths * self.recipients
    }

    func isHigher(than other: Self) -> Bool {
        self.count.multipliedFullWidth(by: other.recipients)
            > other.count.multipliedFullWidth(by: self.recipients)
    }

    /// A share that has the minimum of mail comes before one that does not.
    fileprivate func isWorse(than other: Self) -> Bool {
        guard self.isEnough == other.isEnough else { return self.isEnough }
        if self.isEnough, self.isHigher(than: other) { return true }
        if self.isEnough, other.isHigher(than: self) { return false }
        return (self.count, self.recipients) > (other.count, other.recipients)
    }

    /// Such as "bad mailboxes: 61 of 500 recipients (12.2%) today".
    package func text(_ noun: String) -> String {
        let hundredths = self.count * 10_000 / max(1, self.recipients)
        var percent = "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)"
        while percent.last == "0" { percent.removeLast() }
        if percent.last == "." { percent.removeLast() }
        return "\(noun): \(self.count) of \(self.recipients) recipients (\(percent)%) "
            + (self.days <= 1 ? "today" : "in \(self.days) days")
    }
}

package struct BrakeRecord: Equatable, Sendable {
    package static let daysMax: Int64 = 7
    /// This bit of the stored number of days says that the record ends with its bulk days.
    private static let hasBulkBit = BrakeDays.headerLimit
    package static let lifetime = Duration.seconds((Self.daysMax + 1) * 86_400)

    /// A reader whose bounce or complaint has counted, and the day on which it has.
    package struct Reporter: Equatable, Sendable {
        /// A reader counts again after so many others, and so adds at most 3 % to their number.
        static let countMax = 32

        let id: UInt32
        let day: Int64

        /// `Jo+1@` and `jo+2@` get the same id. All readers with an unknown address share an id
        /// too.
        package static func id(_ kind: EventKind, of address: String) -> UInt32 {
            let name = Suppression.name(address)
            let at = name.lastIndex(of: UInt8(ascii: "@")) ?? name.count
            var hash = StableHash()
            hash.add(UInt64(kind.rawValue))
            hash.add(Array(name[..<at].prefix { $0 != UInt8(ascii: "+") } + name[at...]))
            return UInt32(truncatingIfNeeded: hash.value)
        }
    }

    package let owner: AccountID
    var transactional = BrakeDays()
    var bulk = BrakeDays()
    /// The oldest reporter comes first.
    var reporters: [Reporter] = []
    /// Mail that was sent before this time is not counted.
    package private(set) var resumedAt: WallTime?
    /// The day of its last `BrakeWarning`.
    package var warnedOn: Int64 = 0
    package var keptUntil = QueueTime.zero

    package init(_ owner: AccountID, resumedAt: WallTime? = nil) {
        (self.owner, self.resumedAt) = (owner, resumedAt)
    }

    /// Returns the record with which the count begins anew. It remembers only the busiest days.
    package func resumed(at now: WallTime) -> Self {
        var record = Self(self.owner, resumedAt: now)
        record.transactional = self.transactional.resumed(at: now)
        record.bulk = self.bulk.resumed(at: now)
        return record
    }

    private func days(of stream: MailStream) -> BrakeDays {
        stream == .bulk ? self.bulk : self.transactional
    }

    private mutating func change<Result>(
        _ stream: MailStream, _ body: (inout BrakeDays) -> Result
    ) -> Result {
        stream == .bulk ? body(&self.bulk) : body(&self.transactional)
    }

    /// Returns the stream of the mail that has left at this time, if nothing else tells it.
    package func busierStream(around sent: WallTime?) -> MailStream {
        self.bulk.volume(around: sent) > self.transactional.volume(around: sent)
            ? .bulk : .transactional
    }

    package mutating func add(
        _ event: CountedEvent, to stream: MailStream, isDoubtful: Bool, at now: WallTime
    ) {
        let index =
            event.isLate
            ? self.day(ofMailSent: event.since, in: stream, now)
            : self.change(stream) { $0.today(now) }
        guard let index else { return }
        if event.isLate {
            guard event.isBadMailbox || event.isReporting, self.admit(event.reporter, at: now)
            else { return }
        }
        self.change(stream) { $0.add(event, isDoubtful: isDoubtful, to: index) }
    }

    package mutating func add(_ decision: SpamDecision) {
        self.change(decision.stream) { $0.add(decision) }
    }

    /// Returns false if this reader was already counted within `daysMax`.
    private mutating func admit(_ id: UInt32, at now: WallTime) -> Bool {
        let today = Resolution.day.period(of: now)
        self.reporters.removeAll { !(0..<Self.daysMax).contains(today - $0.day) }
        guard !self.reporters.contains(where: { $0.id == id }) else { return false }
        if self.reporters.count == Reporter.countMax { self.reporters.removeFirst() }
        self.reporters.append(Reporter(id: id, day: today))
        return true
    }

    /// Returns nil if the mail is too old, or was sent before the account was resumed.
    private func day(ofMailSent sent: WallTime?, in stream: MailStream, _ now: WallTime) -> Int? {
        let oldest = Resolution.day.start(of: Resolution.day.period(of: now) - Self.daysMax + 1)
        guard sent ?? oldest >= max(oldest, self.resumedAt ?? oldest) else { return nil }
        return self.days(of: stream).day(ofMailSent: sent)
    }

    // MARK: Shares.

    package func isClean(_ stream: MailStream) -> Bool { self.days(of: stream).isClean }

    /// Returns the recipients of the stream's busiest day among the last seven.
    package func busiestDay(of stream: MailStream, at now: WallTime) -> UInt64 {
        self.days(of: stream).peak(at: now)?.answered ?? 0
    }

    package func spamRefusals(
        of stream: MailStream?, minimum: UInt64, onlyConfirmed: Bool, at now: WallTime
    ) -> BrakeShare {
        self.worst(of: stream, minimum: minimum, at: now) {
            (onlyConfirmed ? $0.confirmedSpam : $0.spam, $0.answered)
        }
    }

    /// - Parameter onlySure: leaves out the doubtful ones, also from the recipients.
    package func badMailboxes(
        of stream: MailStream?, minimum: UInt64, onlySure: Bool, at now: WallTime
    ) -> BrakeShare {
        self.worst(of: stream, minimum: minimum, at: now) { day in
            let left = onlySure ? day.doubtful : 0
            return (
                day.badMailboxes - min(day.badMailboxes, left),
                day.answered - min(day.answered, left)
            )
        }
    }

    package func complaints(of stream: MailStream?, minimum: UInt64, at now: WallTime) -> BrakeShare
    {
        self.worst(of: stream, minimum: minimum, at: now) { ($0.complaints, $0.reportable) }
    }

    /// Returns how many of the share's bad mailboxes an outage of their provider may explain.
    package func doubtful(in share: BrakeShare, at now: WallTime) -> UInt64 {
        self.days(of: share.stream).sum(ofLast: share.days, at: now) { $0.doubtful }
    }

    /// Returns how many of the share's refusals for spam are confirmed.
    package func confirmedSpam(in share: BrakeShare, at now: WallTime) -> UInt64 {
        self.days(of: share.stream).sum(ofLast: share.days, at: now) { $0.confirmedSpam }
    }

    /// - Parameter stream: nil selects the stream whose share is worse.
    private func worst(
        of stream: MailStream?, minimum: UInt64, at now: WallTime,
        _ numbers: (BrakeDays.Day) -> (count: UInt64, of: UInt64)
    ) -> BrakeShare {
        var share = self.days(of: stream ?? .bulk).worst(minimum: minimum, at: now, numbers)
        share.stream = stream ?? .bulk
        guard stream == nil else { return share }
        let transactional = self.transactional.worst(minimum: minimum, at: now, numbers)
        return share.isWorse(than: transactional) ? share : transactional
    }
}

extension BrakeRecord: TableRow {
    package static let table = Table(
        id: 61, name: "accounts' results", level: FeatureLevel.statistics, rowsMax: 400_000,
        kind: .resident(bytesMax: 128 << 20), expires: true, backup: .included)

    package var key: RowKey { self.owner.rowKey }
    package var expiry: QueueTime? { self.keptUntil }

    package func encode(into writer: inout ByteWriter) {
        writer.time(self.keptUntil)
        writer.varint(UInt64(clamping: self.resumedAt?.milliseconds ?? 0))
        writer.varint(UInt64(self.warnedOn))
        let hasBulk = self.bulk != BrakeDays() || self.transactional.hasFormerPeak
        self.transactional.encode(into: &writer, flag: hasBulk ? Self.hasBulkBit : 0)
        writer.varint(self.reporters.count)
        for reporter in self.reporters {
            writer.u32(reporter.id)
            writer.varint(UInt64(reporter.day))
        }
        guard hasBulk else { return }
        self.bulk.encode(into: &writer)
        self.transactional.encodeFormerPeak(into: &writer)
        self.bulk.encodeFormerPeak(into: &writer)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        try self.init(try AccountID(rowKey: &key), from: &reader)
    }

    package init(_ owner: AccountID, from reader: inout ByteReader) throws(CodecError) {
        self.init(owner)
        self.keptUntil = try reader.time()
        let resumed = Int64(try reader.count(atMost: .max))
        self.resumedAt = resumed == 0 ? nil : WallTime(milliseconds: resumed)
        self.warnedOn = Int64(try reader.count(atMost: .max))
        let header = try reader.count(atMost: 2 * Self.hasBulkBit - 1)
        self.transactional = try BrakeDays(header: header % Self.hasBulkBit, from: &reader)
        for _ in 0..<(try reader.count(atMost: Reporter.countMax)) {
            self.reporters.append(
                Reporter(id: try reader.u32(), day: Int64(try reader.count(atMost: .max))))
        }
        guard header >= Self.hasBulkBit else { return }
        let bulkHeader = try reader.count(atMost: BrakeDays.headerLimit - 1)
        self.bulk = try BrakeDays(header: bulkHeader, from: &reader)
        try self.transactional.readFormerPeak(from: &reader)
        try self.bulk.readFormerPeak(from: &reader)
    }
}
