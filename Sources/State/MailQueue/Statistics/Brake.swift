// Brake.swift - reports and pauses an account whose mail goes to bad mailboxes or draws complaints.
//
// Order     the entry whose event reaches a share also pauses the account. No node has to watch.
// Never     counts test mail, deferrals, blocks or expired mail; pauses an account of the settings.
// See       Tables/BrakeRecord, Tables/BrakeRows, OutageDetector;
//           Docs/Guides/Accounts.md#automatic-pause.

package import Primitives
import Tables

struct BrakeState: Sendable {
    /// The records that the batch has changed. They replace those of the table.
    fileprivate var records: [BrakeRecord] = []
    /// Never iterated.
    fileprivate var places: [AccountID: Int] = [:]
    fileprivate var outages = OutageDetector()
    /// The last site that has sent a complaint without being a reporting site, and that day.
    fileprivate var unlisted = (site: "", day: Int64(0))

    /// Not state: the table's row, and the digest of the table that had it.
    fileprivate var policy = (row: BrakePolicy(), digest: UInt64(0))
    /// Not state: the accounts that this entry has brought to a share for a pause.
    fileprivate var due: [AccountID] = []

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
        writer.string(self.unlisted.site)
        writer.varint(UInt64(self.unlisted.day))
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: StatisticsBatch.keysMax)) {
            let owner = AccountID(name: try reader.string(), storedIndex: try reader.varint())
            self.put(try BrakeRecord(owner, from: &reader))
        }
        self.outages = try OutageDetector(from: &reader)
        self.unlisted = (try reader.string(), Int64(try reader.count(atMost: .max)))
    }
}

/// What an account's record shows now.
package struct BrakeFinding: Sendable {
    /// An outage at one site costs a sender fewer than this before it shows.
    private static let badMailboxesLeast: UInt64 = 10
    /// One reader pauses nobody, however low the share.
    private static let complaintsLeast: UInt64 = 2

    package let badMailboxes: BrakeShare
    package let complaints: BrakeShare
    private let sureBadMailboxes: BrakeShare
    package let limits: (badMailboxes: BrakePolicy.Limit, complaints: BrakePolicy.Limit)

    init(_ record: BrakeRecord, _ policy: BrakePolicy, at now: WallTime) {
        let minimum = policy.badMailboxes.minimum
        self.badMailboxes = record.badMailboxes(minimum: minimum, onlySure: false, at: now)
        self.sureBadMailboxes = record.badMailboxes(minimum: minimum, onlySure: true, at: now)
        self.complaints = record.complaints(minimum: policy.complaints.minimum, at: now)
        self.limits = (policy.badMailboxes, policy.complaints)
    }

    private var pausesForMailboxes: Bool {
        self.sureBadMailboxes.count >= Self.badMailboxesLeast
            && self.sureBadMailboxes.reaches(self.limits.badMailboxes.pause)
    }

    var pauses: Bool {
        self.pausesForMailboxes
            || self.complaints.count >= Self.complaintsLeast
                && self.complaints.reaches(self.limits.complaints.pause)
    }

    package var isReported: Bool {
        self.pauses || self.badMailboxes.reaches(self.limits.badMailboxes.report)
            || self.complaints.reaches(self.limits.complaints.report)
    }

    /// The worse of the two shares, as a part of its limit. A small sender's share is taken of
    /// the minimum of mail, so that one bad address of two is not the worst of all.
    package var severity: Double {
        func part(_ share: BrakeShare, _ limit: BrakePolicy.Limit) -> Double {
            Double(share.count) / Double(max(1, share.recipients, limit.minimum))
                / (limit.share ?? 1)
        }
        return max(
            part(self.badMailboxes, self.limits.badMailboxes),
            part(self.complaints, self.limits.complaints))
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
        return parts.joined(separator: "; ")
    }
}

extension MailQueue {
    /// Who has set its pauses.
    package static let brakeName = "brake"

    // MARK: Reading.

    package var brakePolicy: BrakePolicy {
        self.tables.row(BrakePolicy.self, BrakePolicy.ownKey, at: self.time) ?? BrakePolicy()
    }

    package func brakeRecord(of owner: AccountID) -> BrakeRecord {
        self.statistics.brake.places[owner].map { self.statistics.brake.records[$0] }
            ?? self.tables.row(BrakeRecord.self, owner.rowKey, at: self.time) ?? BrakeRecord(owner)
    }

    package func brakeFinding(of owner: AccountID, at now: WallTime) -> BrakeFinding {
        BrakeFinding(self.brakeRecord(of: owner), self.brakePolicy, at: now)
    }

    /// The accounts that are above a share now, by name.
    ///
    /// - Parameter limit: the most accounts to look at.
    package func reportedAccounts(
        limit: Int, at now: WallTime
    ) -> [(owner: AccountID, finding: BrakeFinding)] {
        self.tables.rows(BrakeWarning.self, at: self.time).first(limit)
            .map { ($0.owner, self.brakeFinding(of: $0.owner, at: now)) }.filter(\.1.isReported)
    }

