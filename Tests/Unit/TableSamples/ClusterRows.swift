// ClusterRows.swift - sample rows of the tables about members, accounts, keys and settings.

package import Primitives
import SMTP
import Settings
import Spool
import Tables

@testable package import Charges
@testable package import QueueModel

extension SavedWarmUp: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            record: ThrottleRecord(
                ThrottleKey(provider: "sample\(number).example", source: "192.0.2.1")))
    }
}

extension SavedSourcePause: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(source: "node sample\(number)", provider: "", since: .zero)
    }
}

extension AccountRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var account = Self(name: "sample-\(number)", createdAt: WallTime(milliseconds: 1))
        account.options.rate = AccountRate(count: 1 + Int(generator.below(100)), per: .seconds(60))
        if generator.chance(permille: 500) {
            account.pause = Pause(reason: "sample", by: "root", at: WallTime(milliseconds: 2))
        }
        return account
    }
}

extension Platform: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var platform = Self(name: "sample-\(number)")
        platform.pools = ["sample", ""]
        platform.rate = AccountRate(count: 1 + Int(generator.below(100)), per: .seconds(60))
        return platform
    }
}

extension AuditRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            time: WallTime(milliseconds: Int64(number)), serial: 0, node: "a", action: "sample",
            summary: "sample", by: "root", facts: ["number": "\(generator.below(100))"])
    }
}

extension ACMECertificate: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(
            id: "sample \(number)", directory: "https://ca.invalid/", names: ["\(number).invalid"])
        let time = WallTime(milliseconds: Int64(generator.below(1_000_000)))
        row.accountKey = .sample(&generator)
        row.issued = Issued(
            chain: "sample", key: .sample(&generator), obtainedAt: time,
            renewAt: time + .seconds(60))
        if generator.chance(permille: 500) {
            row.order = Order(url: "https://ca.invalid/order", key: .sample(&generator))
            row.order?.answers = ["token.thumbprint"]
            row.attempt = generator.next()
            row.attempts = 1
            row.retryAt = time
        }
        return row
    }
}

extension SigningDomain: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let time = WallTime(milliseconds: Int64(generator.below(1 << 30)))
        var row = Self("\(number).sample.invalid", account: "sample")
        row.keys = [
            Key(
                selector: "new", kind: 1, publicKey: [1, 2, 3], secret: .sample(&generator),
                created: time)
        ]
        row.keys[0].isVouched = generator.below(2) == 0
        row.retired = [Retired(selector: "old", since: time)]
        return row
    }
}

extension AuthorityRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(certificate: "certificate", privateKey: .sample(&generator))
        row.purpose = "sample \(number)"
        return row
    }
}

extension JoinTokenRecord: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(
            secretHash: "sample \(number)",
            expires: WallTime(milliseconds: Int64(generator.below(1000))))
        row.claim = Claim(keyHash: "key", addressHash: "address", node: "sample")
        return row
    }
}

extension MemberPass: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            node: "sample \(number)", disk: Incarnation(raw: 1), number: 2, secret: [3],
            roster: generator.next())
    }
}

extension APIKey: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            id: "SAMPLE\(number)", name: "sample", role: "metrics", hash: [],
            secret: .sample(&generator), createdAt: WallTime(milliseconds: 1), createdBy: "root",
            lifetime: generator.chance(permille: 500) ? .seconds(60) : nil)
    }
}

extension KeyUse: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let milliseconds: Int = generator.below(1 << 30)
        return Self(id: "SAMPLE\(number)", time: WallTime(milliseconds: Int64(milliseconds)))
    }
}

extension KeyVolume: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(id: "SAMPLE\(number)", day: 1)
        row.today.recipients = UInt64(generator.below(1000))
        row.move(to: 2)
        row.keptUntil = .zero + .seconds(1 + generator.below(120))
        return row
    }
}

extension KeySurge: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            id: "SAMPLE\(number)", since: WallTime(milliseconds: 1), recipients: 1000,
            busiestDay: 1, keptUntil: .zero + .seconds(1 + generator.below(120)))
    }
}

extension MemberMemory: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(node: "sample \(number)", bytes: generator.below(1 << 30))
    }
}

extension MemberRetention: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(node: "sample \(number)")
        row.values[Setting("history.size")] = Value(
            generator.below(1 << 30), .bytes, from: .file)
        row.inherited[Setting("history.keep_content")] = generator.below(1 << 30)
        return row
    }
}

extension MemberZone: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(node: "sample \(number)", zone: "zone-\(generator.below(100))")
    }
}

extension RefreshGrant: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(given: "sample \(number)", account: "\(generator.below(4))", name: "sample")
        (row.rank, row.replacements) = (UInt64(generator.below(9)), UInt64(generator.below(3)))
        row.refreshToken = .sample(&generator)
        if generator.chance(permille: 500) {
            row.claim = Claim(node: "n1", number: generator.next())
        }
        return row
    }
}

extension MemberKey: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(node: "sample \(number)", fingerprint: [UInt8(generator.below(256))])
    }
}

extension SealKeyringRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let first = Generation(
            sealKey: generator.next(), dataKey: generator.next(), since: WallTime(milliseconds: 0))
        var row = Self(generations: [first], wrapped: Sealed.sample(&generator).bytes)
        row.number = UInt64(number) + 1
        return row
    }
}

extension AdoptedObject: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(.domain, "\(number).sample.invalid", digest: generator.next())
    }
}

extension SettingsVersion: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            UInt64(number) + 1, time: WallTime(milliseconds: 0), by: "root", summary: "sample",
            text: "", adoptedHashes: [generator.next()], hasFiles: false, rest: .sample(&generator))
    }
}

extension Annotation: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            number % 2 == 0 ? .election : .pause, "sample", "sample \(generator.below(100))",
            at: WallTime(milliseconds: Int64(number)))
    }
}

extension NotifiedProblem: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            channel: "url", identity: "sample node:\(number)",
            sentence: "sample \(generator.below(100))", node: "a")
    }
}

extension ClusterUser: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            name: "sample-\(number)", hash: .sample(&generator), allowsScram: true,
            isAdopted: false,
            changed: WallTime(milliseconds: 0))
    }
}

extension UserHourlyCount: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let end = QueueTime.zero + .seconds(1 + generator.below(120))
        return Self(name: Self.name("sample \(number)"), end: end, messages: 1)
    }
}

extension AccountWebhook: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(
            account: "sample-\(number)", slot: number % Self.slotsMax, id: "wh_\(number)",
            createdAt: WallTime(milliseconds: 1), secret: .sample(&generator))
        (row.url, row.state) = ("https://sample.invalid/", .disabled)
        row.filter.kinds = generator.chance(permille: 500) ? ["delivered"] : []
        return row
    }
}

extension WebhookRow: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let position = EventPosition(
            index: UInt64(generator.below(1000)), skipped: generator.below(3))
        return Self(webhook: WebhookPosition(name: "sample \(number)", position: position))
    }
}

extension WebhookWatermark: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        Self(
            position: EventPosition(index: UInt64(generator.below(1000))), stamp: generator.next(),
            key: RowKey(number: UInt64(number) + 1))
    }
}

extension WebhookProgress: SampledRow {
    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        var row = Self(key: AccountWebhook.key("sample-\(number)", slot: 0), epoch: 1)
        row.position = EventPosition(index: UInt64(generator.below(1000)))
        return row
    }
}
