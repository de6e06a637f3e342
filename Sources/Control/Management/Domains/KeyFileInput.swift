// KeyFileInput.swift - stores the changes of this node's DKIM key files in the cluster.
//
// The node reads its key files at its start, at each reload, and every 5 seconds. It compares them
// with its last submission, and changes the rows of the affected domains. For example, an operator
// runs `dkim new example.com` on one node. Within 5 seconds the domain's row has the key, and all
// nodes sign with it once its DNS record is published.
//
// No mail may leave unsigned while a key is on its way into the cluster:
//
// 1. A starting node with key files handles no mail until it has submitted them.
// 2. The signer learns of each file before the file is submitted. If the cluster cannot store the
//    key, the mail that needs it waits, and this type tries again after each scan.
//
// See       DKIM/KeySubmission.swift, which decides; Docs/Internals/Secrets.md#key-files.

import Cluster
import DKIM
import Logging
import MailQueue
import Networking
import OpenSSL
import Primitives
import QueueModel
import Settings
import Tables

actor KeyFileInput {
    private enum Limit {
        static let scanInterval = Duration.seconds(5)
        /// A batch has room for this many keys of the largest size, and for one more domain.
        static let keysPerBatch = 256
        /// Other nodes submit the same files, and DNS checks change the same rows.
        static let attempts = 10
        /// File times come from a coarser clock, so a removal is dated this much earlier.
        static let clockSlack = Duration.seconds(1)
    }

    /// The state of the cluster that a submission depends on.
    private struct ClusterKeys: Sendable {
        let stored: StoredKeys
        /// What the nodes have announced while they ran release 0.6.0.
        let lists: [KeyList]
        /// These numbers change with the rows and the seal key.
        let digests: [UInt64]
    }

    private let node: NodeAccess
    private let data: String
    private let signer: any KeyFileObserver  // existential: the signer lives in Delivery
    private var pattern: KeyPattern
    /// The files as of the last scan.
    private(set) var files = KeyFiles()
    private(set) var filesByDomain: [String: [KeyFile]] = [:]
    private var scannedAt = SystemClock.wallTime()
    /// This is nil until the node has submitted a key.
    private var submitted: SubmittedKeys?
    private var isStarting = true
    /// The digests of the cluster's state for which the present files need no submission.
    private var settled: [UInt64]?
    /// For each subject, the sentences that are already in the log.
    private var logged: [String: Set<String>] = [:]
    private var running: Task<Void, any Error>?

    init(_ node: NodeAccess, _ settings: Settings, signer: any KeyFileObserver) {
        self.node = node
        self.data = settings.node.data
        self.signer = signer
        self.pattern = settings.dkim.keys
    }

    /// Call before the node starts.
    func prepare() async {
        let record = await BlockingWork.run { [data] in Result { try SubmittedKeys.read(in: data) }
        }
        do {
            self.submitted = try record.get()
        } catch {
            self.log(.error, "the record of submitted DKIM keys cannot be read", ["\(error)"])
        }
        await self.scan(self.pattern)
        let hasKeys = !self.files.files.isEmpty || self.submitted?.keys.isEmpty == false
        if hasKeys { await self.node.withholdMailForKeys(true) }
    }

    /// Call when the node has started. Returns when the files are stored or refused.
    func begin() async {
        for _ in 0..<Limit.attempts {
            let error = await self.submitOrLog() as? NodeError
            guard error == .noQuorum || error == .timedOut || error == .starting else { break }
        }
        await self.node.withholdMailForKeys(false)
    }

    /// Runs until the task is cancelled.
    func run() async {
        while await Periodic.wait(Limit.scanInterval) { await self.submitOrLog() }
    }

    func reload(_ pattern: KeyPattern) async {
        self.pattern = pattern
        await self.submitOrLog()
    }

    /// Reads the files, and stores their changes. Calls run one after the other.
    func submit() async throws {
        let task = Task { [earlier = self.running] in
            _ = await earlier?.result
            let pattern = self.pattern
            await self.scan(pattern)
            try await self.storeChanges(foundBy: pattern)
        }
        self.running = task
        try await task.value
    }

    @discardableResult
    private func submitOrLog() async -> (any Error)? {
        let subject: Logger.Message = "the DKIM key files are not stored yet; their mail waits"
        do {
            try await self.submit()
            self.log(.error, subject, [])
            return nil
        } catch {
            if error as? NodeError != .stopping { self.log(.error, subject, ["\(error)"]) }
            return error
        }
    }

    // MARK: The files.

    private func scan(_ pattern: KeyPattern) async {
        let before = self.files
        self.scannedAt = SystemClock.wallTime()
        let (files, hasChanged) = await BlockingWork.run { [signer] in
            var files = before
            files.scan(pattern)
            let hasChanged = files.keys != before.keys || files.faults != before.faults
            if hasChanged { signer.expect(files) }
            return (files, hasChanged)
        }
        self.files = files
        self.log(.error, "a DKIM key cannot be read", files.faults)
        self.log(.warning, "a DKIM key is unsafe", files.files.flatMap(\.warnings))
        guard hasChanged else { return }
        self.settled = nil
        self.filesByDomain = Dictionary(grouping: files.files.filter { $0.content != nil }) {
            $0.name?.domain ?? ""
        }
    }

    /// Logs each sentence once, for as long as it holds.
    private func log(_ level: Logger.Level, _ subject: Logger.Message, _ sentences: [String]) {
        let known = self.logged.updateValue(Set(sentences), forKey: "\(subject)") ?? []
        for sentence in sentences where !known.contains(sentence) {
            self.node.logger.log(level: level, subject, metadata: ["why": "\(sentence)"])
        }
    }

    // MARK: The rows.

    private func readCluster() async throws -> ClusterKeys {
        try await self.node.read { queue, _ in
            let tables = [SigningDomain.table, AdoptedObject.table, SealKeyringRow.table]
            let digests = tables.map { queue.records.tables.digest(of: $0) }
            return ClusterKeys(
                stored: StoredKeys(queue.records.tables), lists: queue.roster.keyLists,
                digests: digests)
        }
    }

    private func storeChanges(foundBy pattern: KeyPattern) async throws {
        // Another pattern may be a mistake, so the files that it does not find are not deleted.
        var earlier = self.submitted?.pattern == pattern.text ? self.submitted?.keys ?? [] : []
        var cluster = try await self.readCluster()
        // A removed key whose file is gone is forgotten, so that the file can be put back.
        let seen = Set(self.files.files.map(\.name))
        earlier.removeAll {
            !seen.contains($0.key.name) && $0.key.origin(in: cluster.stored).isRemoved
        }
        let keys = self.files.keys(keeping: earlier) + self.overwritten(earlier, cluster.stored)
        let record = SubmittedKeys(pattern: pattern.text, keys: keys)
        let hasChanged = self.submitted.map { $0 != record } ?? !record.keys.isEmpty
        if hasChanged {
            try await self.node.awaitCurrentState()
            cluster = try await self.readCluster()
        }
        guard hasChanged || cluster.digests != self.settled else { return }
        let present = Set(record.keys.map(\.key))
        let deleted = earlier.map(\.key).filter { !present.contains($0) }
        let due = self.submissions(deleting: deleted, cluster).filter {
            self.isDue($0, cluster.stored)
        }
        var surplus: [KnownKey] = []
        for slice in Self.batches(of: due, cluster.stored) {
            surplus += try await self.store(slice)
        }
        if !due.isEmpty {
            await self.node.waitUntilPeersApply()
            cluster = try await self.readCluster()
        }
        if hasChanged {
            try await BlockingWork.run { [data] in Result { try record.write(in: data) } }.get()
            self.submitted = record
            self.node.logger.notice("DKIM keys read", metadata: ["count": "\(present.count)"])
        }
        self.isStarting = false
        try await self.shortenAnnouncedList(cluster)
        self.settled = cluster.digests
        self.logUnusedFiles(surplus: surplus, cluster.stored)
        self.logMissingFiles(of: record, cluster.stored)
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

    private func submissions(deleting deleted: [KnownKey], _ cluster: ClusterKeys)
        -> [KeySubmission]
    {
        let before = Set(self.submitted?.keys.map(\.key) ?? [])
        let mayRevive = self.submitted != nil || !self.isStarting
        var submissions: [String: KeySubmission] = [:]
        for found in self.files.files {
            guard let dated = found.content?.dated else { continue }
            var file = KeySubmission.File(dated)
            if mayRevive, !before.contains(dated.key) { file.appeared = found.appeared }
            let domain = dated.key.name.domain
            submissions[domain, default: KeySubmission(domain)].files.append(file)
        }
        for key in deleted {
            let domain = key.name.domain
            submissions[domain, default: KeySubmission(domain)].deleted.append(key)
        }
        // In release 0.6.0, a key is as old as its oldest file on any node.
        for dated in cluster.lists.flatMap(DatedKey.announced) where !before.contains(dated.key) {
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
    private func store(_ submissions: [KeySubmission]) async throws -> [KnownKey] {
        for _ in 0..<Limit.attempts {
            let keyring = try await self.node.seal.keyring()
            let stored = try await self.readCluster().stored
            var batch = TableBatch()
            var changes: [KeySubmission.Change] = []
            for submission in submissions where self.isDue(submission, stored) {
                changes.append(try self.add(submission, to: &batch, stored, keyring))
            }
            guard !batch.isEmpty else { return changes.flatMap(\.surplus) }
            let result = try await self.node.tables.change(batch)
            if case .conflict = result { continue }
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
        let removedAt = self.scannedAt.milliseconds - Int64(Limit.clockSlack.inMilliseconds)
        for key in change.removed { batch.put(key.removalRecord(at: removedAt)) }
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

    /// Removes the stored keys from the list that this node has announced in release 0.6.0. A key
    /// that is not stored yet stays in the list, so that its mail waits on all nodes.
    private func shortenAnnouncedList(_ cluster: ClusterKeys) async throws {
        let name = await self.node.state().name
        guard let list = cluster.lists.first(where: { $0.node == name }) else { return }
        let announced = DatedKey.announced(in: list)
        let present = Set(self.files.keys(keeping: announced).map(\.key))
        let kept = announced.filter {
            $0.key.origin(in: cluster.stored) == .unsubmitted && present.contains($0.key)
        }
        let unread = Set(kept.map(\.key)).subtracting(self.files.keys.map(\.key))
        self.log(
            .error, "a DKIM key file from before the upgrade is not found; its mail waits",
            unread.map { "\($0.name) is expected at \(self.pattern.text)" }.sorted())
        guard kept != announced else { return }
        _ = try await self.node.propose(.announceKeys(DatedKey.encode(kept)))
    }

    private func logUnusedFiles(surplus: [KnownKey], _ stored: StoredKeys) {
        self.log(
            .error, "a domain has too many DKIM keys; delete its old key files",
            surplus.map { "\($0.name) is not stored" })
        let ignored = self.files.files.filter { file in
            file.content?.dated.key.origin(in: stored).isRemoved == true
        }
        self.log(
            .warning, "a DKIM key file is ignored",
            ignored.map { "the key of \($0.path) was removed; delete the file" })
    }

    private func logMissingFiles(of record: SubmittedKeys, _ stored: StoredKeys) {
        let seen = Set(self.files.files.map(\.name))
        let missing = record.keys.map(\.key).filter {
            !seen.contains($0.name) && $0.origin(in: stored) == .file
        }
        self.log(
            .error, "a DKIM key file is not found; its key stays in use",
            missing.map {
                let path = self.pattern.path(domain: $0.name.domain, selector: $0.name.selector)
                return "restore \(path), or run posthouse domain remove \($0.name.domain)"
            })
    }
}
