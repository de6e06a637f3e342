// FileReview.swift - announces one reading of a node's files, and stores it if it should apply.
//
// Each step is one entry of the log, and the node looks at the cluster again after each:
//
// 1. It checks the files, and announces their set. Refused files leave the last announcement.
// 2. If FileElection says that the set applies, it stores the version together with the source.
// 3. It stores the DKIM keys.
//
// Steps 2 and 3 hold only while the votes are as the node has seen them. After a crash in between,
// any node that has the same set does the rest.
//
// See       InputSubmitter, which decides when to review; Docs/Internals/Secrets.md.

import API
import Cluster
import Directories
import MailQueue
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Tables

/// The caller must make one call at a time.
actor FileReview {
    /// Each attempt takes one step, or loses it to another node.
    private static let attemptsMax = 40

    /// What the cluster says at one instant.
    private struct View: Equatable, Sendable {
        let newest: SettingsVersion?
        let announcements: Announcements
        let electorate: Electorate
    }

    /// The files beside one version.
    private struct Compared {
        let row: SettingsVersion?
        let present: SettingsBundle
        /// False if the version's files were lost with the seal key.
        let isWhole: Bool
        let result: FileProposal.Comparison
        let digest: Digest256
        let wasStored: Bool
        var isChecked = false
    }

    let submission: FileProposal
    private let config: ConfigService
    private let keys: any KeyFileSet  // `any`: the domains' service is in another target
    /// What the node has last submitted before its upgrade, until the majority is the source.
    private var formerInputs: FileParts?
    private var node: NodeAccess { self.config.node }
    private var name: NodeName { self.config.reloader.started.node.name }
    private var compared: Compared?
    /// No review of this reading has come to an end yet.
    private var isFresh = true
    private var hasDeletedRows = false
    private var keyring: (row: SealKeyringRow?, opened: SealKeyring)?
    /// The source as of the last review.
    private(set) var source: FileSource?
    /// What the commands still give to the lists that the files have narrowed in this version.
    private(set) var narrowed: (version: UInt64, notes: [String]) = (0, [])

    init(
        _ submission: FileProposal, _ config: ConfigService, keys: any KeyFileSet,
        formerInputs: FileParts?
    ) {
        self.submission = submission
        self.config = config
        self.keys = keys
        self.formerInputs = formerInputs
    }

    /// The shared entries that count, with the contents of their files.
    var parts: FileParts { self.compared?.result.parts ?? self.submission.inputs }

    func run() async -> ReviewOutcome {
        for _ in 0..<Self.attemptsMax {
            let view = await self.view()
            do {
                guard let outcome = try await self.step(view) else { continue }
                return outcome
            } catch {
                if await self.view() != view { continue }
                return ReviewOutcome(error)
            }
        }
        return .notStored(reason: "other changes have kept coming first")
    }

    private func view() async -> View {
        let electorate = await self.node.electorate()
        return await self.node.inspect { queue, state in
            View(
                newest: queue.records.settingsVersions.last,
                announcements: Announcements(in: queue, cluster: Base32.text(state.cluster.raw)),
                electorate: electorate)
        }
    }

    /// Returns nil if the node must look at the cluster again.
    private func step(_ view: View) async throws -> ReviewOutcome? {
        guard let compared = try await self.compare(with: view.newest) else { return .lacksVersion }
        try await self.check(compared)
        let keys = try await self.keys.compareKeyFiles()
        let (election, candidate) = try await self.election(view, compared, keys)
        self.source = election.source
        if election.source == .majority { self.formerInputs = nil }
        if election.source == .node(self.name) {
            try self.submission.refuseMissingFolder(over: compared.present)
        }
        // Older nodes store their edits without a vote, so no source or announcement stays true.
        // The rows are deleted only once, because another node may not have heard those nodes.
        if view.electorate.oldMembers.isEmpty {
            self.hasDeletedRows = false
        } else if !self.hasDeletedRows, case let rows = view.announcements.deleting(), !rows.isEmpty
        {
            defer { self.hasDeletedRows = true }
            return try await self.commit(rows)
        }
        let announcement = self.announcement(of: candidate, in: election, view)
        guard announcement.isEmpty else { return try await self.commit(announcement) }
        let standing = election.standing(of: candidate)
        var conditions = view.announcements.conditions(on: election.members)
        if case .applies(let source) = standing {
            await self.keys.expectKeyFiles(true)
            let isNewSource = source != election.source
            if isNewSource { conditions.put(view.announcements.row(for: source)) }
            if self.needsStoring(compared, as: source) {
                var submission = self.submission
                let isAlone = election.members == [self.name]
                submission.keepsCertificatesAt = isAlone ? nil : SystemClock.wallTime()
                if try await self.store(.submit(submission), over: view, conditions) { return nil }
            }
            let next = RowKey(number: (view.newest?.number ?? 0) + 1)
            conditions.delete(SettingsVersion.self, next, if: .absent)
            if isNewSource { return try await self.commit(conditions) }
            try await self.keys.storeKeyFiles(if: conditions)
        } else if compared.present.parts == nil, compared.result.set.isEmpty,
            view.newest != nil || !self.submission.inputs.isEmpty
        {
            // This node has no set, but a version of 0.6.0, or the copies of `join`, to convert.
            if try await self.store(.submit(self.submission), over: view) { return nil }
        }
        if try await self.renewCertificates(compared, view) { return nil }
        self.isFresh = false
        return .reviewed(
            standing, settings: compared.result.differing, keys: keys.differing,
            isManaged: candidate.digest != nil)
    }

    /// Returns nil if the node can neither open the version nor replace it.
    private func compare(with row: SettingsVersion?) async throws -> Compared? {
        if let compared, compared.row == row { return compared }
        var (present, isWhole) = (SettingsBundle(), true)
        if let row {
            // This fails while the seal key is on its way.
            guard let found = try? self.config.present(row) else { return nil }
            (present, isWhole) = found
        }
        guard isWhole || !present.refersToFiles && !self.submission.inputs.isEmpty else {
            return nil
        }
        let (submission, former) = (self.submission, self.formerInputs)
        self.compared = try await BlockingWork.run { [present, isWhole] in
            Result { () throws(SettingsFaults) in
                let result = try submission.comparison(with: present)
                let before = try former.map { inputs throws(SettingsFaults) in
                    try FileProposal(submission.files, inputs: inputs).comparison(with: present)
                }
                return Compared(
                    row: row, present: present, isWhole: isWhole, result: result,
                    digest: result.set.digest, wasStored: before?.differing.isEmpty == true)
            }
        }.get()
        return self.compared
    }

    /// A node announces no set that it would refuse itself.
    private func check(_ compared: Compared) async throws {
        guard !compared.isChecked else { return }
        let isInUse =
            await self.config.reloader.current.own.machine == self.submission.files.machine
        guard !isInUse || !compared.result.differing.isEmpty else { return }
        try await self.config.check(self.submission, over: compared.present)
        self.compared?.isChecked = true
    }

    private func election(_ view: View, _ compared: Compared, _ keys: KeyFileComparison)
        async throws -> (FileElection, FileElection.Candidate)
    {
        let (members, voters) = (view.electorate.members, view.electorate.voters)
        var election = FileElection(
            source: view.announcements.source(among: members), members: members, voters: voters)
        // A source shows that all members have been upgraded, and only parts can have been merged.
        let hasParts = compared.present.parts != nil
        let unheard = election.source == nil && hasParts ? view.electorate.unheard : []
        election.oldMembers = view.electorate.oldMembers + unheard
        for member in members { election.announced[member] = view.announcements[member] }
        election.hasHadFiles =
            hasParts
            ? compared.result.hasHadFiles || keys.hasStoredKeys
            : compared.isWhole && keys.removesKeys
        // Keys alone are a set only where the cluster has no settings from files either.
        let isEmpty =
            compared.result.set.isEmpty && (keys.isEmpty || !compared.result.differing.isEmpty)
        var digest: UInt64? = isEmpty ? nil : 0
        if digest != nil, members.count > 1 {
            let both = compared.digest.bytes + keys.digest.bytes
            digest = try await self.currentKeyring().digest(of: both).prefix(8)
                .reduce(0) { $0 << 8 | UInt64($1) }
        }
        var candidate = FileElection.Candidate(
            name: self.name, digest: digest,
            isStored: compared.result.differing.isEmpty && keys.differing.isEmpty)
        candidate.wasStored = compared.wasStored && self.formerInputs != nil && !keys.removesKeys
        return (election, candidate)
    }

    /// A node that has lost its quorum, and has nothing to store, must not fail here.
    private func currentKeyring() async throws(NodeError) -> SealKeyring {
        let row = self.node.seal.keyringRow
        if let keyring, keyring.row == row { return keyring.opened }
        let opened = try await self.node.seal.keyring()
        self.keyring = (row ?? self.node.seal.keyringRow, opened)
        return opened
    }

    /// A node that is alone has nobody to tell.
    private func announcement(
        of candidate: FileElection.Candidate, in election: FileElection, _ view: View
    ) -> TableBatch {
        let members = view.electorate.members
        guard election.oldMembers.isEmpty, members.contains(self.name) else { return TableBatch() }
        let digest = members.count > 1 ? candidate.digest : nil
        guard view.announcements[self.name] != digest else { return TableBatch() }
        return view.announcements.announcing(digest, by: self.name, members: members)
    }

    /// Messages name the stored files, so new names are stored too. That happens only once for a
    /// reading, or nodes with different names would take turns.
    private func needsStoring(_ compared: Compared, as source: FileSource) -> Bool {
        let result = compared.result
        if compared.present.parts == nil || !result.differing.isEmpty { return true }
        return self.isFresh && (source == .majority ? result.isRenamed : !result.isVerbatim)
    }

    private func renewCertificates(_ compared: Compared, _ view: View) async throws -> Bool {
        guard let stored = compared.present.parts, !compared.result.isVerbatim else { return false }
        let renewed = await BlockingWork.run { [isFresh] in
            stored.withNewerCertificates(
                of: compared.result.parts, takesEqual: isFresh, at: SystemClock.wallTime())
        }
        guard renewed != stored else { return false }
        return try await self.store(.renew(renewed), over: view)
    }

    private func commit(_ batch: TableBatch) async throws -> ReviewOutcome? {
        try await self.requireQuorum()
        try await self.node.tables.commit(batch)
        return nil
    }

    /// - Returns: false if the change would make no difference.
    private func store(_ change: ConfigChange, over view: View, _ rows: TableBatch = TableBatch())
        async throws -> Bool
    {
        try await self.requireQuorum()
        var options = ConfigChangeOptions()
        options.base = view.newest?.number ?? 0
        var plan = try await self.config.plan(change, options)
        guard !plan.document.isUnchanged else { return false }
        plan.rows = rows
        try await self.config.store(plan, fromFilesOf: self.name)
        self.narrowed = (plan.document.base + 1, plan.narrowingNotes)
        self.isFresh = false
        return true
    }

    /// Fails at once, where a proposal would wait for a leader.
    private func requireQuorum() async throws(NodeError) {
        guard await self.node.state().hasQuorum else { throw .noQuorum }
    }

    // MARK: Commands.

    /// Adds to the plan of `config submit` that this node becomes the source, with its keys.
    func claim(in plan: inout ConfigPlan, isForced: Bool) async throws {
        let view = await self.view()
        let keys = try await self.keys.compareKeyFiles()
        plan.note(keys.differing, as: "changed")
        guard let compared = try await self.compare(with: view.newest) else { return }
        if compared.result.set.isEmpty, !compared.result.differing.isEmpty, !isForced {
            throw APIError(
                .badSettings,
                "the files of \(self.name) have no shared settings; to remove all that files have "
                    + "provided, add --force. Nothing was stored.")
        }
        let own = FileSource.node(self.name)
        let (election, candidate) = try await self.election(view, compared, keys)
        guard view.electorate.oldMembers.isEmpty else { return }
        // The same files would give the source back to the majority at once.
        if election.source == .majority, plan.document.isUnchanged,
            election.standing(of: candidate) == .applies(.majority)
        {
            return
        }
        plan.rows = self.announcement(of: candidate, in: election, view)
        guard election.source != own else { return }
        plan.rows.put(view.announcements.row(for: own))
        plan.note(["the source of the files"], as: "now \(self.name)")
    }

    /// Whether this node's edits need no other node. Throws if its files differ and do not apply.
    func decidesAlone() async throws -> Bool {
        let view = await self.view()
        guard let compared = try await self.compare(with: view.newest) else { return true }
        let result = compared.result
        guard !result.differing.isEmpty, !result.set.isEmpty else { return false }
        let source = view.announcements.source(among: view.electorate.members)
        if source == .node(self.name) || source == nil && !result.hasHadFiles { return true }
        throw APIError(
            .badSettings,
            "the files of \(self.name) differ from the cluster's settings in "
                + "\(SettingsStatus.list(result.differing)); use a node whose files apply, or run "
                + "posthouse config submit first. Nothing was stored.")
    }
}
