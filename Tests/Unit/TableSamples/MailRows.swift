// MailRows.swift - sample rows of the tables about messages and their recipients.

package import Primitives
import SMTP
import Spool
import Tables

@testable package import QueueModel

extension KeptMessage: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(sample: .sample(number), weight: UInt64(generator.below(100)))
    }
}

extension KeptCopy: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(.sample(number), of: .sample(generator.below(100)))
    }
}

extension AddressKeys: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(AddressKey(1, UInt64(generator.below(1000))), of: "sample \(number)")
    }
}

extension ErasureRequest: SampledRow {
    /// Of an account that has no mail.
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(Person("\(number)@sample.invalid", account: "sample"))
        row.index = UInt64(generator.below(1000))
        return row
    }
}

extension HistoryErasure: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let person = Person("\(generator.below(1000))@sample.invalid", account: nil)
        var row = Self(person, key: AddressKey(1, 2), searchKey: 3)
        row.index = UInt64(number)
        return row
    }
}

extension FeedbackSecret: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self((0..<Self.byteCount).map { _ in UInt8(generator.below(256)) })
        row.number = UInt64(number + Purpose.allCases.count)
        return row
    }
}

extension LookupHead: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var head = Self(name: "sample-\(number)")
        head.digests = [Array("\(generator.below(1000))".utf8)]
        return head
    }
}

extension LookupPage: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(name: "sample-\(number)", digest: [7], bytes: Array("\(generator.below(100))".utf8))
    }
}

extension AccountIdempotencyRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(row: IdempotencyRow.sample(number, &generator), skipped: Array(0..<number % 3))
    }
}

extension IdempotencyKeyCount: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            key: Self.key("sample \(number)", lifetime: .seconds(60)),
            end: .zero + .seconds(1 + generator.below(120)),
            summary: (0...Self.periods).map { _ in UInt64(generator.below(9)) })
    }
}

extension IdempotencyRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            name: IdempotencyKey.Name(high: UInt64(number) &* 0x9E37_79B9_7F4A_7C15, low: 0),
            request: generator.next(), queueID: QueueID(session: SessionID(raw: 1), sequence: 1),
            end: .zero + .seconds(1 + generator.below(120)))
    }
}

extension OwnedIdempotencyRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            account: "sample \(number % 2)", stream: Self.streams[number % Self.streams.count],
            stored: AccountIdempotencyRow.sample(number, &generator))
    }
}

extension ProviderOutages: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(provider: "\(number).sample.invalid")
        let end = QueueTime.zero + .seconds(generator.below(1000))
        row.spans = [Span(period: .zero, start: .zero, end: end, refusals: 1)]
        return row
    }
}

extension ProviderPeriod: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(provider: UInt64(number), start: .zero + .seconds(generator.below(1000)))
    }
}

extension ProviderRefusals: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            hash: UInt64(number), refusedAt: .zero + .seconds(generator.below(1000)),
            recent: Int64(generator.below(1000)), usual: Int64(generator.below(1000)))
    }
}

extension STSPolicyRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let bytes = [UInt8](repeating: 7, count: 1 + generator.below(1000))
        return Self(
            policy: StoredSTSPolicy(
                domain: "\(number).sample.invalid", seconds: 1 + generator.below(60), bytes: bytes))
    }
}

extension RuleRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let filter = QueueFilter(to: "\(number)@sample.invalid")
        return Self(StandingRule(.hold, filter, for: .seconds(1 + generator.below(60))))
    }
}

extension KnownRecipient: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            HashedRecipient(address: UInt64(number), server: 0, spelling: 0),
            group: UInt64(generator.below(4)), at: .zero + .seconds(generator.below(1000)))
    }
}

extension UnknownRecipient: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            HashedRecipient(address: UInt64(number), server: 0, spelling: 0), codes: 550 << 32,
            at: .zero + .seconds(generator.below(1000)))
    }
}

extension ReportForReview: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var report = Self(
            pool: "sample \(number % 3)", id: UInt64(number), cause: .unclear,
            receivedAt: WallTime(milliseconds: 1))
        report.bytes = UInt64(generator.below(1000))
        return report
    }
}

extension ReportForReviewContent: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(of: .sample(number, &generator), Array("report \(generator.below(1000))".utf8))
    }
}

extension ReportReceipt: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            reference: UInt64(number), place: 1, digest: UInt64(generator.below(1000)),
            at: .zero + .seconds(generator.below(1000)))
    }
}

extension BrakeRecord: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(.own("sample \(number)"))
        row.transactional = BrakeDays([.init(number: 1, answered: UInt64(generator.below(1000)))])
        row.reporters = [Reporter(id: UInt32(generator.below(1000)), day: 1)]
        row.keptUntil = .zero + .seconds(1 + generator.below(120))
        return row
    }
}

extension BrakePolicy: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self()
        row.key = RowKey(number: 1 + UInt64(number))
        row.complaints.minimum = UInt64(generator.below(1000))
        return row
    }
}

extension BrakeWarning: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            owner: .own("sample \(number)"), text: "sample", hasPaused: false,
            keptUntil: .zero + .seconds(1 + generator.below(120)))
    }
}

extension OpenStatistics: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(code: Self.backupCode + 1 + UInt64(number), bytes: [UInt8(generator.below(100))])
    }
}

extension ClosedStatistics: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            code: OpenStatistics.backupCode, period: Int64(number), openedBy: 0,
            keptUntil: .zero + .seconds(1 + generator.below(120)), buckets: PackedTallies())
    }
}

extension AccountFirstBounce: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(account: "sample \(number % 3)", firstBounce: FirstBounce.sample(number, &generator))
    }
}

extension AccountSuppression: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let entry = Suppression.sample(number, &generator)
        return Self(
            entry, account: "sample \(number % 3)",
            scope: number % 2 == 0 ? .allMail : .list("news"),
            cause: entry.isAutomatic ? .bounce : .unsubscribe)
    }
}

extension BounceThrottle: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(sender: UInt64(number))
        row.beginBounce(at: QueueTime(milliseconds: UInt64(generator.below(1_000_000))))
        return row
    }
}

extension BulkSenders: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(domain: "\(number).sample.invalid")
        row.accounts = [.own("sample \(generator.below(1000))")]
        return row
    }
}

extension ClearedBounce: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            account: "sample \(number % 3)", firstBounce: FirstBounce.sample(number, &generator),
            message: 1, at: .zero + .seconds(generator.below(1000)))
    }
}

extension FirstBounce: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(hash: UInt64(number), refusedAt: .zero + .seconds(generator.below(1000)))
    }
}

extension LiftedEntry: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(RowVersion(raw: UInt64(number)), by: "sample")
    }
}

extension PendingSuppression: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(provider: 0, number: UInt64(number), entry: Suppression.sample(number, &generator))
    }
}

extension Suppression: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Suppression(
            "\(number)@sample.invalid", since: .zero, isAutomatic: generator.chance(permille: 500),
            reason: "reason \(generator.below(1000))")
    }
}

extension SuppressionSettings: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(SuppressionPolicy())
        row.scope = "sample \(number)"
        row.policy.interval = .seconds(generator.below(1000))
        return row
    }
}

extension QueueID {
    /// No log is this long.
    fileprivate static func sample(_ number: Int) -> QueueID {
        QueueID(session: SessionID(raw: 1 << 50), sequence: UInt64(number) + 1)
    }
}
