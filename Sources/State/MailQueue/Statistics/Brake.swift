// Brake.swift - reports and pauses an account for bad mailboxes, complaints or refusals as spam.
//
// One account with a bad list can ruin the reputation of addresses that all accounts share. The
// brake therefore counts each account's bad mailboxes, complaints and refusals as spam, as shares
// of its mail. `BrakePolicy` has two thresholds for each share: one reports the account to the
// operator, and one pauses it. A pause also needs at least 10 bad mailboxes, 10 confirmed refusals
// as spam, or 2 complaints. Bad mailboxes that a provider's outage may explain cause no pause.
//
// For example, an account sends to a purchased list, and every third address does not exist. The
// log entry whose refusal reaches the threshold also pauses the account and writes an audit row, so
// no node has to watch the counts. When the account is resumed, its counts start from zero.
//
// Transactional and bulk mail have shares of their own, and only the stream that reaches a
// threshold is paused. So a bad newsletter does not stop password resets.
//
// The brake never counts test mail, deferrals, blocks or expired mail. It pauses only customers,
// and not the operator's own accounts.
//
// See       Tables/BrakeRecord, Tables/BrakeRows, OutageDetector, SpamEvidence;
//           Docs/Guides/AutomaticPause.md.

package import Primitives
package import QueueModel
package import SMTP
import Tables

