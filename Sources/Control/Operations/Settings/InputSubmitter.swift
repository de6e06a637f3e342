// InputSubmitter.swift - submits the changes of a node's files to the cluster's settings.
//
// A node's files are inputs: a shared entry applies only after the cluster has stored it. The node
// submits its files at a start and at a reload, and a secret's file when that has changed:
//
// 1. It computes the next version from the edits since its last submission (see Submission).
// 2. The version is checked by all nodes and stored, like an operator's (see ConfigChanges).
// 3. It saves what it has submitted (see InputRecord).
//
// If step 2 fails, the last version goes on applying, and the status gives the reason. The node
// tries again for as long as the files stay as they are, because the cause may lie elsewhere.
//
// A starting node handles no mail until its files are stored or refused. An upgraded node whose
// settings differ from those of other nodes handles none until they agree.
//
// See       Docs/Internals/Secrets.md#inputs.

import API
import Cluster
import Directories
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles

package actor InputSubmitter {
    /// Each round is won by one node, so this many can submit at the same moment.
    private static let attemptsMax = 20
    /// After this many failures to store its files, a starting node goes on with the last version.
    private static let failuresMax = 3

    private let config: ConfigService
    private let reloader: SettingsReloader
    private var node: NodeAccess { self.config.node }
    private var name: NodeName { self.reloader.started.node.name }
    private var linkedFiles: LinkedFiles {
        LinkedFiles(
            config: self.config, directory: self.reloader.started.node.data, name: self.name)
    }

    private(set) var basis: Submission.Basis
    private var record: InputRecord?
    /// The files as they were last read. The value is nil if they could not be read.
    private var latest: Submission?
    /// Whether `latest` still has to be submitted.
    private var isDue = true
    /// An operator has asked for that, by a reload.
    private var isDeliberate = false
    /// The attempts that have failed although the node had a quorum.
    private var failures = 0
    /// Why the last submission was refused, if it was.
    package private(set) var refusal: SettingsRefusal?
    private var isRunning = false
    private var status: InputStatus
    private var narrowingNotes: [String] = []
    private var backoff = Backoff(from: .seconds(1), to: .seconds(30))
    private var retry: Task<Void, any Error>?
    private var secretWatch = SecretWatch()
    private var secretTimer: Task<Void, Never>?
    private let jobs = JobQueue()

    package init(_ start: StartingSettings, _ config: ConfigService, _ reloader: SettingsReloader) {
        self.config = config
        self.reloader = reloader
        self.basis = start.basis ?? .newNode
        self.record = start.record
        self.latest = start.submission
        self.status = InputStatus(config.node, name: reloader.started.node.name)
    }

    /// Call as soon as the data directory exists, so that no later start mistakes a new node for an
    /// upgraded one.
    package func noteNewNode() async {
        guard self.basis == .newNode, self.record == nil else { return }
        let machine = await self.reloader.current.own.machine
        await self.write(InputRecord(kind: .newNode, machine: machine))
    }

    /// Call once the node has caught up, and before it applies the newest version.
    package func start() async {
        // A new node fetches the seal key within moments. If it does not, the attempt reports it.
        _ = await self.keyring()
        self.isRunning = true
        await self.jobs.run {
            await self.linkedFiles.update(submits: true)
            if await self.latest == nil {
                _ = await self.submitFiles()
            } else {
                await self.submitLatest()
            }
        }
        await self.reloader.onNewVersion { [jobs] in Task { await jobs.run { await self.follow() } }
        }
        self.secretTimer = Task {
            while await Periodic.wait(SecretWatch.interval) {
                await self.jobs.run { await self.renewSecrets() }
            }
        }
    }

    /// Submits the files and applies the machine's keys, in response to SIGHUP.
    package func reload() async {
        await self.jobs.run {
            guard await self.isRunning else { return await self.reloader.reload() }
            await self.linkedFiles.update(submits: true)
            guard let refusal = await self.submitFiles() else {
                return await self.reloader.reload()
            }
            self.config.node.logger.error(
                "settings not reloaded: the old ones stay", metadata: ["faults": "\(refusal)"])
        }
    }

    package func stop() {
        self.isRunning = false
        self.retry?.cancel()
        self.secretTimer?.cancel()
    }

    /// Reads the files as they are now.
    func read() async throws(SettingsRefusal) -> Submission {
        let (path, basis) = (self.reloader.path, self.basis)
        return try await BlockingWork.run {
            Result { () throws(SettingsFaults) in
                Submission(try NodeFiles(path, ReadFiles().access), basis: basis)
            }
        }.mapError(SettingsRefusal.init).get()
    }

    /// An operator's command has stored these files.
    func note(stored submission: Submission) async {
        await self.jobs.run {
            await self.take(submission)
            await self.conclude(.accepted)
        }
    }

    // MARK: Submitting.

    private func take(_ submission: Submission?) {
        self.latest = submission
        self.narrowingNotes = []
    }

    /// - Returns: why the files are refused, if they are.
    private func submitFiles() async -> SettingsRefusal? {
        do {
            self.take(try await self.read())
        } catch {
            self.take(nil)
            await self.conclude(self.basis == .upgradedNode ? .differs(error) : .refused(error))
            return error
        }
        self.isDeliberate = true
        return await self.submitLatest().refusal
    }

    @discardableResult
    private func submitLatest() async -> SubmissionOutcome {
        guard let latest else { return .accepted }
        let outcome = await self.submit(latest, isDeliberate: self.isDeliberate)
        await self.conclude(outcome)
        return outcome
    }

    private func submit(_ files: Submission, isDeliberate: Bool) async -> SubmissionOutcome {
        await self.openRecord()
        var submission = files
        submission.basis = self.basis
        for _ in 0..<Self.attemptsMax {
            if let outcome = await self.attempt(submission, isDeliberate: isDeliberate) {
                return outcome
            }
        }
        return .notStored(reason: "other changes have kept coming first")
    }

    /// Returns nil if another version has come first.
    private func attempt(_ given: Submission, isDeliberate: Bool) async -> SubmissionOutcome? {
        var submission = given
        let newest = await self.node.managedSettings()
        if let newest, !self.canReplace(newest, with: given) { return .lacksVersion }
        do {
            if self.hasNothingNew(given, over: newest) {
                guard given.files.machine != self.record?.machine else { return .accepted }
                // The record must get no faulty key. This check needs no quorum.
                let present = try newest.map(self.config.bundle) ?? SettingsBundle()
                _ = try await self.config.applying(given, to: present)
                return .accepted
            }
            guard await self.node.tryReadBarrier() else {
                return .notStored(reason: "the node has no quorum")
            }
            if !isDeliberate {
                submission.basis = try await self.basisWithoutStoredEdits(of: given)
            }
            try await AdoptableUsers(self.config).refuseEdits(in: submission)
            let plan = try await self.config.plan(.submit(submission), ConfigChangeOptions())
            if !plan.narrowingNotes.isEmpty { self.narrowingNotes = plan.narrowingNotes }
            guard !plan.document.isUnchanged else { return .accepted }
            try await self.config.store(plan, fromFilesOf: self.name)
            return .accepted
        } catch let error as UpgradeRefusal {
            return .differs(error.refusal)
        } catch let faults as SettingsFaults {
            return .refused(SettingsRefusal(faults))
        } catch let error as APIError where error.code == .badSettings {
            let refusal = SettingsRefusal(
                faults: error.reason.split(separator: "\n").map(String.init))
            return .refused(refusal)
        } catch {
            if await self.node.managedSettings() != newest { return nil }
            return .notStored(
                reason: (error as? any APIErrorConvertible)?.apiError.reason ?? "\(error)")
        }
    }

    private func hasNothingNew(_ submission: Submission, over newest: SettingsVersion?) -> Bool {
        guard submission.basis == .lastSubmission(submission.inputs) else { return false }
        guard let newest else { return submission.inputs.isEmpty }
        // A version whose parts were lost with the seal key gets them again.
        return (try? self.config.bundle(of: newest))?.parts != nil
    }

    /// A version that was lost with the seal key can be replaced only if the commands' part needs
    /// no secrets, and this node has files to give.
    private func canReplace(_ newest: SettingsVersion, with submission: Submission) -> Bool {
        // `present` fails while the seal key is on its way.
        guard let (bundle, isWhole) = try? self.config.present(newest) else { return false }
        return isWhole || !bundle.refersToFiles && !submission.inputs.isEmpty
    }

    /// The seal key may have arrived since the start.
    private func openRecord() async {
        guard self.record?.kind == .submitted, self.record?.inputs == nil,
            let keyring = await self.keyring()
        else { return }
        let directory = self.reloader.started.node.data
        self.record = await BlockingWork.run { InputRecord.read(in: directory, keyring) }
        self.basis = self.record?.basis ?? .newNode
    }

    private func keyring() async -> SealKeyring? {
        // A node that lacks the seal key reports that by itself.
        self.node.seal.keyringRow == nil ? nil : try? await self.node.seal.keyring()
    }

    /// Another node may have stored the same edit, and somebody may have undone it since. Unless a
    /// reload has found the edit, it then counts as submitted.
    private func basisWithoutStoredEdits(of submission: Submission) async throws -> Submission.Basis
    {
        guard case .lastSubmission(var last) = submission.basis else { return submission.basis }
        let since = self.record?.version ?? 0
        for row in try await self.config.versions()
        where row.number > since && last != submission.inputs {
            // A version whose secrets are lost has no parts to compare.
            guard let parts = try? self.config.bundle(of: row).parts else { continue }
            last.skipChanges(to: submission.inputs, storedIn: parts)
        }
        return .lastSubmission(last)
    }

    private func conclude(_ outcome: SubmissionOutcome) async {
        var holdsMail = true
        self.isDue = true
        self.refusal = outcome.refusal
        switch outcome {
        case .accepted:
            self.isDue = false
            self.isDeliberate = false
            holdsMail = false
            if let latest { await self.save(latest) }
        case .refused:
            // The node needs a last version, which a backup or an unconverted version is not.
            let lacksParts = await self.newestBundle()?.parts == nil && self.record?.inputs == nil
            holdsMail = self.basis == .restoredNode || lacksParts
        case .differs, .lacksVersion: break
        case .notStored:
            // Without a quorum, nothing is gained by releasing the mail.
            if await self.node.inspect({ _, state in state.hasQuorum }) { self.failures += 1 }
            holdsMail = self.failures < Self.failuresMax
        }
        self.status.report(outcome, from: "inputs")
        if !holdsMail { await self.reloader.releaseMail() }
        self.planRetry()
        await self.compareFiles()
    }

    private func save(_ submission: Submission) async {
        let (inputs, machine) = (submission.inputs, submission.files.machine)
        self.basis = .lastSubmission(inputs)
        guard self.record?.inputs != inputs || self.record?.machine != machine else { return }
        let version = await self.node.managedSettings()?.number ?? 0
        await self.write(
            InputRecord(kind: .submitted, version: version, machine: machine, inputs: inputs))
    }

    private func write(_ record: InputRecord) async {
        do {
            let keyring = record.inputs?.isEmpty == false ? try await self.node.seal.keyring() : nil
            let directory = self.reloader.started.node.data
            try await BlockingWork.run { Result { try record.write(to: directory, keyring) } }.get()
            self.record = record
        } catch {
            self.node.logger.warning(
                "the submitted files are not recorded", metadata: ["reason": "\(error)"])
        }
    }

    private func newestBundle() async -> SettingsBundle? {
        // A version that cannot be opened is reported by `SettingsStatus`.
        await self.node.managedSettings().flatMap { try? self.config.bundle(of: $0) }
    }

    private func compareFiles() async {
        var differing: [String] = []
        if !self.isDue, let latest, let bundle = await self.newestBundle(), bundle.parts != nil {
            // A version that cannot be read is reported by `SettingsStatus`.
            differing = await BlockingWork.run { (try? latest.differences(from: bundle)) ?? [] }
        }
        self.status.report(differing: differing, narrowed: self.narrowingNotes)
    }

    // MARK: Later attempts.

    private func planRetry() {
        self.retry?.cancel()
        guard self.isDue, self.isRunning, self.latest != nil else { return self.backoff.reset() }
        let pause = self.backoff.next()
        self.retry = Task {
            try await Task.sleep(for: pause)
            await self.jobs.run { await self.tryAgain() }
        }
    }

    /// The new version may remove the cause of a refusal, or an entry that a note has named.
    private func follow() async {
        guard self.isRunning else { return }
        if !self.narrowingNotes.isEmpty,
            self.record?.version != (await self.node.managedSettings())?.number
        {
            self.narrowingNotes = []
        }
        await self.tryAgain()
        await self.linkedFiles.update(submits: false)
    }

    private func tryAgain() async {
        guard self.isRunning, let latest else { return }
        // A file that has been edited again waits for the next reload, unless mail waits for it.
        if self.isDue, case let now = try? await self.read(), now?.inputs != latest.inputs {
            guard let now, await self.reloader.holdsMail else { return self.planRetry() }
            self.take(now)
        }
        await self.submitLatest()
    }

    // MARK: Secret files.

    /// Submits each certificate and secret that has changed, and no other edit of the files.
    private func renewSecrets() async {
        guard self.isRunning, case .lastSubmission(let last) = self.basis else { return }
        let found = last.credentials.filter { FileAccess.isRegular($0.path) }.map { path, stored in
            (
                path: path, used: ReadFiles.Content.success(stored),
                now: ReadFiles.read(path).map { TokenFile.content($0, replacing: stored) }
            )
        }
        if found.allSatisfy({ $0.used == $0.now }) {
            self.status.report(.accepted, from: "input secrets")
        }
        let due = found.filter { self.secretWatch.isDue($0.path, used: $0.used, found: $0.now) }
            // A secret that cannot be read stays as it is.
            .compactMap { file in (try? file.now.get()).map { (path: file.path, content: $0) } }
        // Secrets that change together take effect together, but a faulty one holds up no other.
        guard !due.isEmpty, await !self.renew(due), due.count > 1 else { return }
        for secret in due { _ = await self.renew([secret]) }
    }

    private func renew(_ secrets: [(path: String, content: [UInt8])]) async -> Bool {
        guard case .lastSubmission(var inputs) = self.basis,
            let machine = self.record?.machine ?? self.latest?.files.machine
        else { return false }
        for (path, content) in secrets { inputs.replace(path, with: content) }
        // All other files count as they are in use, so that a faulty one holds up no secret.
        let contents = inputs.contents.map { ($0.key, ReadFiles.Content.success($0.value)) }
        let access = await self.reloader.current.files.replacing(contents).access
        let submission = Submission(
            NodeFiles(self.reloader.path, machine: machine, access), inputs: inputs,
            basis: self.basis)
        let outcome = await self.submit(submission, isDeliberate: true)
        if case .lacksVersion = outcome { return false }
        if let problem = outcome.problem(of: self.name) {
            self.status.report(outcome, from: "input secrets")
            for (path, _) in secrets {
                self.node.logger.warning(
                    "secret not read again: the old one stays in use",
                    metadata: ["file": "\(path)", "faults": "\(problem.sentence)"])
            }
            return false
        }
        await self.save(submission)
        await self.reloader.follow()
        for (path, content) in secrets {
            self.latest?.inputs.replace(path, with: content)
            self.node.logger.notice("secret read again", metadata: ["file": "\(path)"])
        }
        return true
    }
}
