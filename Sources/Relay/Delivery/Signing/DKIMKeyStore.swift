// DKIMKeyStore.swift - the keys that this node signs with, which are those in the cluster's rows.
//
// Takes     settings; the table of domains; the names of keys that are in files but not yet stored.
// Gives     the keys for an author, and signatures. Mail that needs an unstored key waits.
// Threads   any. `expect` and `sign` block, so they never run on an event loop.
// Limits    event loops take the lock of `state`, so thousands of keys are sorted outside of it.

import DKIM
import Logging
import Metrics
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import Synchronization

final class DKIMKeyStore: Sendable {
    enum Limit {
        static let expiryInterval = Duration.seconds(60)
        /// How long mail waits for a new seal key or a submitted key file, before it is deferred.
        static let sealTimeout = Duration.seconds(5)
    }

    private struct State {
        var settings = Settings.DKIM()
        var chooser = DKIMKeyChooser()
        /// This is nil until the cluster stores a domain, an account or an adoption record.
        var stored: StoredKeys?
        /// The keys in this node's files, by domain.
        var ownFiles: [Substring: [DatedKey]] = [:]
        /// The keys that nodes have announced in release 0.6.0 and have not stored, by domain.
        var announced: [Substring: [DatedKey]] = [:]
        /// Ends when the log's newest lists are in force; nil: they are.
        var reading: (task: Task<Void, Never>, number: Int)?
        var lookups: [KnownKey: Task<Void, Never>] = [:]
    }

    private let opened = UnsealedKeyCache()
    private let state = Mutex(State())
    private let hasAny = Atomic(false)
    private let cluster: any SealedKeySource  // existential: the node
    let resolver: Resolver
    private let loop: any EventLoop  // existential: NIO's own type
    private let log: Logger
    private let signatures = Counter(label: "posthouse_dkim_signatures_total")

    init(cluster: any SealedKeySource, resolver: Resolver, loop: any EventLoop, log: Logger) {
        self.cluster = cluster
        self.resolver = resolver
        self.loop = loop
        self.log = log
    }

    /// Whether the operator has any key, stored or not.
    var hasKeys: Bool { self.hasAny.load(ordering: .relaxed) }
    var settings: Settings.DKIM { self.state.withLock { $0.settings } }
    var stored: StoredKeys? { self.state.withLock { $0.stored } }

    func expireUnsealedKeys() { self.opened.expire(at: SystemClock.bootTime()) }

    // MARK: Where keys come from.

    func use(_ settings: Settings.DKIM) {
        self.state.withLock { state in
            state.settings = settings
            state.chooser.own = settings.own
            state.chooser.checksRecords = settings.checksDNS
            state.chooser.expireLookups()
        }
    }

    func use(_ stored: StoredKeys) { self.change { $0.stored = stored } }

    func expect(_ files: KeyFiles) {
        let keys = Self.byDomain(files.keys)
        let faulty = Set(files.files.filter { $0.content == nil }.compactMap { $0.name?.domain })
        self.change { state in
            state.ownFiles = keys
            state.chooser.faultyDomains = faulty
        }
    }

    /// Returns at once. Until the lists are read, `choose` waits and `hasKeys` is true.
    func expect(_ lists: [KeyList]) {
        self.change { state in
            let earlier = state.reading?.task
            let number = (state.reading?.number ?? 0) + 1
            let task = Task {
                await earlier?.value
                let keys = Self.byDomain(lists.flatMap(DatedKey.announced))
                self.change { state in
                    state.announced = keys
                    if state.reading?.number == number { state.reading = nil }
                }
            }
            state.reading = (task, number)
        }
    }

    private static func byDomain(_ keys: [DatedKey]) -> [Substring: [DatedKey]] {
        Dictionary(grouping: Set(keys)) { $0.key.name.domain[...] }
    }

    private func change(_ edit: (inout State) -> Void) {
        // The old tables are freed after the lock is given up.
        _ = self.state.withLock { state in
            let old = state
            edit(&state)
            state.chooser.stored = {
                [stored = state.stored, own = state.ownFiles, announced = state.announced] domain in
                let files = (own[domain] ?? []) + (announced[domain] ?? [])
                return stored?.signingKeys(of: String(domain), expecting: files)
                    ?? DatedKey.newestFirst(files).map { StoredKey(fileOf: $0.key) }
            }
            let hasFiles =
                !state.ownFiles.isEmpty || !state.announced.isEmpty || state.reading != nil
                || !state.chooser.faultyDomains.isEmpty
            self.hasAny.store(hasFiles || state.stored?.isEmpty == false, ordering: .relaxed)
            return old
        }
    }

    // MARK: Choosing.

    func choose(for author: Result<Author, UnsignedReason>, of origin: MailOrigin)
        async throws(SigningFailure) -> KeyChoice
    {
        let keys = try self.accountKeys(of: origin, for: author)
        switch author {
        case .failure(let reason): return KeyChoice(reason: reason)
        case .success(let author):
            await self.state.withLock { $0.reading?.task }?.value
            // Of the operator's keys, an account's mail needs only those of `dkim.own`.
            let asked = keys == nil ? author : Author(domain: nil)
            for lookup in self.startLookups(for: asked) { await lookup.value }
            return self.state.withLock { $0.chooser.choose(for: author, accountKeys: keys) }
        }
    }

