// KeyFileInput.swift - compares this node's DKIM key files with the cluster, and stores them.
//
// The keys are a part of the node's set of files, so they are stored only while that set applies.
// For example, an operator runs `dkim new example.com` on a single node. Within 5 seconds the
// domain's row has the key, and it signs once its DNS record is published.
//
// A fault must not make mail leave unsigned. So a stored key whose file cannot be read, or whose
// folder is missing, still belongs to this node's set. And if the cluster cannot store a key that
// should apply, the mail that needs it waits.
//
// See       DKIM/KeySubmission.swift, which changes one row; Docs/Internals/Secrets.md#key-files.

import Cluster
import DKIM
import Directories
import Logging
import MailQueue
import Networking
import OpenSSL
import Primitives
import QueueModel
import Settings
import Tables

/// The caller must make one call at a time.
actor KeyFileInput {
    private enum Limit {
        /// A batch has room for this many keys of the largest size, and for one more domain.
        static let keysPerBatch = 256
        /// Other nodes store the same files, and DNS checks change the same rows.
        static let attempts = 10
    }

    /// The state of the cluster that a comparison depends on.
    private struct ClusterKeys: Sendable {
        let stored: StoredKeys
        /// What the nodes have announced while they ran release 0.6.0.
        let lists: [KeyList]
        /// These numbers change with the rows and the seal key.
        let digests: [UInt64]
    }

    private let node: NodeAccess
    private let signer: any KeyFileObserver  // existential: the signer lives in Delivery
    private var pattern: KeyPattern
    /// The files as of the last scan.
    private(set) var files = KeyFiles()
    private(set) var filesByDomain: [String: [KeyFile]] = [:]
    private var hasScanned = false
    /// When this process has seen each file appear. File times would also change with a remount.
    private var appeared: [KnownKey: WallTime] = [:]
    /// The last comparison of the present files, and the changes that would store them.
    private var compared: (digests: [UInt64], result: KeyFileComparison, due: [KeySubmission])?
    /// What the signer has been told about the present files.
    private var isExpected: Bool?
    /// For each subject, the sentences that are already in the log.
    private var logged: [String: Set<String>] = [:]

    init(_ node: NodeAccess, _ settings: Settings, signer: any KeyFileObserver) {
        self.node = node
        self.signer = signer
        self.pattern = settings.dkim.keys
    }

    // MARK: The files.

    func scan(_ pattern: KeyPattern) async {
        let before = self.files
        let (files, hasChanged) = await BlockingWork.run {
            var files = before
            files.scan(pattern)
            return (files, files.keys != before.keys || files.faults != before.faults)
        }
        let (isFirst, now) = (!self.hasScanned, SystemClock.wallTime())
        self.hasScanned = true
        self.files = files
        self.pattern = pattern
        self.log(.error, "a DKIM key cannot be read", files.faults)
        self.log(.warning, "a DKIM key is unsafe", files.files.flatMap(\.warnings))
        // A stored key without a file may have gained or lost its folder.
        let lacksFiles = self.logged["\(Self.missing)"]?.isEmpty == false
        if lacksFiles && !(self.node.isClustered && files.files.isEmpty)
            || self.compared?.result.removesKeys == true
        {
            self.compared = nil
        }
        guard hasChanged else { return }
        self.compared = nil
        self.isExpected = nil
        let known = Set(before.keys.map(\.key))
        self.appeared = Dictionary(
            files.keys.map {
                ($0.key, isFirst || known.contains($0.key) ? self.appeared[$0.key] : now)
            }
        ) { first, _ in first }.compactMapValues(\.self)
        self.filesByDomain = Dictionary(grouping: files.files.filter { $0.content != nil }) {
            $0.name?.domain ?? ""
        }
        self.node.logger.notice("DKIM keys read", metadata: ["count": "\(files.keys.count)"])
    }

    func expect(_ isExpected: Bool) async {
        guard isExpected != self.isExpected else { return }
        self.isExpected = isExpected
        let files = isExpected ? self.files : self.files.unusable
        await BlockingWork.run { [signer] in signer.expect(files) }
    }

    /// Logs each sentence once, for as long as it holds.
    private func log(_ level: Logger.Level, _ subject: Logger.Message, _ sentences: [String]) {
        let known = self.logged.updateValue(Set(sentences), forKey: "\(subject)") ?? []
        for sentence in sentences where !known.contains(sentence) {
            self.node.logger.log(level: level, subject, metadata: ["why": "\(sentence)"])
        }
    }

    // MARK: The rows.

    /// An outdated state does no harm, because each change has conditions.
    private func readCluster() async -> ClusterKeys {
        await self.node.peek { queue, _ in
            let tables = [SigningDomain.table, AdoptedObject.table, SealKeyringRow.table]
            let digests = tables.map { queue.records.tables.digest(of: $0) }
            return ClusterKeys(
                stored: StoredKeys(queue.records.tables), lists: queue.roster.keyLists,
                digests: digests)
        }
    }

    func compare() async throws -> KeyFileComparison {
        var cluster = await self.readCluster()
        if let compared, compared.digests == cluster.digests { return compared.result }
        if try await self.convertAnnouncedList(cluster) { cluster = await self.readCluster() }
        let stored = cluster.stored
        let earlier = stored.domains.all(prefix: RowKey("")).flatMap(stored.keysFromFiles)
            .map { DatedKey($0, time: WallTime(milliseconds: 0)) }
        let counting = self.countingKeys(stored)
        let kept = self.files.keys(keeping: earlier).dropFirst(self.files.keys.count)
        let own = Set((counting + kept).map(\.key))
        let lingering = Set(self.overwritten(earlier, stored).map(\.key))
        let deleted = earlier.map(\.key).filter { !own.contains($0) && !lingering.contains($0) }
        var result = KeyFileComparison()
        let names = own.map { "\($0.name) \(Base64.text($0.fingerprint))\n" }.sorted()
        result.digest = SHA256.digest(Array(names.joined().utf8))
        result.isEmpty = counting.isEmpty
        result.removesKeys = !deleted.isEmpty
        result.hasStoredKeys = !earlier.isEmpty
        let added = counting.map(\.key).filter { $0.origin(in: stored) != .file }
        result.differing =
            added.map { "the DKIM key \($0.name) (\(self.path(of: $0)))" }
            + deleted.map { "the DKIM key \($0.name) (missing at \(self.path(of: $0)))" }
        let due = Self.submissions(of: counting, deleting: deleted, cluster)
        self.compared = (cluster.digests, result, due.filter { self.isDue($0, stored) })
        self.logUnusedFiles(counting: counting, kept: kept.map(\.key), stored)
        return result
    }

    func store(if conditions: TableBatch) async throws {
        _ = try await self.compare()
        guard let due = self.compared?.due, !due.isEmpty else { return }
        self.compared = nil
        try await self.store(due, if: conditions)
    }

    private func store(_ due: [KeySubmission], if conditions: TableBatch) async throws {
        var surplus: [KnownKey] = []
        for slice in Self.batches(of: due, await self.readCluster().stored) {
            surplus += try await self.store(slice: slice, if: conditions)
        }
        await self.node.waitUntilPeersApply()
        self.log(
            .error, "a domain has too many DKIM keys; delete its old key files",
            surplus.map { "\($0.name) is not stored" })
    }

    private func path(of key: KnownKey) -> String {
        self.pattern.path(domain: key.name.domain, selector: key.name.selector)
    }

    private func countingKeys(_ stored: StoredKeys) -> [DatedKey] {
        self.files.keys.filter { $0.key.origin(in: stored).admits(fileOf: self.appeared[$0.key]) }
    }

    /// A key whose file now has another key goes on signing until that key's record is published.
    private func overwritten(_ earlier: [DatedKey], _ stored: StoredKeys) -> [DatedKey] {
        earlier.filter { old in
            let domain = old.key.name.domain
            let present = (self.filesByDomain[domain] ?? []).compactMap { $0.content?.dated.key }
            guard !present.contains(old.key),
                let new = present.first(where: { $0.name == old.key.name })
            else { return false }
            let confirmed = stored[domain]?.keys.filter(\.isConfirmed).map { $0.known(in: domain) }
            return confirmed?.contains(new) != true
        }
    }

    private static func submissions(
        of keys: [DatedKey], deleting deleted: [KnownKey], _ cluster: ClusterKeys
    ) -> [KeySubmission] {
        var submissions: [String: KeySubmission] = [:]
        for dated in keys {
            let domain = dated.key.name.domain
            submissions[domain, default: KeySubmission(domain)].files.append(dated)
        }
        for key in deleted {
            let domain = key.name.domain
            submissions[domain, default: KeySubmission(domain)].deleted.append(key)
        }
        // In release 0.6.0, a key is as old as its oldest file on any node.
        for dated in cluster.lists.flatMap(DatedKey.announced) {
            submissions[dated.key.name.domain]?.backdate(to: dated)
        }
        return submissions.values.sorted { $0.domain < $1.domain }
    }

    /// The order is random, so that nodes with the same files share the work.
    private static func batches(of submissions: [KeySubmission], _ stored: StoredKeys)
        -> [[KeySubmission]]
    {
        var batches: [[KeySubmission]] = []
        var room = 0
        for submission in submissions {
            if room <= 0 {
                batches.append([])
                room = Limit.keysPerBatch
            }
            batches[batches.count - 1].append(submission)
            // A key that is in the row may get a spare copy.
            room -= submission.files.count + submission.deleted.count
            room -= 2 * (stored[submission.domain]?.keys.count ?? 0)
        }
        return batches.shuffled()
    }

    private func isDue(_ submission: KeySubmission, _ stored: StoredKeys) -> Bool {
        let row = stored[submission.domain] ?? SigningDomain(submission.domain)
        return submission.isDue(for: row, origin: { $0.origin(in: stored) }) { key in
            self.node.seal.isLost(key, of: row)
        }
    }

    /// Changes some domains in one entry of the log. Returns the keys that have found no room.
    private func store(slice submissions: [KeySubmission], if conditions: TableBatch) async throws
        -> [KnownKey]
    {
        for _ in 0..<Limit.attempts {
            let keyring = try await self.node.seal.keyring()
            let stored = await self.readCluster().stored
            var batch = conditions
            var changes: [KeySubmission.Change] = []
            for submission in submissions where self.isDue(submission, stored) {
                changes.append(try self.add(submission, to: &batch, stored, keyring))
            }
            guard batch != conditions else { return changes.flatMap(\.surplus) }
            let result = try await self.node.tables.change(batch)
            if case .conflict(let index) = result, index >= conditions.changes.count { continue }
            guard case .applied = result else { throw NodeError(result) }
            await self.node.updateSigner()
            for key in changes.flatMap(\.removed) {
                self.node.logger.notice(
                    "a DKIM key is removed with its file", metadata: ["dkim": "\(key.name)"])
            }
            return changes.flatMap(\.surplus)
        }
        throw NodeError.conflict("the domains are being changed by others")
    }

    private func add(
        _ submission: KeySubmission, to batch: inout TableBatch, _ stored: StoredKeys,
        _ keyring: SealKeyring
    ) throws -> KeySubmission.Change {
        let found = stored.domains.versioned(SigningDomain.key(submission.domain))
        let row = found?.row ?? SigningDomain(submission.domain)
        let now = SystemClock.wallTime()
        let change = try submission.change(row, at: now, origin: { $0.origin(in: stored) }) { key in
            try self.entry(for: key, in: row, keyring)
        }
        guard change.row != row || !change.added.isEmpty || !change.removed.isEmpty else {
            return change
        }
        if change.row.keys.isEmpty {
            batch.delete(SigningDomain.self, row.key, if: .unchanged(found))
        } else {
            batch.put(change.row, if: .unchanged(found))
        }
        for key in change.added { batch.put(key.fileRecord) }
        for key in change.removed { batch.delete(AdoptedObject.self, key.fileRecord.key) }
        return change
    }

    private func entry(for key: KnownKey, in row: SigningDomain, _ keyring: SealKeyring) throws
        -> SigningDomain.Key
    {
        let present = row.keys.first { $0.known(in: row.name) == key }
        if let present, !self.node.seal.isLost(present, of: row) { return present }
        let contents = self.filesByDomain[row.name]?.compactMap(\.content) ?? []
        guard let secret = contents.first(where: { $0.dated.key == key })?.key else {
            unreachable("the files do not change during a submission")
        }
        let fresh = try row.sealed(
            secret, as: key.name.selector, created: SystemClock.wallTime(), with: keyring)
        var entry = present ?? fresh
        entry.secret = fresh.secret
        return entry
    }

    /// Stores the keys that this node has announced in release 0.6.0, whichever files apply, and
    /// removes them from its list. A key without a file stays there, so that its mail waits.
    ///
    /// - Returns: whether the node has such a list.
    private func convertAnnouncedList(_ cluster: ClusterKeys) async throws -> Bool {
        let name = await self.node.state().name
        guard let list = cluster.lists.first(where: { $0.node == name }) else { return false }
        let announced = DatedKey.announced(in: list)
        let listed = Set(announced.map(\.key))
        let keys = self.countingKeys(cluster.stored).filter { listed.contains($0.key) }
        try await self.store(Self.submissions(of: keys, deleting: [], cluster), if: TableBatch())
        let stored = await self.readCluster().stored
        let present = Set(self.files.keys(keeping: announced).map(\.key))
        let kept = announced.filter {
            $0.key.origin(in: stored) == .unsubmitted && present.contains($0.key)
        }
        let unread = Set(kept.map(\.key)).subtracting(self.files.keys.map(\.key))
        self.log(
            .error, "a DKIM key file from before the upgrade is not found; its mail waits",
            unread.map { "\($0.name) is expected at \(self.pattern.text)" }.sorted())
        if kept != announced {
            _ = try await self.node.propose(.announceKeys(DatedKey.encode(kept)))
        }
        return true
    }

    private static let missing: Logger.Message =
        "a DKIM key file is not found; its key stays in use"

    private func logUnusedFiles(counting: [DatedKey], kept: [KnownKey], _ stored: StoredKeys) {
        let counted = Set(counting.map(\.key))
        let ignored = self.files.files.filter { file in
            guard let key = file.content?.dated.key else { return false }
            return !counted.contains(key) && key.origin(in: stored).isRemoved
        }
        self.log(
            .warning, "a DKIM key file is ignored",
            ignored.map {
                "the key of \($0.path) was removed; delete the file, or use domain add --key"
            })
        let seen = Set(self.files.files.map(\.name))
        self.log(
            // A node that has joined a cluster has none of its files.
            self.node.isClustered ? .debug : .error, Self.missing,
            kept.filter { !seen.contains($0.name) }.map {
                "restore \(self.path(of: $0)), or run posthouse domain remove \($0.name.domain)"
            })
    }
}
