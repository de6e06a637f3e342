// KeySubmissionTests.swift - how the changes of key files change a domain's row.

import DKIM
import OpenSSL
import Primitives
import QueueModel
import TableSamples
import Tables
import Testing

@Suite("Submissions of key files") final class KeySubmissionTests {
    private var row = SigningDomain("a.example")
    private var origins: [KnownKey: KeyOrigin] = [:]
    private var entries: [KnownKey: SigningDomain.Key] = [:]
    private var generator = Generator(seed: 1)
    private let now = WallTime(milliseconds: 1000)

    private var selectors: [String] { self.row.signingKeys.map(\.key.name.selector) }

    private func entry(_ selector: String) -> SigningDomain.Key {
        var entry = SigningDomain.Key(
            selector: selector, kind: SigningDomain.Key.rsaKind, publicKey: Array(selector.utf8),
            secret: .sample(&self.generator), created: self.now)
        entry.isVouched = true
        return entry
    }

    private func key(_ selector: String) throws -> KnownKey {
        let entry = self.entry(selector)
        let key = try #require(entry.known(in: self.row.name))
        self.entries[key] = self.entries[key] ?? entry
        return key
    }

    private func file(_ selector: String, time: Int64) throws -> DatedKey {
        DatedKey(try self.key(selector), time: WallTime(milliseconds: time))
    }

    /// Returns whether the submission was due.
    @discardableResult
    private func submit(_ files: [DatedKey], deleting: [String] = []) throws -> Bool {
        var submission = KeySubmission(self.row.name)
        submission.files = files
        submission.deleted = try deleting.map(self.key)
        let origin = { [origins] (key: KnownKey) in origins[key] ?? .unsubmitted }
        guard submission.isDue(for: self.row, origin: origin, isLost: { _ in false }) else {
            return false
        }
        let change = try submission.change(self.row, at: self.now, origin: origin) {
            try #require(self.entries[$0])
        }
        self.row = try SigningDomain(key: change.row.key, value: change.row.value)
        for key in change.added { self.origins[key] = .file }
        for key in change.removed { self.origins[key] = nil }
        return true
    }

    @Test func `files come before commands, ordered by time and then by selector`() throws {
        self.row.insert(self.entry("command"))
        let files = try [self.file("a", time: 2), self.file("b", time: 2), self.file("c", time: 1)]
        try self.submit(files)
        self.row.learn([:], hasFiles: true, at: self.now)
        #expect(self.selectors == ["b", "a", "c", "command"])
        #expect(try !self.submit(files))
    }

    @Test func `keys that an earlier release has retired return with a deletion`() throws {
        self.row.insert(self.entry("command"))
        let old = try self.file("old", time: 1)
        try self.submit([old, try self.file("new", time: 2)])
        self.row.retire(at: self.now) { $0.kind == 1 && $0.selector != "new" }
        #expect(try !self.submit([old]))
        try self.submit([old], deleting: ["new"])
        #expect(self.selectors == ["old", "command"])
        try self.submit([], deleting: ["old"])
        #expect(self.row.keys.map(\.selector) == ["command"])
        #expect(self.row.retired.map(\.selector) == ["old", "new"])
    }

    @Test func `a key that a command has stored too outlasts its file`() throws {
        self.row.insert(self.entry("s"))
        try self.submit([try self.file("s", time: 1)])
        #expect(self.selectors == ["s"])
        try self.submit([], deleting: ["s"])
        #expect(self.selectors == ["s"])
    }

    @Test func `a removed key needs a file that has appeared since, and an adopted one has none`() {
        #expect(!KeyOrigin.removed(at: 1001).admits(fileOf: self.now))
        #expect(KeyOrigin.removed(at: 1000).admits(fileOf: self.now))
        #expect(!KeyOrigin.removed(at: 1).admits(fileOf: nil))
        #expect(!KeyOrigin.adopted.admits(fileOf: self.now))
    }

    @Test(arguments: [SigningDomain.keysMax, SigningDomain.keysMax + 1])
    func `a full row keeps the newest files`(count: Int) throws {
        try self.submit((1...count).map { try self.file("s\($0)", time: Int64($0)) })
        #expect(self.selectors == (1...count).reversed().prefix(16).map { "s\($0)" })
    }
}
