// RotationTests.swift - the keys of a domain in the cluster: rotation, choice, and checks.

import DKIM
import OpenSSL
import Primitives
import QueueModel
import TableSamples
import Tables
import Testing

@Suite("Keys in the cluster") final class RotationTests {
    private var row = SigningDomain("a.example")
    private var chooser = DKIMKeyChooser()
    private var files: [StoredKey] = []
    private var generator = Generator(seed: 1)
    private let start = WallTime(milliseconds: 1_000_000)

    /// Returns the key's record.
    @discardableResult
    private func add(_ selector: String, _ kind: PublicKey.Kind = .rsa, isNext: Bool = false) throws
        -> String
    {
        let own = try SigningKey.generate(kind).publicKey
        var key = SigningDomain.Key(
            selector: selector, kind: kind.rawValue, publicKey: own.bytes,
            secret: .sample(&self.generator), created: self.row.timeOfNewKey(at: self.start))
        key.isNext = isNext
        self.row.insert(key)
        return KeyRecord.value(for: own)
    }

    /// From the row as another node would read it.
    private func choice() throws -> String {
        let row = try SigningDomain(key: self.row.key, value: self.row.value)
        self.chooser.stored = { [files] in $0 == row.name ? files + row.signingKeys : [] }
        return self.chooser.choose(for: Author(domain: "news.a.example")).text
    }

    @Test(arguments: [true, false])
    func `a rotation switches when the new record fits, and not before`(checksRecords: Bool) throws
    {
        self.chooser.checksRecords = checksRecords
        let old = try self.add("old")
        self.row.learn(["old": [old]], at: self.start)
        let new = try self.add("new", isNext: true)
        for answers in [[:], ["new": []], ["new": [old]], ["new": [new, old]]] {
            self.row.learn(answers, at: self.start)
            #expect(try self.choice() == "a.example/old")
        }
        self.row.learn(["new": [new]], at: self.start)
        #expect(try self.choice() == "a.example/new")
        #expect(self.row.keys.count == 1 && self.row.retired.map(\.selector) == ["old"])
    }

    @Test func `each kind of key switches by itself`() throws {
        try self.add("r1")
        try self.add("e1", .ed25519)
        self.row.assumePublished(includingNext: false, at: self.start)
        try self.add("r2", isNext: true)
        self.row.learn(["e2": [try self.add("e2", .ed25519, isNext: true)]], at: self.start)
        self.row.assumePublished(includingNext: false, at: self.start)
        #expect(try self.choice() == "a.example/r1,a.example/e2")
        self.row.assumePublished(includingNext: true, at: self.start)
        #expect(try self.choice() == "a.example/r2,a.example/e2")
    }

    @Test func `to vouch for a domain does not end the rotation of adopted files`() throws {
        self.row.learn(["old": [try self.add("old")]], at: self.start)
        try self.add("new")
        self.row.assumePublished(includingNext: false, at: self.start)
        #expect(try self.choice() == "a.example/old")
    }

    @Test func `an old record is forgotten once it is due and gone`() throws {
        let old = try self.add("old")
        self.row.learn(["new": [try self.add("new", isNext: true)]], at: self.start)
        let due = try #require(self.row.retired.first).deleteAfter
        self.row.learn(["old": []], at: due + .milliseconds(-1))
        self.row.learn(["old": [old]], at: due)
        self.row.learn([:], at: due)
        #expect(self.row.retired.count == 1)
        self.row.learn(["old": ["v=spf1 -all"]], at: due)
        #expect(self.row.retired.isEmpty)
    }

    @Test func `a record that a remaining key has too is not to be deleted`() throws {
        try self.add("s")
        self.row.learn(["s": [try self.add("s")]], at: self.start)
        #expect(self.row.keys.count == 1 && self.row.retired.isEmpty)
    }

    @Test func `a confirmed key needs no lookup, and one whose record vanishes signs on`() throws {
        let record = try self.add("s")
        let key = try #require(self.row.signingKeys.first).key
        func lookups() throws -> Int {
            _ = try self.choice()
            return self.chooser.due(for: Author(domain: "a.example"), at: .zero).count
        }
        #expect(try lookups() == 1)
        self.row.learn(["s": [record]], at: self.start)
        self.row.learn([:], at: self.start)
        #expect(try lookups() == 0 && self.row.isVerified)
        self.row.learn(["s": []], at: self.start)
        self.chooser.learn(.missing, of: key, at: .zero)
        #expect(try self.choice() == "a.example/s" && !self.row.isVerified)
    }

    @Test func `a file's key wins while it can sign`() throws {
        self.row.learn(["s": [try self.add("s")]], at: self.start)
        let name = try #require(KeyName(domain: "a.example", selector: "file"))
        let key = KnownKey(name, kind: .rsa, fingerprint: [1])
        self.files = [StoredKey(fileOf: key)]
        self.chooser.learn(.missing, of: key, at: .zero)
        #expect(try self.choice() == "a.example/s")
        self.chooser.learn(.fits(isTesting: false), of: key, at: .zero)
        #expect(try self.choice() == "a.example/file")
    }

    @Test func `a domain has a limit of keys`() throws {
        for number in 0..<SigningDomain.keysMax { try self.add("s\(number)", .ed25519) }
        #expect(try self.choice() == "no_rsa_key")
        try self.add("more", .ed25519)
        #expect(throws: CodecError.self) { try self.choice() }
    }

    // MARK: The leader's checks.

    private func rows(_ count: Int, _ record: SigningDomain.Record) throws -> [SigningDomain] {
        try self.add("s", .ed25519)
        self.row.keys[0].record = record
        return (0..<count).map { number in
            var row = self.row
            row.name = "\(number).example"
            return row
        }
    }

    @Test func `checks of settled domains are spread over an hour`() throws {
        var schedule = CheckSchedule(seed: 1)
        schedule.planAll(try self.rows(600, .fits), at: (self.start, .zero))
        let counts = (1...60).map { minute in
            let keys = schedule.start(at: Instant.zero + .seconds(minute * 60))
            for key in keys {
                schedule.finish(key)
                schedule.plan(key, nil, at: (self.start, .zero))
            }
            return keys.count
        }
        #expect(counts.reduce(0, +) == 600 && counts.allSatisfy { $0 < 30 })
    }

    @Test func `checks are limited, however many are due`() throws {
        var schedule = CheckSchedule(seed: 1)
        schedule.planAll(try self.rows(300, .missing), at: (self.start, .zero))
        let started = (0..<5).map { _ in schedule.start(at: Instant.zero + .seconds(2)) }
        #expect(started.map(\.count) == [50, 50, 50, 50, 0] && Set(started.joined()).count == 200)
    }

    @Test func `an awaited record is looked up less and less often`() throws {
        try self.add("s", .ed25519)
        let intervals = [0, 600, 86_400].map {
            CheckSchedule.interval(for: self.row, at: self.start + .seconds($0))
        }
        #expect(intervals == [.seconds(2), .seconds(30), .seconds(3600)])
    }
}
