// SettingsReloader.swift - applies new settings to a running node, or keeps the previous ones.
//
// The cluster stores its settings as numbered versions. A version can work on most nodes and fail
// on one, and that node should continue to work. Each node handles a new version in four steps:
//
// 1. It loads the version with its machine's keys, which it rereads, and checks the result.
// 2. It applies the settings, with the same code as for SIGHUP.
// 3. It writes the version to its data directory (see StoredSettings). This follows step 2, so a
//    restart does not begin with a version that has failed here. After a crash before this step,
//    the node starts with the previous version, and tries the new one before it handles mail.
// 4. It reports the result to `ManagedSettings`, which holds deliveries back until then.
//
// For example, version 8 adds a listener on a port that another program occupies on this node. The
// node stays on version 7, reports the error in the status, and retries with pauses that double
// from 1 to 30 seconds. It applies version 8 once the port is free.
//
// A node without a previous version handles no mail instead. Neither does a node that was started
// with `--without-cluster-settings`; it still checks and saves each version for its next start.
//
// New versions, SIGHUP, changed secret files and checks of candidates are handled one at a time. If
// several versions arrive in the meantime, only the newest is applied.
//
// See       Docs/Internals/Secrets.md#versions; SettingsStatus (what the status says).

package import Cluster
import Directories
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
package import Settings
import SettingsFiles
import Tables

/// The parts of a running node that settings change.
package protocol SettingsConsumer: AnyObject, Sendable {
    /// Tests everything that could make `use` fail, and changes nothing.
    func check(_ settings: Settings) async throws(SettingsRefusal)
    /// Applies all settings that can change at run time, or none of them if it throws.
    func use(_ settings: Settings, because cause: SettingsReloader.Cause)
        async throws(SettingsRefusal)
}

