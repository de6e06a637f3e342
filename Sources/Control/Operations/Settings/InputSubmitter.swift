// InputSubmitter.swift - reads a node's files, and has them reviewed whenever that may matter.
//
// A node's files are inputs: a shared entry applies only after the cluster has stored it. The node
// reads its files at a start and at a reload. In between, it takes only changed lists, secrets and
// DKIM keys (see FileWatch). It reviews its reading (see FileReview) after each such change, after
// each new version or announcement, and every few seconds.
//
// If a review fails, the last version goes on applying, and the status gives the reason. The node
// tries again, because the cause may lie elsewhere.
//
// A starting node handles no mail until it knows whether its files apply.
//
// See       Docs/Internals/Secrets.md#the-files-of-the-nodes.

import API
import Cluster
package import Directories
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Tables

package actor InputSubmitter {
    /// After this many failures to store its files, a starting node goes on with the last version.
    private static let failuresMax = 3
    /// The key files are scanned, and the files reviewed, once in this many `FileWatch.interval`.
    private static let intervalsPerScan = 5

    private let config: ConfigService
    private let reloader: SettingsReloader
    private let keys: any KeyFileSet  // `any`: the domains' service is in another target
    private var node: NodeAccess { self.config.node }
    private var linkedFiles: LinkedFiles {
        let own = self.reloader.started.node
        return LinkedFiles(config: self.config, directory: own.data, name: own.name)
    }

    /// The files as they were last read, or why they could not be read.
    private var latest: Result<FileReview, SettingsRefusal>?
    private var record: MachineRecord?
    private var outcome = ReviewOutcome.lacksVersion
    private var hasFailedReload = false
    /// The reviews that have failed although the node had a quorum.
    private var failures = 0
    private var backoff = Backoff(from: .seconds(1), to: .seconds(30))
    /// When a review that has failed is repeated.
    private var retryAt: Instant?
    private var watch = FileWatch()
    /// The changed files that wait for a reload, and why.
    private var waiting: String?
    private var problems: FileProblems
    private var status: InputStatus
    private var timer: Task<Void, Never>?
    private var isRunning = false
    /// A review has been queued, and has not begun yet.
    private var isReviewQueued = false
    private let jobs = JobQueue()

    /// Why the files are refused, if they are.
    package var refusal: SettingsRefusal? { self.outcome.refusal }

    /// The shared entries of the files as they were last read.
    var inputs: FileParts? {
        if case .success(let review)? = self.latest { review.submission.inputs } else { nil }
    }

    /// Call before the node starts.
    package init(
        _ start: StartingSettings, _ config: ConfigService, _ reloader: SettingsReloader,
        keys: any KeyFileSet
    ) {
        self.config = config
        self.reloader = reloader
        self.keys = keys
        self.record = start.record
        self.latest = start.submission.map {
            .success(FileReview($0, config, keys: keys, formerInputs: start.record?.formerInputs))
        }
        self.problems = FileProblems(of: reloader.started.node.name)
        self.status = InputStatus(config.node)
        _ = config.node.tables.watch(AdoptedObject.self) { [weak self] _, _ in
            Task { await self?.queueReview() }
        }
    }

    /// Call once the node has caught up, and before it applies the newest version.
    package func start() async {
        // A new node fetches the seal key within moments. If it does not, the review reports it.
        if self.node.seal.keyringRow != nil { _ = try? await self.node.seal.keyring() }
        await self.reloader.onNewVersion { Task { await self.follow() } }
        self.isRunning = true
        await self.jobs.run { await self.takeFiles(rereads: self.latest == nil) }
        self.timer = Task {
            var intervals = 0
            while await Periodic.wait(FileWatch.interval) {
                intervals += 1
                let scans = intervals.isMultiple(of: Self.intervalsPerScan)
                await self.jobs.run { await self.look(scansKeys: scans) }
            }
        }
    }

    /// Reviews the files and applies the machine's keys, in response to SIGHUP.
    package func reload() async {
        await self.jobs.run {
            guard await self.isRunning else { return await self.reloader.reload() }
            await self.takeFiles(rereads: true, isReload: true)
            await self.endReload()
        }
    }

    package func stop() {
        self.isRunning = false
        self.timer?.cancel()
    }

    // MARK: Commands.

    /// Reads the files as they are now, with the key files, for a command.
    func read() async throws(SettingsRefusal) -> FileReview {
        let review = try await self.readSettings()
        await self.jobs.run { await self.scanKeys(of: review.submission.files) }
        return review
    }

    /// Runs a job that no review interrupts.
    func inTurn<T: Sendable>(_ job: @escaping @Sendable () async throws -> T) async throws -> T {
        try await self.jobs.run { () -> Result<T, any Error> in
            do { return .success(try await job()) } catch { return .failure(error) }
        }.get()
    }

    /// Call in turn. A command has made these files apply, and leaves their keys to this node.
    func note(submitted review: FileReview) async throws {
        self.take(.success(review))
        try await self.keys.storeKeyFiles(if: TableBatch())
        await self.review()
    }

    /// Call in turn, after an adoption with these files.
    func note(adopted review: FileReview) async {
        self.take(.success(review))
        await self.linkedFiles.link(adopted: review.submission.inputs)
        await self.review()
    }

    // MARK: Reading.

    func readSettings() async throws(SettingsRefusal) -> FileReview {
        let path = self.reloader.path
        let submission = await BlockingWork.run {
            Result { () throws(SettingsFaults) in
                FileProposal(try NodeFiles(path, ReadFiles().access))
            }
        }
        return self.review(of: try submission.mapError(SettingsRefusal.init).get())
    }

    private func review(of submission: FileProposal) -> FileReview {
        FileReview(
            submission, self.config, keys: self.keys, formerInputs: self.record?.formerInputs)
    }

    private func take(_ reading: Result<FileReview, SettingsRefusal>) {
        self.latest = reading
        self.hasFailedReload = false
        self.waiting = nil
        self.backoff.reset()
    }

    private func takeFiles(rereads: Bool, isReload: Bool = false) async {
        if rereads {
            do { self.take(.success(try await self.readSettings())) } catch {
                self.take(.failure(error))
            }
        }
        // The refusal of files that cannot be read is reported below.
        await self.scanKeys(of: try? self.latest?.get().submission.files)
        await self.node.readBarrierIfClustered()
        await self.review(isReload: isReload)
        // A linked password may belong to a host that only the edited files name.
        await self.linkedFiles.update(submits: self.outcome.hasStoredSettings)
    }

    private func endReload() async {
        self.status.log(reload: self.outcome)
        guard self.outcome.failure == nil else { return }
        await self.reloader.reload()
        await self.saveRecord()
    }

    /// - Parameter files: by default, the settings in effect give the pattern.
    private func scanKeys(of files: NodeFiles? = nil) async {
        // The review reports faulty keys of the machine.
        let fresh = try? files?.machineSettings()
        let inEffect = await self.reloader.current.settings
        await self.keys.scanKeyFiles((fresh ?? inEffect).dkim.keys)
    }

    private func look(scansKeys: Bool) async {
        guard self.isRunning else { return }
        let hasChanged = await self.takeChangedFiles()
        if scansKeys { await self.scanKeys() }
        let isDue = self.retryAt.map { $0 <= SystemClock.bootTime() } ?? scansKeys
        guard hasChanged || isDue else { return }
        // Mail that waits for sound files must not wait for a reload too.
        if self.refusal != nil, await self.reloader.holdsMail {
            return await self.takeFiles(rereads: true)
        }
        await self.review()
    }

    /// - Returns: whether the reading has changed.
    private func takeChangedFiles() async -> Bool {
        guard case .success(let review)? = self.latest else { return false }
        let (old, parts) = (review.submission, await review.parts)
        guard parts.namesFiles else { return false }
        let change: FileWatch.Change?
        (change, self.watch) = await BlockingWork.run { [watch] in
            var watch = watch
            return (watch.look(at: old.files, using: parts), watch)
        }
        guard let change else { return false }
        if !change.taken.isEmpty {
            // All other files count as they are in use.
            let kept = old.inputs.namedFiles.compactMap { _, path, content in
                content.map { (path: path, content: $0) }
            }
            let contents = (kept + change.taken).map { ($0, ReadFiles.Content.success($1)) }
            let access = await self.reloader.current.files.replacing(contents).access
            let new = await BlockingWork.run { FileProposal(old.files.reading(through: access)) }
            self.take(.success(self.review(of: new)))
            for (path, _) in change.taken {
                self.node.logger.notice("file read again", metadata: ["file": "\(path)"])
            }
        }
        let before = self.waiting
        self.waiting = change.waiting.map {
            "\(SettingsStatus.list($0.paths)); they wait for a reload, because \($0.reason)"
        }
        return !change.taken.isEmpty || self.waiting != before
    }

    // MARK: Reviewing.

    private func queueReview() async {
        guard self.isRunning, !self.isReviewQueued else { return }
        self.isReviewQueued = true
        await self.jobs.run { await self.beginQueuedReview() }
    }

    private func beginQueuedReview() async {
        self.isReviewQueued = false
        if self.isRunning { await self.review() }
    }

    /// The new version may remove the cause of a refusal.
    private func follow() async {
        await self.queueReview()
        await self.jobs.run { await self.linkedFiles.update(submits: false) }
    }

    /// Call in turn.
    func review(isReload: Bool = false) async {
        var narrowed: [String] = []
        switch self.latest {
        case nil: return
        case .failure(let refusal)?: self.outcome = .refused(refusal)
        case .success(let review)?:
            self.outcome = await review.run()
            let notes = await review.narrowed
            if await self.node.managedSettings()?.number == notes.version { narrowed = notes.notes }
        }
        let now = SystemClock.bootTime()
        if case .reviewed(let standing, _, _, _) = self.outcome {
            self.retryAt = nil
            self.backoff.reset()
            await self.keys.expectKeyFiles(standing.reason == nil)
        } else {
            self.retryAt = now + self.backoff.next()
            // The keys of refused files do not apply. Any others may.
            await self.keys.expectKeyFiles(self.refusal == nil)
        }
        self.hasFailedReload = (isReload || self.hasFailedReload) && self.outcome.failure != nil
        self.status.report(
            self.problems.after(
                self.outcome, hasFailedReload: self.hasFailedReload, waiting: self.waiting,
                narrowed: narrowed, at: now))
        guard await self.mayHandleMail() else { return }
        await self.reloader.releaseMail()
        await self.saveRecord()
    }

    private func mayHandleMail() async -> Bool {
        guard await self.reloader.holdsMail else { return true }
        switch self.outcome {
        case .reviewed: return true
        case .lacksVersion: return false
        case .refused:
            // The node needs a last version, which an unconverted one is not.
            guard let row = await self.node.managedSettings() else { return self.record != nil }
            // A version that cannot be opened is reported by `SettingsStatus`.
            return (try? self.config.bundle(of: row))?.parts != nil
        case .notStored:
            // Without a quorum, nothing is gained by releasing the mail.
            if await self.node.state().hasQuorum { self.failures += 1 }
            return self.failures >= Self.failuresMax
        }
    }

    private func saveRecord() async {
        let record = MachineRecord(machine: await self.reloader.current.own.machine)
        guard record != self.record else { return }
        // The former entries are needed until some node's files apply.
        if self.record?.formerInputs?.isEmpty == false {
            guard case .success(let review)? = self.latest, await review.source != nil else {
                return
            }
        }
        let directory = self.reloader.started.node.data
        do {
            try await BlockingWork.run { Result { try record.write(to: directory) } }.get()
        } catch {
            self.node.logger.warning(
                "the machine's keys are not recorded", metadata: ["reason": "\(error)"])
        }
        self.record = record
    }
}
