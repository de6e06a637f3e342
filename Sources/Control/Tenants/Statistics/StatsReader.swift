// StatsReader.swift - sums the stored statistics that a request selects.
//
// Statistics are stored for each period (a minute, an hour or a day) as "buckets". A bucket has the
// counters of one combination, such as an account and a provider. The reader visits the buckets of
// the requested periods. `StatsScope` decides whether the caller may see a bucket, and under which
// name. Buckets with the same name are summed into one `Group`.
//
// For example, an account requests a week's statistics by provider. The reader scans only the
// section of each period that contains this account, and skips the buckets of other accounts.
// Built-in providers keep their names. All others become `(other)`, because a name could reveal one
// of the operator's hosts. Names beyond `rowsMax` also become `(other)`, which bounds the memory.
//
// The reader runs on the caller's thread, from a `StatisticsView` of one moment. It skips the row
// of a period that has closed since that moment, because the view still has that period as an open
// one.

import API
import Cluster
import MailQueue
import Primitives
import QueueModel
import SMTP
import Settings
import Tables

/// Whose mail a request may see, and how its buckets are named.
struct StatsScope: Sendable {
    /// A nil account selects the mail of all accounts.
    var account: String?
    /// This is true if the request comes from the account itself.
    var isConfined = false
    var by: StatsRequest.Grouping?
    var accounts: ResidentRows<AccountRow>
    /// True selects incoming mail, false selects our own mail, and nil selects both.
    var isIncoming: Bool?
    /// See `StatsQuery.isTransactional`.
    var isTransactional = false
    /// This is set if a platform asks about all its accounts.
    var platform: AccountScope?

    private var isAllMail: Bool { self.account == nil && self.platform == nil }

    /// Strangers guess addresses, so incoming mail must not enter the rates of our own mail.
    private static let ofRates: [Measure] = [
        .answered, .badMailboxes, .reportable, .reportedComplaints,
    ]

    func add(_ bucket: PackedTallies.Bucket, to sum: inout Tally) {
        guard self.isIncoming == nil, bucket.isIncoming else { return bucket.add(to: &sum) }
        let before = sum
        bucket.add(to: &sum)
        for measure in Self.ofRates { sum[measure] = before[measure] }
    }

    var dimension: Dimension {
        switch self.by {
        case nil: self.isAllMail ? .total : .account
        case .account: self.isTransactional ? .accountAndStream : .account
        case .domain: .accountAndDomain
        case .provider: self.isAllMail ? .provider : .accountAndProvider
        case .source: .source
        case .stream: .accountAndStream
        case .list: .accountAndList
        }
    }

    /// This limits both the names and the rows of a response.
    var rowsMax: Int { self.isConfined ? 20_000 : 120_000 }

    /// Returns the name to show, or nil if the bucket is not part of the response.
    func name(of bucket: PackedTallies.Bucket) -> String? {
        guard self.isIncoming.map({ $0 == bucket.isIncoming }) ?? true else { return nil }
        if self.isTransactional, bucket.name != MailStream.transactional.rawValue { return nil }
        let owner = bucket.owner
        guard self.account == nil || self.account == owner.name else { return nil }
        if let platform {
            guard platform.includes(owner) else { return nil }
        } else if self.account != nil || self.by == .account {
            let row = self.accounts[RowKey(owner.name)].flatMap { $0.life == .active ? $0 : nil }
            if row.map({ $0.id != owner }) ?? self.isConfined {
                return self.account == nil ? "\(owner.name) (former)" : nil
            }
        }
        guard let by else { return "" }
        guard let name = by == .account ? owner.name : bucket.name else {
            return StatsRow.otherNames
        }
        if name.isEmpty { return StatsRow.noName }
        // Other names may be those of the operator's hosts, or of an alias's target.
        let isHidden = self.isConfined && by == .provider && !Self.providers.contains(name)
        return isHidden ? StatsRow.otherNames : name
    }

    private static let providers = Set(
        Settings.Provider.builtInNames.filter { !$0.hasSuffix("-smtp") })
}

struct StatsReader {
    /// A group is the sum of the buckets that are shown under one name.
    struct Group {
        let name: String
        var tally = Tally()
        /// This is an upper bound on the number of periods that have events.
        var periods = 0
        fileprivate var lastPeriod: Int64?
    }