package actor SettingsReloader {
    package enum Cause: Sendable { case signal, version, secret }

    /// A version that has failed is tried again after these pauses, which double.
    private var backoff = Backoff(from: .seconds(1), to: .seconds(30))

    let path: String
    let node: NodeAccess
    let started: Settings
    let pages: SettingsPages
    private let ignoresCluster: Bool
    private var consumer: (any SettingsConsumer)?  // `any`: the server is in the program's target
    /// The settings in effect. Until `isInUse` is true, they are those that the node started with.
    private(set) var current: LoadedSettings
    /// The last candidate that was loaded. It usually becomes the next version.
    private var candidate: LoadedSettings?
    /// This is false until the listeners of `current` are open.
    private var isInUse = false
    /// The node handles no mail until its files are submitted; see InputSubmitter.
    private(set) var holdsMail: Bool
    private var hasBegun = false
    private var onNewVersion: (@Sendable () -> Void)?
    private(set) var status = SettingsStatus()
    /// What this process has last written to the disk.
    private var saved: (version: SettingsVersion?, keyring: SealKeyringRow?)?
    private let jobs = JobQueue()
    private var retry: Task<Void, any Error>?
    private var secretWatch = SecretWatch()
    private var secretTimer: Task<Void, Never>?

    /// Call before the node starts.
    package init(_ loaded: LoadedSettings, path: String, ignoresCluster: Bool, node: NodeAccess) {
        self.holdsMail = !ignoresCluster
        (self.path, self.node, self.ignoresCluster) = (path, node, ignoresCluster)
        (self.started, self.current) = (loaded.settings, loaded)
        self.pages = SettingsPages(node, started: loaded.version)
        let wake: @Sendable () -> Void = { [weak self] in Task { await self?.follow() } }
        node.followSettings(from: loaded.version?.row, onChange: wake)
        node.seal.onChange(wake)
        self.servePeers()
    }

    /// Whether the listeners must wait for `begin`. Ask once the node has caught up.
    package func takesListeners() async -> Bool {
        self.isInUse = await self.node.managedSettings() == nil && self.ignoresCluster
        return !self.isInUse
    }

    /// Whether the commands have stored settings, which may include listeners.
    package func hasStoredSettings() async -> Bool {
        await self.node.managedSettings()?.text.isEmpty == false
    }

    /// Why this node cannot apply the newest version, unless it only waits for the seal key.
    package var refusal: SettingsRefusal? { self.status.awaitsKey ? nil : self.status.refusal }

    /// From now on, the node checks candidates. It applies none before `begin`.
    package func attach(_ consumer: any SettingsConsumer) { self.consumer = consumer }

    func onNewVersion(_ action: @escaping @Sendable () -> Void) { self.onNewVersion = action }

    func releaseMail() async {
        guard self.holdsMail else { return }
        self.holdsMail = false
        await self.follow()
    }

    /// Saves the newest version to disk if some of its settings require a restart.
    ///
    /// - Returns: the keys for which the process should start again, before it serves any mail.
    package func prepareRestart() async -> [String] {
        guard !self.ignoresCluster, let consumer, let row = await self.node.managedSettings(),
            row != self.current.version?.row
        else { return [] }
        do {
            let loaded = try self.load(self.pages.open(row), insists: false)
            self.candidate = loaded
            let settings = loaded.settings
            let keys = settings.keysNeedingRestart(since: self.started)
            guard !keys.isEmpty else { return [] }
            try await consumer.check(settings)
            return self.save(row) ? keys : []
        } catch {
            // `begin` meets the same fault, and reports it.
            return []
        }
    }

    /// Returns when the node has tried the newest version.
    package func begin() async {
        self.hasBegun = true
        await self.follow()
    }

    /// Rereads the machine's keys, in response to SIGHUP.
    func reload() async { await self.inTurn { await self.settle(rereads: true) } }

    /// Waits for a change in progress, and prevents further changes.
    package func stop() async {
        self.consumer = nil
        self.retry?.cancel()
        await self.inTurn {}
        self.secretTimer?.cancel()
    }

    func follow() async { await self.inTurn { await self.settle(rereads: false) } }

    /// Tests a candidate without applying it. Returns nil while the node starts or stops.
    func check(_ bundle: SettingsBundle) async -> Result<CombinedSettings, SettingsRefusal>? {
        guard let consumer else { return nil }
        return await self.inTurn {
            do throws(SettingsRefusal) {
                let combined = try await self.combined(with: bundle)
                try await Self.check(combined.settings, with: consumer)
                return .success(combined)
            } catch {
                return .failure(error)
            }
        }
    }

    /// Loads a candidate, unless it has just been loaded with the same files.
    func combined(with bundle: SettingsBundle) throws(SettingsRefusal) -> CombinedSettings {
        if let candidate, candidate.isCandidate(bundle) { return candidate.combined }
        self.candidate = nil
        let loaded = try self.current.loading(candidate: bundle)
        self.candidate = loaded
        return loaded.combined
    }

    private func load(_ version: OpenVersion?, insists: Bool) throws(SettingsRefusal)
        -> LoadedSettings
    {
        // The settings of the start are loaded, but not yet in use.
        let ready = insists ? nil : self.candidate ?? (self.isInUse ? nil : self.current)
        self.candidate = nil
        if let reused = ready?.reused(for: version) { return reused }
        return try self.current.moved(to: version, insists: insists)
    }

    private static func check(_ settings: Settings, with consumer: any SettingsConsumer)
        async throws(SettingsRefusal)
    {
        do {
            try await consumer.check(settings)
        } catch {
            throw SettingsRefusal(faults: error.faults.map(settings.withPaths))
        }
    }

    private func inTurn<T: Sendable>(_ job: @escaping @Sendable () async -> T) async -> T {
        await self.jobs.run(job)
    }

    // MARK: Applying.

    /// - Parameters:
    ///   - rereads: the node's files may have changed.
    ///   - retries: what has failed is tried again.
    private func settle(rereads: Bool, retries: Bool = false) async {
        guard let consumer, self.hasBegun else { return }
        let newest = await self.node.managedSettings()
        let old = self.status
        let isNew = newest != old.tried || !old.hasTried
        if isNew || rereads || (old.refusal != nil && (retries || old.awaitsKey)) {
            await self.move(to: newest, consumer, rereads: rereads)
        }
        let applied = self.isInUse ? self.current.version?.row : nil
        // A node that ignores the cluster's settings prepares its next start.
        let isSaved =
            self.ignoresCluster
            ? self.status.refusal != nil || self.save(newest)
            : !self.isInUse || self.save(applied)
        self.status.ignoresCluster = self.ignoresCluster
        self.status.describe(self.isInUse ? self.current : nil, since: self.started)
        self.status.publish(after: old, on: self.node, name: self.started.node.name)
        if !self.status.awaitsKey, !self.holdsMail {
            await self.node.note(tried: newest, applied: applied)
        }
        self.planRetry(isNeeded: self.status.refusal != nil || !isSaved, backsOff: retries)
        self.watchSecrets()
        if isNew || old.awaitsKey != self.status.awaitsKey { self.onNewVersion?() }
    }

    private func move(to row: SettingsVersion?, _ consumer: any SettingsConsumer, rereads: Bool)
        async
    {
        var (refusal, awaitsKey) = (SettingsRefusal?.none, false)
        var isDone = false
        if row != self.current.version?.row || !self.isInUse {
            do throws(SettingsRefusal) {
                awaitsKey = row.map(self.node.lacksKey) ?? false
                let loaded = try self.load(row.map(self.pages.open), insists: rereads)
                try await Self.check(loaded.settings, with: consumer)
                if !self.ignoresCluster {
                    try await self.use(loaded, consumer, rereads ? .signal : .version)
                    isDone = true
                }
            } catch {
                refusal = error
            }
        }
        if !isDone, rereads || !self.isInUse {
            do throws(SettingsRefusal) {
                let loaded =
                    self.ignoresCluster || row != nil && self.current.version == nil
                    ? try LoadedSettings(alone: self.path)
                    : try self.current.moved(to: self.current.version, insists: rereads)
                try await self.use(loaded, consumer, rereads ? .signal : .version)
            } catch {
                refusal = self.isInUse ? refusal : refusal ?? error
                if rereads {
                    self.report(refusedReload: error)
                    self.node.logger.error(
                        "settings not reloaded: the old ones stay", metadata: ["faults": "\(error)"]
                    )
                }
            }
        }
        (self.status.hasTried, self.status.tried) = (true, row)
        (self.status.refusal, self.status.awaitsKey) = (refusal, awaitsKey)
    }

    private func use(
        _ loaded: LoadedSettings, _ consumer: any SettingsConsumer, _ cause: Cause
    ) async throws(SettingsRefusal) {
        if cause == .signal { try self.refuseClosingListeners(by: loaded.combined) }
        do {
            try await consumer.use(loaded.settings, because: cause)
        } catch {
            throw SettingsRefusal(faults: error.faults.map(loaded.settings.withPaths))
        }
        if cause == .signal, loaded.settings != self.current.settings {
            self.node.annotateReload(of: self.started.node.name)
        }
        (self.current, self.isInUse) = (loaded, true)
        self.node.report(symptoms: [], from: "secrets")
        if cause != .secret { self.node.report(symptoms: [], from: "reload") }
    }

    /// Refuses files that would close stored listeners. A start refuses none.
    private func refuseClosingListeners(by new: CombinedSettings) throws(SettingsRefusal) {
        guard self.isInUse, self.current.combined.hasStoredListeners else { return }
        let faults = new.faults(
            closingListeners: self.current.settings.listeners.map(\.address.description))
        guard faults.isEmpty else {
            throw SettingsRefusal(SettingsFaults(path: self.path, faults: faults))
        }
    }

    private func report(refusedReload refusal: SettingsRefusal, from source: String = "reload") {
        let symptom = StatusReason(
            .reloadRefused,
            "\(self.started.node.name) has refused a reload, and may not start again: "
                + "\(refusal)".prefix(StatusReason.errorCharactersMax))
        self.node.report(symptoms: [symptom], from: source)
    }

    /// Saves the version. It is saved again for a new seal key, so that no start needs an old key.
    private func save(_ row: SettingsVersion?) -> Bool {
        let keyring = row == nil ? nil : self.node.seal.keyringRow
        if let saved, saved == (row, keyring) { return true }
        do {
            try StoredSettings.write(
                row, pages: self.pages.pages(of: row), keyring: keyring, self.started)
            self.saved = (row, keyring)
            return true
        } catch {
            self.node.logger.warning(
                "the settings are not stored for the next start", metadata: ["reason": "\(error)"])
            return false
        }
    }

    private func planRetry(isNeeded: Bool, backsOff: Bool) {
        self.retry?.cancel()
        if !isNeeded || !backsOff { self.backoff.reset() }
        guard isNeeded else { return }
        let pause = self.backoff.next()
        self.retry = Task {
            try await Task.sleep(for: pause)
            await self.inTurn { await self.settle(rereads: false, retries: true) }
        }
    }

    // MARK: Secret files.

    private func watchSecrets() {
        guard self.secretTimer == nil, !self.current.files.secrets.isEmpty else { return }
        self.secretTimer = Task {
            while await Periodic.wait(SecretWatch.interval) {
                await self.inTurn { await self.renewSecrets() }
            }
        }
    }

    /// Secrets that change together take effect together, but a faulty one holds up no other.
    private func renewSecrets() async {
        guard let consumer, self.isInUse else { return }
        var loaded = self.current
        var renewed: [String] = []
        for (file, used) in self.current.files.secrets {
            let found = ReadFiles.read(file)
            guard self.secretWatch.isDue(file, used: used, found: found) else { continue }
            do throws(SettingsRefusal) {
                loaded = try loaded.replacing(file, with: found)
                renewed.append(file)
            } catch {
                self.logOldSecret(of: file, error)
            }
        }
        guard !renewed.isEmpty else { return }
        do throws(SettingsRefusal) {
            try await self.use(loaded, consumer, .secret)
            for file in renewed {
                self.node.logger.notice("secret read again", metadata: ["file": "\(file)"])
            }
        } catch {
            for file in renewed { self.logOldSecret(of: file, error) }
        }
    }

    private func logOldSecret(of file: String, _ refusal: SettingsRefusal) {
        self.report(refusedReload: refusal, from: "secrets")
        self.node.logger.warning(
            "secret not read again: the old one stays in use",
            metadata: ["file": "\(file)", "faults": "\(refusal)"])
    }
}

extension NodeAccess {
    /// Opens a version without reading its pages; see `SettingsPages.open`.
    func openRow(_ row: SettingsVersion) throws(SettingsRefusal) -> OpenVersion {
        let rest: [UInt8]?
        do {
            rest = try self.seal.open(row.rest, for: SettingsVersion.table, row.key)
        } catch {
            guard error == .lost else {
                throw SettingsRefusal("the node lacks the seal key; see posthouse seal status")
            }
            rest = nil
        }
        return try OpenVersion(row, rest: rest)
    }

    func lacksKey(for row: SettingsVersion) -> Bool {
        self.seal.fault(opening: row.rest, of: row) == .noKeyYet
    }
}