    /// A site whose complaints have lately counted for no rate.
    package func unlistedReportingSite(at now: WallTime) -> String? {
        let (site, day) = self.statistics.brake.unlisted
        guard !site.isEmpty, Resolution.day.period(of: now) - day < BrakeRecord.daysMax else {
            return nil
        }
        return self.brakePolicy.reportingSites.contains(site) ? nil : site
    }

    // MARK: Counting.

    /// Sets `isReporting`, and adds an event of real mail to its account's record.
    mutating func recordForBrake(_ event: inout CountedEvent, at now: WallTime) {
        guard event.isAnswer || event.isBadMailbox || event.measure == .complained else { return }
        let digest = self.tables.digest(of: BrakePolicy.table)
        if digest != self.statistics.brake.policy.digest {
            self.statistics.brake.policy = (self.brakePolicy, digest)
        }
        let (policy, today) = (self.statistics.brake.policy.row, Resolution.day.period(of: now))
        if event.measure == .complained, event.site.isEmpty {
            // Without the history, the site is unknown.
            event.isReporting = !policy.reportingSites.isEmpty
        } else if event.measure == .complained || event.measure == .delivered {
            event.isReporting = policy.reportingSites.contains(event.site)
            if event.measure == .complained, !event.isReporting {
                self.statistics.brake.unlisted = (event.site, today)
            }
        }
        var isDoubtful = false
        if event.isBadMailbox || event.measure == .delivered {
            let entry = EntryStamp(index: self.applied, time: self.time)
            isDoubtful = self.statistics.brake.outages.add(event, in: entry)
        }
        guard !event.owner.name.isEmpty else { return }
        let place =
            self.statistics.brake.places[event.owner]
            ?? self.statistics.brake.put(self.brakeRecord(of: event.owner))
        self.statistics.brake.records[place].add(event, isDoubtful: isDoubtful, at: now)
        guard !self.statistics.brake.records[place].isClean else { return }
        let finding = BrakeFinding(self.statistics.brake.records[place], policy, at: now)
        guard finding.isReported else { return }
        if finding.pauses, self.statistics.brake.due.last != event.owner {
            self.statistics.brake.due.append(event.owner)
        }
        guard self.statistics.brake.records[place].warnedOn != today else { return }
        self.statistics.brake.records[place].warnedOn = today
        self.warn(of: event.owner, finding, hasPaused: false)
    }

    private mutating func warn(of owner: AccountID, _ finding: BrakeFinding, hasPaused: Bool) {
        self.tables.put(
            BrakeWarning(
                owner: owner, text: finding.text, hasPaused: hasPaused,
                keptUntil: self.time + BrakeRecord.lifetime))
    }

    /// Call when the batch is folded.
    mutating func saveBrakeRecords() {
        for var record in self.statistics.brake.records {
            record.keptUntil = self.time + BrakeRecord.lifetime
            self.tables.put(record, ignoringLimit: true)
        }
        (self.statistics.brake.records, self.statistics.brake.places) = ([], [:])
        self.statistics.brake.outages.forgetQuietSites(at: self.time)
    }

    // MARK: Pausing and resuming.

    /// Call at the end of each entry, when no delivery is between two lists.
    mutating func applyBrake(_ effects: inout [Effect]) {
        guard !self.statistics.brake.due.isEmpty else { return }
        let due = self.statistics.brake.due
        self.statistics.brake.due = []
        for owner in due {
            guard var account = self.managedAccount(owner),
                account.pause?.isByPlatform ?? true,
                let now = self.statistics.wallTime(of: self.time),
                case let finding = self.brakeFinding(of: owner, at: now), finding.pauses
            else { continue }
            account.pause = ManagedAccount.Pause(reason: finding.text, by: Self.brakeName, at: now)
            guard case .applied = self.change(TableBatch(put: account), &effects) else { continue }
            self.warn(of: owner, finding, hasPaused: true)
            let audit = AuditRow(
                time: now, serial: owner.storedIndex, node: "", action: "pauseAccount",
                summary: "account paused", by: Self.brakeName,
                facts: ["account": owner.name, "reason": finding.text])
            _ = self.change(TableBatch(put: audit), &effects)
        }
    }

    /// The account's pause has ended, so its count begins anew.
    mutating func releaseBrake(of owner: AccountID) {
        guard let now = self.statistics.wallTime(of: self.time) else { return }
        var record = BrakeRecord(owner, resumedAt: now)
        record.keptUntil = self.time + BrakeRecord.lifetime
        self.tables.put(record, ignoringLimit: true)
        self.tables.delete(from: BrakeWarning.table, owner.rowKey)
        if self.statistics.brake.places[owner] != nil { self.statistics.brake.put(record) }
    }
}