    func newestKey(for author: Author) -> KnownKey? {
        self.state.withLock { $0.chooser.newestKey(for: author) }
    }

    /// Returns nil if the cluster has not stored the key.
    func publicKey(of key: KnownKey, for account: String?) -> [UInt8]? {
        self.entry(of: key, for: account)?.key.publicKey
    }

    /// Returns the lookups to wait for. Messages share them.
    private func startLookups(for author: Author) -> [Task<Void, Never>] {
        self.state.withLock { state in
            var awaited: [Task<Void, Never>] = []
            for (key, isAwaited) in state.chooser.due(for: author, at: SystemClock.bootTime()) {
                let lookup = state.lookups[key] ?? Task { await self.lookUp(key) }
                state.lookups[key] = lookup
                if isAwaited { awaited.append(lookup) }
            }
            return awaited
        }
    }

    private func lookUp(_ key: KnownKey) async {
        let answer = await withCheckedContinuation { continuation in
            self.resolver.texts(key.name.recordName, on: self.loop) {
                continuation.resume(returning: $0)
            }
        }
        var metadata: Logger.Metadata = ["dkim": "\(key.name)"]
        var record: KeyRecord?
        switch answer {
        case .success(let texts): record = KeyRecord(texts, for: key)
        case .failure(let failure): metadata["why"] = "\(failure.reason)"
        }
        let isNews = self.state.withLock { state in
            state.lookups[key] = nil
            return state.chooser.learn(record, of: key, at: SystemClock.bootTime())
        }
        guard isNews else { return }
        switch record {
        case .fits: return self.log.notice("a DKIM record fits its key", metadata: metadata)
        case nil: return self.log.warning("a DKIM record cannot be looked up", metadata: metadata)
        case .missing: metadata["why"] = "there is no record"
        case .differs(let why): metadata["why"] = "\(why)"
        }
        self.log.warning(
            "a DKIM record does not fit; run posthouse domain check", metadata: metadata)
    }

    // MARK: Signing.

    func sign(_ digest: [UInt8], with key: KnownKey, for account: String?)
        async throws(SigningFailure) -> [UInt8]
    {
        guard let secret = try await self.storedSecret(of: key, for: account) else {
            guard self.entry(of: key, for: account) == nil else {
                throw .noKey("the DKIM key \(key.name) cannot be read")
            }
            throw .noKey(
                "the DKIM key \(key.name) is in a file that no node has stored yet; upgrade the "
                    + "node that has the file, or see its log")
        }
        do {
            let signature = try secret.sign(digest: digest)
            self.signatures.increment()
            return signature
        } catch {
            throw .noKey("the DKIM key \(key.name) cannot sign: \(error)")
        }
    }

    /// Opens a key of the cluster at its first use. Nil if there is none, or it stays sealed.
    private func storedSecret(of key: KnownKey, for account: String?)
        async throws(SigningFailure) -> SigningKey?
    {
        if let secret = self.opened[key.fingerprint] { return secret }
        let (name, end) = (key.name.domain, SystemClock.bootTime() + Limit.sealTimeout)
        await Periodic.poll(every: Limit.sealTimeout / 50, atMost: Limit.sealTimeout) {
            !self.isBeingSubmitted(key)
        }
        while SystemClock.bootTime() < end, let (row, entry) = self.entry(of: key, for: account) {
            switch self.cluster.open(entry, of: row) {
            case .key(let bytes): return self.parse(bytes, as: key)
            case .lost:
                let words = row.account.isEmpty ? name : "\(name) --account \(row.account)"
                throw .noKey("the DKIM key \(key.name) is lost; run posthouse domain add \(words)")
            case .notYet:
                guard await Periodic.wait(Limit.sealTimeout / 50) else { return nil }
            }
        }
        return nil
    }

    private func isBeingSubmitted(_ key: KnownKey) -> Bool {
        let files = self.state.withLock { $0.ownFiles[key.name.domain[...]] } ?? []
        return files.contains { $0.key == key }
            && self.stored.map(key.origin) ?? .unsubmitted == .unsubmitted
            && self.entry(of: key, for: nil) == nil
    }

    private func entry(of key: KnownKey, for account: String?)
        -> (row: SigningDomain, key: SigningDomain.Key)?
    {
        let (name, stored) = (key.name.domain, self.stored)
        let platform = account.flatMap { stored?.account(named: $0)?.platform } ?? ""
        for owner in account.map({ [$0, Platform.owner(platform), ""] }) ?? [""] {
            guard let row = stored?[name, account: owner],
                let entry = row.keys.first(where: { $0.known(in: name) == key })
            else { continue }
            return (row, entry)
        }
        return nil
    }

    private func parse(_ bytes: [UInt8], as key: KnownKey) -> SigningKey? {
        do {
            let secret = try SigningKey.read(Base64.text(bytes))
            self.opened.keep(secret, as: key.fingerprint)
            return secret
        } catch {
            self.log.error("a DKIM key cannot be read", metadata: ["why": "\(key.name) \(error)"])
            return nil
        }
    }
}