package struct BrakeState: Sendable {
    /// The records that the batch has changed. They replace those of the table.
    fileprivate var records: [BrakeRecord] = []
    /// The dictionary is never iterated.
    fileprivate var places: [AccountID: Int] = [:]
    fileprivate var outages = OutageDetector()
    var keys = KeyCounts()
    /// The last provider that has sent a complaint without being a reporting provider, and that
    /// day.
    fileprivate var unlisted = (provider: "", day: Int64(0))

    /// This cache has the policy's row and the digest of its table. It is not replicated state.
    fileprivate var policy = (row: BrakePolicy(), digest: UInt64(0))
    /// The current entry has brought these accounts to a threshold for a pause. The list is not
    /// replicated state.
    var due: [AccountID] = []
    var spam = SpamNotes()

    init() {}

    @discardableResult
    fileprivate mutating func put(_ record: BrakeRecord) -> Int {
        let place = self.places[record.owner] ?? self.records.count
        if place == self.records.count { self.records.append(record) }
        (self.records[place], self.places[record.owner]) = (record, place)
        return place
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.records.count)
        for record in self.records {
            writer.string(record.owner.name)
            writer.varint(record.owner.storedIndex)
            record.encode(into: &writer)
        }
        self.outages.encode(into: &writer)
        writer.string(self.unlisted.provider)
        writer.varint(UInt64(self.unlisted.day))
        self.keys.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        // Each key of the batch can add a record, and rulings can add as many again.
        for _ in 0..<(try reader.count(atMost: 2 * StatisticsBatch.keysMax)) {
            let owner = AccountID(name: try reader.string(), storedIndex: try reader.varint())
            self.put(try BrakeRecord(owner, from: &reader))
        }
        self.outages = try OutageDetector(from: &reader)
        self.unlisted = (try reader.string(), Int64(try reader.count(atMost: .max)))
        self.keys = try KeyCounts(from: &reader)
    }

    package func brakeRecord(of owner: AccountID, in records: ClusterRecords) -> BrakeRecord {
        self.places[owner].map { self.records[$0] }
            ?? records.row(BrakeRecord.self, owner.rowKey) ?? BrakeRecord(owner)
    }

    /// - Parameter stream: nil takes each share from the stream in which it is worse.
    package func brakeFinding(
        of owner: AccountID, _ stream: MailStream? = nil, at now: WallTime,
        in records: ClusterRecords
    ) -> BrakeFinding {
        BrakeFinding(self.brakeRecord(of: owner, in: records), stream, records.brakePolicy, at: now)
    }

    /// The accounts that are above a share now, by name.
    ///
    /// - Parameter limit: the most accounts to look at.
    package func reportedAccounts(
        limit: Int, at now: WallTime, in records: ClusterRecords
    ) -> [(owner: AccountID, finding: BrakeFinding)] {
        records.rows(BrakeWarning.self).first(limit)
            .map { ($0.owner, self.brakeFinding(of: $0.owner, at: now, in: records)) }.filter(
                \.1.isReported)
    }

    /// A provider whose complaints have lately counted for no rate.
    package func unlistedReportingProvider(at now: WallTime, in records: ClusterRecords) -> String?
    {
        let (provider, day) = self.unlisted
        guard !provider.isEmpty, Resolution.day.period(of: now) - day < BrakeRecord.daysMax else {
            return nil
        }
        return records.brakePolicy.reportingProviders.contains(provider) ? nil : provider
    }

    // MARK: Counting.

    /// Sets `isReporting`, and adds an event of real mail to its account's record.
    mutating func recordForBrake(
        _ event: inout CountedEvent, at now: WallTime, in records: inout ClusterRecords
    ) {
        guard event.isAnswer || event.isBadMailbox || event.measure == .complained else { return }
        if records.entryLevel < FeatureLevel.stolenKeys { event.isSpamRefusal = false }
        let (policy, today) = (self.cachedBrakePolicy(in: records), Resolution.day.period(of: now))
        if event.measure == .complained, event.provider.isEmpty {
            // Without the history, the provider is unknown.
            event.isReporting = !policy.reportingProviders.isEmpty
        } else if event.measure == .complained || event.measure == .delivered {
            event.isReporting = policy.reportingProviders.contains(event.provider)
            if event.measure == .complained, !event.isReporting {
                self.unlisted = (event.provider, today)
            }
        }
        var isDoubtful = false
        if event.isBadMailbox || event.measure == .delivered {
            let entry = EntryStamp(index: records.applied, time: records.time)
            isDoubtful = self.outages.add(event, in: entry)
        }
        guard !event.owner.name.isEmpty else { return }
        let place = self.brakePlace(of: event.owner, in: records)
        var stream = MailStream.transactional
        if records.level >= FeatureLevel.streamPauses {
            stream =
                event.isStreamKnown
                ? event.stream : self.records[place].busierStream(around: event.since)
            if event.isSpamRefusal {
                self.spam.add(.refused(event.owner, stream, provider: event.provider))
            }
        }
        self.records[place].add(event, to: stream, isDoubtful: isDoubtful, at: now)
        self.testBrakeRecord(place, stream, policy, at: now, in: &records)
    }

    mutating func obey(_ decisions: [SpamDecision], in records: inout ClusterRecords)
        -> CommandResult
    {
        for decision in decisions {
            self.spam.add(.obeyed(decision))
            if let now = records.wallTime { self.apply(decision, at: now, in: &records) }
        }
        return .done
    }

    /// Applies the judge's rulings that a final verdict carries. They can concern any account.
    mutating func applySpamRulings(
        of verdict: Verdict, from provider: String, at now: WallTime,
        in records: inout ClusterRecords
    ) {
        guard records.entryLevel >= FeatureLevel.stolenKeys else { return }
        for ruling in verdict.spamRulings {
            let name = String(decoding: ruling.account.utf8.map(Syntax.lower), as: UTF8.self)
            guard !name.isEmpty else { continue }
            if records.level < FeatureLevel.streamPauses {
                let owner = records.activeAccount(named: name)?.id ?? .own(name)
                let decision = SpamDecision(
                    owner: owner, stream: .transactional, isConfirmed: ruling.isConfirmed,
                    recipients: ruling.recipients)
                self.apply(decision, at: now, in: &records)
            } else if !ruling.isConfirmed {
                self.spam.add(.excused(name, recipients: ruling.recipients, provider: provider))
            }
        }
    }

    private mutating func apply(
        _ decision: SpamDecision, at now: WallTime, in records: inout ClusterRecords
    ) {
        if self.records.count >= StatisticsBatch.keysMax { self.saveBrakeRecords(in: &records) }
        let place = self.brakePlace(of: decision.owner, in: records)
        self.records[place].add(decision)
        let policy = self.cachedBrakePolicy(in: records)
        self.testBrakeRecord(place, decision.stream, policy, at: now, in: &records)
    }

    mutating func cachedBrakePolicy(in records: ClusterRecords) -> BrakePolicy {
        let digest = records.tables.digest(of: BrakePolicy.table)
        if digest != self.policy.digest {
            self.policy = (records.brakePolicy, digest)
        }
        return self.policy.row
    }

    private mutating func brakePlace(of owner: AccountID, in records: ClusterRecords) -> Int {
        self.places[owner]
            ?? self.put(self.brakeRecord(of: owner, in: records))
    }

    /// Reports the record's account if a share is too high, and notes that a pause is due.
    private mutating func testBrakeRecord(
        _ place: Int, _ stream: MailStream, _ policy: BrakePolicy, at now: WallTime,
        in records: inout ClusterRecords
    ) {
        guard !self.records[place].isClean(stream) else { return }
        let owner = self.records[place].owner
        let today = Resolution.day.period(of: now)
        let finding = BrakeFinding(self.records[place], stream, policy, at: now)
        guard finding.isReported else { return }
        if finding.pauses, self.due.last != owner {
            self.due.append(owner)
        }
        guard self.records[place].warnedOn != today else { return }
        self.records[place].warnedOn = today
        self.warn(of: owner, finding.text, hasPaused: false, in: &records)
    }

    mutating func warn(
        of owner: AccountID, _ text: String, hasPaused: Bool, in records: inout ClusterRecords
    ) {
        records.tables.put(
            BrakeWarning(
                owner: owner, text: text, hasPaused: hasPaused,
                keptUntil: records.time + BrakeRecord.lifetime))
    }

    /// Call when the batch is folded.
    mutating func saveBrakeRecords(in records: inout ClusterRecords) {
        for var record in self.records {
            record.keptUntil = records.time + BrakeRecord.lifetime
            records.tables.put(record, ignoringLimit: true)
        }
        (self.records, self.places) = ([], [:])
        self.saveKeyCounts(in: &records)
        self.outages.forgetQuietProviders(at: records.time)
    }

    /// The account's pause has ended, so its count begins anew.
    mutating func releaseBrake(of owner: AccountID, in records: inout ClusterRecords) {
        guard let now = records.wallTime else { return }
        var record =
            records.level >= FeatureLevel.streamPauses
            ? self.brakeRecord(of: owner, in: records).resumed(at: now)
            : BrakeRecord(owner, resumedAt: now)
        self.spam.add(.resumed(owner))
        record.keptUntil = records.time + BrakeRecord.lifetime
        records.tables.put(record, ignoringLimit: true)
        records.tables.delete(from: BrakeWarning.table, owner.rowKey)
        if self.places[owner] != nil { self.put(record) }
    }
}