    private let tables: TableService
    private let view: StatisticsView
    private let waiting: WaitingTimes
    private let request: StatsRequest
    private let scope: StatsScope
    /// These map names and bucket keys to indexes of `groups`. An excluded bucket maps to nil.
    private var byName: [String: Int] = [:]
    private var byKey: [ArraySlice<UInt8>: Int?] = [:]
    private(set) var groups: [Group] = []
    /// The sum of the incoming mail among the groups.
    private(set) var incoming = Tally()

    init(
        _ tables: TableService, _ view: StatisticsView, _ waiting: WaitingTimes,
        _ request: StatsRequest, _ scope: StatsScope
    ) {
        self.waiting = waiting
        (self.tables, self.view, self.request, self.scope) = (tables, view, request, scope)
    }

    mutating func readTotals() async throws {
        try await self.scan { reader, period, bucket in
            guard let index = reader.group(of: bucket) else { return }
            let scope = reader.scope
            scope.add(bucket, to: &reader.groups[index].tally)
            if bucket.isIncoming { bucket.add(to: &reader.incoming) }
            guard reader.groups[index].lastPeriod != period else { return }
            reader.groups[index].lastPeriod = period
            reader.groups[index].periods += 1
        }
    }

    /// The tallies of each period, for each of these indexes of `groups`.
    mutating func readSeries(of wanted: [Int]) async throws -> [Int: [Int64: Tally]] {
        var series = Dictionary(uniqueKeysWithValues: wanted.map { ($0, [Int64: Tally]()) })
        try await self.scan { reader, period, bucket in
            guard let index = reader.group(of: bucket), series[index] != nil else { return }
            reader.scope.add(bucket, to: &series[index, default: [:]][period, default: Tally()])
        }
        return series
    }

    private mutating func group(of bucket: PackedTallies.Bucket) -> Int? {
        if let known = self.byKey[bucket.key] { return known }
        var index: Int?
        if var name = self.scope.name(of: bucket),
            self.request.name == nil || self.request.name == name
        {
            if self.byName[name] == nil, self.groups.count >= self.scope.rowsMax - 1 {
                name = StatsRow.otherNames
            }
            if self.byName[name] == nil {
                self.byName[name] = self.groups.count
                self.groups.append(Group(name: name))
            }
            index = self.byName[name]
        }
        // The key is copied, since the slice would keep its whole row in memory.
        if self.byKey.count < self.scope.rowsMax {
            self.byKey[Array(bucket.key)[...]] = .some(index)
        }
        return index
    }

    private mutating func scan(_ visit: (inout Self, Int64, PackedTallies.Bucket) -> Void)
        async throws
    {
        let asked = self.scope.account ?? (self.scope.by == .account ? self.request.name : nil)
        let account = asked?.hasSuffix(")") == true ? nil : asked
        let sections = self.scope.dimension.sections(of: account)
        for range in self.request.ranges {
            for section in sections {
                try await self.scan(section, range, visit)
            }
            for (period, buckets) in self.waiting.buckets(
                of: sections, account: account, range.resolution, in: range.periods)
            {
                buckets.forEach { visit(&self, period, $0) }
            }
            let open = self.view.openPeriod(range.resolution)
            guard range.periods.contains(open) else { continue }
            for buckets in self.view.openBuckets(of: sections, range.resolution) {
                buckets.forEach { visit(&self, open, $0) }
            }
        }
    }

    private mutating func scan(
        _ section: StatisticsSection, _ range: PeriodRange,
        _ visit: (inout Self, Int64, PackedTallies.Bucket) -> Void
    ) async throws {
        let start = self.view.rows(of: section, range.resolution, from: range.periods.lowerBound)
        var after: RowKey? = start.after
        while after != nil {
            try Task.checkCancellation()
            let page = try await self.tables.page(
                of: self.view.closed, prefix: start.prefix, after: after,
                limit: range.periods.count + 1)
            for saved in page.rows {
                let row = try saved.decoded(as: ClosedStatistics.self).row
                guard range.periods.contains(row.period) else { return }
                if self.view.has(row) { row.buckets.forEach { visit(&self, row.period, $0) } }
            }
            after = page.next
        }
    }
}