/// A finding compares an account's current record with the thresholds.
package struct BrakeFinding: Sendable {
    /// An outage at one provider costs a sender fewer than this before it shows.
    private static let badMailboxesLeast: UInt64 = 10
    /// Spam filters sometimes refuse a good message.
    private static let spamRefusalsLeast: UInt64 = 10
    /// One recipient's complaint pauses no account, however low the threshold is.
    private static let complaintsLeast: UInt64 = 2

    package let badMailboxes: BrakeShare
    package let complaints: BrakeShare
    private let sureBadMailboxes: BrakeShare
    package let spamRefusals: BrakeShare
    private let confirmedSpamRefusals: BrakeShare
    package let spamLimit: BrakePolicy.Limit
    package let limits: (badMailboxes: BrakePolicy.Limit, complaints: BrakePolicy.Limit)

    init(_ record: BrakeRecord, _ stream: MailStream?, _ policy: BrakePolicy, at now: WallTime) {
        let minimum = policy.badMailboxes.minimum
        self.badMailboxes = record.badMailboxes(
            of: stream, minimum: minimum, onlySure: false, at: now)
        self.sureBadMailboxes = record.badMailboxes(
            of: stream, minimum: minimum, onlySure: true, at: now)
        self.complaints = record.complaints(of: stream, minimum: policy.complaints.minimum, at: now)
        self.limits = (policy.badMailboxes, policy.complaints)
        self.spamRefusals = record.spamRefusals(
            of: stream, minimum: minimum, onlyConfirmed: false, at: now)
        self.confirmedSpamRefusals = record.spamRefusals(
            of: stream, minimum: minimum, onlyConfirmed: true, at: now)
        self.spamLimit = policy.spamRefusals
    }

    private var pausesForSpam: Bool {
        self.confirmedSpamRefusals.count >= Self.spamRefusalsLeast
            && self.confirmedSpamRefusals.reaches(self.spamLimit.pause)
    }

    private var pausesForMailboxes: Bool {
        self.sureBadMailboxes.count >= Self.badMailboxesLeast
            && self.sureBadMailboxes.reaches(self.limits.badMailboxes.pause)
    }

    var pauses: Bool {
        self.pausesForMailboxes || self.pausesForSpam
            || self.complaints.count >= Self.complaintsLeast
                && self.complaints.reaches(self.limits.complaints.pause)
    }

    package var isReported: Bool {
        self.pauses || self.badMailboxes.reaches(self.limits.badMailboxes.report)
            || self.complaints.reaches(self.limits.complaints.report)
            || self.spamRefusals.reaches(self.spamLimit.report)
    }

    /// The worst of the shares, as a part of its limit. A small sender's share is taken of
    /// the minimum of mail, so that one bad address of two is not the worst of all.
    package var severity: Double {
        func part(_ share: BrakeShare, _ limit: BrakePolicy.Limit) -> Double {
            Double(share.count) / Double(max(1, share.recipients, limit.minimum))
                / (limit.share ?? 1)
        }
        return max(
            part(self.badMailboxes, self.limits.badMailboxes),
            part(self.complaints, self.limits.complaints), part(self.spamRefusals, self.spamLimit))
    }

    /// The shares that are too high.
    package var text: String {
        var parts: [String] = []
        if self.pausesForMailboxes {
            parts.append(self.sureBadMailboxes.text("bad mailboxes"))
        } else if self.badMailboxes.reaches(self.limits.badMailboxes.report) {
            parts.append(self.badMailboxes.text("bad mailboxes"))
        }
        let limit = self.limits.complaints
        if self.complaints.reaches(limit.report) || self.complaints.reaches(limit.pause) {
            parts.append(self.complaints.text("complaints"))
        }
        if self.pausesForSpam {
            parts.append(self.confirmedSpamRefusals.text("refusals for spam"))
        } else if self.spamRefusals.reaches(self.spamLimit.report) {
            parts.append(self.spamRefusals.text("refusals for spam"))
        }
        return parts.joined(separator: "; ")
    }
}
