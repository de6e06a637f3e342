// ConfigChanges.swift - checks and stores a new version of the cluster's settings.
//
// All nodes follow the cluster's settings, so one bad change could stop all of them. The node that
// receives a change therefore has it tested before it is stored:
//
// 1. `plan` catches up with the leader, and compares the candidate with the newest version. Every
//    reachable node then loads the candidate together with its own files: it loads the
//    certificates, opens and closes each new port, and creates a resolver. A refusal ends the
//    change, unless it is forced and another node accepts. A node that does not answer within 10
//    seconds is reported, but does not block the change. Nothing is stored yet.
// 2. `store` commits the version and its audit entry in one atomic batch, on the condition that the
//    next version number is still unused.
// 3. `outcome` waits until every reachable node has tried the version (see SettingsReloader). If
//    this node crashes first, `cluster status` shows the same results.
//
// The command first shows a dry run, and then sends the number of the version that it saw. For
// example, two operators both preview a change of version 7, and the first stores version 8. Step 1
// refuses the second request, because version 7 is no longer the newest. If both requests pass step
// 1 together, step 2 gives the number 8 to only one of them.
//
// See       Docs/Internals/Secrets.md#versions; Adoption.

import API
import Cluster
import Directories
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Tables

enum ConfigChange: Sendable {
    case apply(SettingsBundle)
    /// A refresh works like `apply`, but never reverts a file to an earlier content.
    case refresh(SettingsBundle)
    /// - Parameter isExact: whether renewed certificates and secrets are reverted too.
    case rollBack(to: UInt64, isExact: Bool)
    /// - Parameters:
    ///   - again: whether to include the objects that were adopted before.
    ///   - submits: the node's files first replace the files' part.
    case adopt(FileProposal, again: Bool, submits: Bool)
    /// A node's files replace the files' part.
    case submit(FileProposal)
    /// The files' part gets newer certificates.
    case renew(FileParts)

    /// It returns to a stored version as that version was.
    fileprivate var isExact: Bool { if case .rollBack(_, true) = self { true } else { false } }

    fileprivate var isOfFiles: Bool {
        switch self {
        case .adopt, .submit, .renew: true
        case .apply, .refresh, .rollBack: false
        }
    }
}

struct ConfigPlan: Sendable {
    /// The answer to a dry run.
    fileprivate(set) var document = ConfigChangeDocument()
    /// The summary appears in the history and in the audit log.
    fileprivate(set) var summary = ""
    fileprivate var earlier: [SettingsVersion] = []
    fileprivate var keyID: String?
    /// The bundle is nil if the settings are unchanged.
    fileprivate var bundle: SettingsBundle?
    fileprivate var staged: SettingsPages.Staged?
    /// The value is set if the change is an adoption, and tells whether that is a repeated one.
    fileprivate var adoptsAgain: Bool?
    /// What other parts still give to the lists that the change narrows.
    fileprivate(set) var narrowingNotes: [String] = []
    /// The cluster's users that end with their lines in the users file.
    fileprivate var endingUsers: [Versioned<ClusterUser>] = []
    /// Conditions and changes that are committed together with the version.
    var rows = TableBatch()

    /// Adds changes that are not in the version.
    mutating func note(_ keys: [String], as note: String) {
        for key in keys {
            var change = ConfigChangeDocument.Change()
            change.key = key
            change.note = note
            self.document.changes.append(change)
            self.document.isUnchanged = false
        }
        if self.summary.isEmpty { self.summary = "files: \(SettingsStatus.list(keys))" }
    }

    fileprivate mutating func review(_ access: EndedAccess, for change: ConfigChange) async throws {
        if case .apply(let given) = change { try await access.refuseRevokedTokens(sentIn: given) }
        guard self.bundle != nil else { return }
        if case .rollBack = change {
            self.document.restoredAccess = try await access.restored(self.document.nodes)
            return
        }
        self.endingUsers = try await access.uncoveredUsers()
        guard !self.endingUsers.isEmpty else { return }
        let names = SettingsStatus.list(self.endingUsers.map(\.row.name))
        self.document.warnings.append("the cluster's users of these names are removed: \(names)")
    }
}

extension ConfigService {
    /// The maximum number of characters in a version's summary, and in its author's name.
    private static let charactersMax = SettingsVersion.textBytesMax / 4

    /// - Parameter keyID: that of a command's caller, which may be empty; nil for a node's files.
    func plan(_ change: ConfigChange, _ options: ConfigChangeOptions, by keyID: String? = nil)
        async throws -> ConfigPlan
    {
        try await self.node.awaitCurrentState()
        var plan = ConfigPlan()
        plan.keyID = keyID
        plan.earlier = try await self.versions()
        let newest = plan.earlier.last
        (plan.document.base, plan.document.version) = (newest?.number ?? 0, newest?.number ?? 0)
        if let seen = options.base, seen != plan.document.base { throw Self.overtaken(by: newest) }
        let present = try newest.map(self.present)
        if change.isOfFiles, present?.isWhole == false,
            present?.bundle.refersToFiles == true
        {
            throw APIError(
                .badSettings,
                "the files and secrets of version \(plan.document.base) are lost; give them again "
                    + "with posthouse config apply FILE, and then repeat this command")
        }
        // Only the first version of a node's files may be a conversion.
        let isFirst = present == nil && !change.isOfFiles
        let old = isFirst ? .withoutSettings : try await self.withParts(present, plan.earlier)
        var bundle = try await self.bundle(for: change, over: old, &plan)
        let level = await self.node.peekLevel()
        bundle.isUpgraded = newest?.isUpgraded ?? (level < FeatureLevel.settingsLineage)
        if !change.isExact { try Self.checkConditions(of: bundle, over: present?.bundle) }
        if case .submit = change {
            guard bundle != present?.bundle else {
                plan.document.isUnchanged = true
                return plan
            }
            try self.compare(bundle, with: present?.bundle, for: change, &plan)
            plan.bundle = bundle
        } else {
            try self.compare(bundle, with: old, for: change, &plan)
            let isSame =
                plan.document.changes.isEmpty && old.adoptedHashes == bundle.adoptedHashes
                && old.parts == bundle.parts
            if !isSame || present?.isWhole != true { plan.bundle = bundle }
        }
        if case .apply(let given) = change, options.base == nil, !plan.document.changes.isEmpty,
            let present
        {
            try self.checkHeading(of: given.written ?? "", over: present.bundle, plan.earlier)
        }
        try await self.check(bundle, over: present?.bundle, for: change, options, &plan)
        try await plan.review(EndedAccess(node: self.node, old: old, new: bundle), for: change)
        if case .adopt(_, let again, _) = change {
            try await self.planAdoption(again: again, &plan)
        }
        plan.document.warnings += plan.narrowingNotes
        plan.document.isUnchanged = plan.bundle == nil && plan.document.adopted.isEmpty
        plan.summary = Self.summary(of: change, plan.document)
        return plan
    }

    /// Applies the guards, and asks all nodes.
    private func check(
        _ bundle: SettingsBundle, over present: SettingsBundle?, for change: ConfigChange,
        _ options: ConfigChangeOptions, _ plan: inout ConfigPlan
    ) async throws {
        let isForced = options.force == true
        let staged = try await self.reloader.pages.stage(bundle)
        plan.staged = staged
        // This node's warnings represent all nodes. The check below reports a failure to load.
        let own = try? await self.reloader.combined(with: bundle).settings
        if let own { try self.checkNewFiles(in: bundle, own.warnings, plan.earlier) }
        let settings = await self.settings
        if await self.node.peekLevel() < FeatureLevel.newest {
            let inUse = (present ?? SettingsBundle()).features(on: settings)
            try await self.checkLevel(of: bundle.features(on: own ?? settings), known: inUse)
        }
        // A file may name a table that its node loads next.
        if let own, !isForced, !change.isOfFiles {
            try Self.checkTables(of: own, over: settings)
        }
        if let own, !isForced { try Self.checkNewDomains(of: own, over: settings) }
        plan.document.nodes = try await self.check(
            staged, isFirst: plan.earlier.isEmpty, isForced: isForced,
            filesOver: change.isOfFiles ? present ?? SettingsBundle() : nil)
        let hasOwners = !settings.apiKeys.isEmpty || !settings.accounts.isEmpty
        if own == nil, hasOwners || bundle.text.contains("[[key]]") {
            throw APIError(
                .badSettings,
                "this node cannot load the settings, so it cannot check their API keys and "
                    + "accounts; send them to a node that accepts them. Nothing was stored.")
        }
        let known = Set(settings.warnings.map(\.what))
        plan.document.warnings += (own?.warnings ?? []).filter { !known.contains($0.what) }
            .map { $0.text(in: self.reloader.path) }
        if let own { try await self.noteConsequences(of: change, from: settings, to: own, &plan) }
        if !isForced, own?.cluster?.copies != settings.cluster?.copies {
            try Self.check(copies: own?.cluster?.copies ?? 0, nodes: plan.document.nodes.count)
        }
    }

    private func planAdoption(again: Bool, _ plan: inout ConfigPlan) async throws {
        plan.adoptsAgain = again
        plan.document.changes.removeAll { $0.file != nil }
        // Settings that already apply on all nodes do not let any new client relay.
        if plan.document.nodes.allSatisfy({ $0.kind == .accepts }) {
            plan.document.opensRelaying = plan.document.nodes.flatMap { node in
                node.opensRelaying.map { "on \(node.name), \($0)" }
            }
        }
        for input in self.adoptables {
            let list = try await input.adoptable(again: again)
            if list.count > 0 { plan.document.adopted.append(list) }
            plan.document.warnings += try await input.adoptionWarnings(again: again)
        }
    }

    private func noteConsequences(
        of change: ConfigChange, from old: Settings, to new: Settings, _ plan: inout ConfigPlan
    ) async throws {
        let stopped = IncomingTrial.stoppedDomains(from: old, to: new)
        plan.document.stoppedDomains = stopped.map(\.domain)
        plan.document.warnings += stopped.prefix(SettingsStatus.namesMax).map {
            "incoming mail for \($0.domain) would stop: \($0.reason)"
        }
        plan.document.warnings += Self.lockout(from: old, to: new)
        let isRollback = if case .rollBack = change { true } else { false }
        plan.document.warnings += try await self.declarations.check(
            new, over: old, by: plan.keyID, isRollback: isRollback)
    }

    /// Notes the difference in the plan.
    private func compare(
        _ bundle: SettingsBundle, with present: SettingsBundle?, for change: ConfigChange,
        _ plan: inout ConfigPlan
    ) throws {
        let difference = SettingsDifference(from: present, to: bundle)
        plan.document.changes = difference.changes.map(ConfigChangeDocument.Change.init)
        plan.document.opensRelaying = difference.opensRelaying
        guard difference.isEmpty, let present else { return }
        if case .apply = change {
            plan.document.changes = try Self.movedFiles(from: present, to: bundle)
        }
        if present.comments != bundle.comments { plan.document.changes.append(.comments) }
    }

    func store(_ plan: ConfigPlan, by: String, audit: AuditRow) async throws {
        try await EndedAccess.remove(plan.endingUsers, on: self.node)
        guard let again = plan.adoptsAgain, !plan.document.adopted.isEmpty else {
            return try await self.storeVersion(plan, by: by, audit: audit)
        }
        // The audit row is stored first, since an adoption can be interrupted after any entry.
        await self.node.record(audit)
        do {
            for input in self.adoptables { try await input.adopt(again: again) }
            try await self.storeVersion(plan, by: by, audit: audit)
        } catch NodeError.conflict(let reason) {
            throw NodeError.conflict(
                "\(reason). Some users and keys may be adopted already; a repeat does the rest")
        }
    }

    private func storeVersion(_ plan: ConfigPlan, by: String, audit: AuditRow) async throws {
        guard let bundle = plan.bundle, let staged = plan.staged else {
            if !plan.rows.isEmpty { try await self.node.tables.commit(plan.rows, audit: audit) }
            return
        }
        var rest = staged.bundle
        let (number, text) = (plan.document.base + 1, rest.text)
        rest.text = ""
        let version = SettingsVersion(
            number, time: SystemClock.wallTime(), by: Self.shortened(by),
            summary: Self.shortened(plan.summary), text: text,
            adoptedHashes: rest.plainAdoptedHashes,
            hasFiles: !bundle.files.isEmpty || bundle.parts?.isEmpty == false,
            isUpgraded: bundle.isUpgraded,
            rest: try await self.node.seal.seal(
                rest.encoded, for: SettingsVersion.table, RowKey(number: number)))
        let batch = try await self.reloader.pages.batch(
            storing: version, staged, after: plan.earlier)
        guard var batch else { throw Self.overtaken(by: try await self.versions().last) }
        batch.append(plan.rows)
        switch try await self.node.tables.change(batch, audit: audit) {
        case .applied: break
        case .conflict: throw Self.overtaken(by: try await self.versions().last)
        case let refusal: throw await self.node.error(for: .tables(refusal))
        }
    }

    /// Returns when every reachable node has tried the version.
    func outcome(of plan: ConfigPlan) async -> ConfigChangeDocument {
        var document = plan.document
        document.isStored = true
        if plan.bundle != nil { document.version += 1 }
        var number = ByteWriter()
        number.varint(document.version)
        document.nodes = await self.node.verdicts(on: .awaitSettings, number.bytes)
        // If this node has refused the version, the leader stores the rows.
        if await self.node.state().currentSettings != nil, await !self.declarations.settle() {
            document.warnings.append(
                "the cluster is still storing declared objects; see posthouse cluster status")
        }
        return document
    }

    /// Checks `cluster.copies` here, because no node's files state the number of members.
    private static func check(copies: Int, nodes: Int) throws(APIError) {
        guard copies > nodes else { return }
        throw APIError(
            .badSettings,
            "cluster.copies is \(copies), but the cluster has \(nodes) nodes, so it would accept "
                + "no mail; lower it, or add nodes first")
    }

    /// A version whose secrets are lost still has its text, so that another can replace it.
    func present(_ row: SettingsVersion) throws -> (bundle: SettingsBundle, isWhole: Bool) {
        do {
            return (try self.bundle(of: row), true)
        } catch {
            guard !self.node.lacksKey(for: row) else { throw error }
            return (SettingsBundle(plainPartOf: row), false)
        }
    }

    private func bundle(
        for change: ConfigChange, over present: SettingsBundle, _ plan: inout ConfigPlan
    ) async throws -> SettingsBundle {
        let path = self.reloader.path
        do {
            let bundle: SettingsBundle
            switch change {
            case .apply(let given): bundle = try given.completed(from: present)
            case .refresh(let given):
                bundle = try self.withoutOldCopies(given, over: present, &plan).completed(
                    from: present)
            case .rollBack(let number, let isExact):
                let row = try Self.find(number, in: plan.earlier)
                let old = try await self.restored(row, after: present)
                bundle = isExact ? old : self.renewing(old, version: number, &plan)
                if let then = try self.bundle(of: row).parts, !then.hasSameEntries(as: bundle.parts)
                {
                    plan.document.warnings.append(
                        "the settings from files have changed since version \(number), and stay as "
                            + "they are; revert those files, and reload the nodes")
                }
            case .adopt(let submission, _, let submits):
                let all = submits ? try await self.applying(submission, to: present) : present
                let draft = try all.adopting(submission)
                plan.document.left = draft.left
                return draft.bundle
            case .submit(let submission):
                let submitted = try await self.applying(submission, to: present)
                plan.narrowingNotes = try submitted.narrowingNotes(since: present, mainFile: path)
                return submitted
            case .renew(let parts):
                var renewed = present
                renewed.parts = parts
                return renewed
            }
            try bundle.refuseContradictions(mainFile: path)
            plan.narrowingNotes = try bundle.narrowingNotes(since: present, mainFile: path)
            return bundle
        } catch let faults as SettingsFaults {
            throw APIError(.badSettings, faults.description)
        }
    }

    /// Reports moved files as changes, because `config refresh` must read the new path. The
    /// relative paths of an export are not changes.
    private static func movedFiles(from old: SettingsBundle, to new: SettingsBundle) throws
        -> [ConfigChangeDocument.Change]
    {
        let paths = try new.namedFiles(onlyCredentials: true)
        return paths.filter { $0.hasPrefix("/") && old.files[$0] == nil }.map { path in
            var change = ConfigChangeDocument.Change()
            change.key = path
            change.note = "the file has moved here"
            return change
        }
    }

    /// A certificate that was renewed since the old version may have expired, and a replaced secret
    /// may be revoked. They return only if the rollback undoes nothing but the last renewal.
    private func renewing(_ old: SettingsBundle, version: UInt64, _ plan: inout ConfigPlan)
        -> SettingsBundle
    {
        let later = plan.earlier.filter { $0.number > version }
        if later.count == 1, later[0].text == old.text { return old }
        var bundle = old
        for row in later where row.hasFiles {
            // A version whose secrets are lost has nothing to take.
            guard let newer = try? self.bundle(of: row, needsParts: false) else { continue }
            bundle.renewCredentials(from: newer)
        }
        for name in old.files.keys.sorted() where bundle.files[name] != old.files[name] {
            plan.document.warnings.append(
                "\(name) was renewed after version \(version), and keeps its newer content. To "
                    + "return to the old content, add --force")
        }
        return bundle
    }

    /// A colleague may have stored a newer file from another machine, or rolled this one back.
    private func withoutOldCopies(
        _ given: SettingsBundle, over present: SettingsBundle?, _ plan: inout ConfigPlan
    ) -> SettingsBundle {
        var bundle = given
        for (name, bytes) in given.files {
            guard let stored = present?.files[name] else { continue }
            let content = TokenFile.content(bytes, replacing: stored)
            bundle.files[name] = content == stored ? nil : content
        }
        for row in plan.earlier.dropLast().reversed() where !bundle.files.isEmpty {
            // A version whose secrets are lost has nothing to compare.
            guard let old = try? self.bundle(of: row, needsParts: false) else { continue }
            for name in bundle.files.keys.sorted() where old.files[name] == bundle.files[name] {
                bundle.files[name] = nil
                plan.document.warnings.append(
                    "\(name) is left out: it is the copy of version \(row.number), which was "
                        + "replaced since. To return to it, add --force")
            }
        }
        return bundle
    }

    /// - Parameter present: the newest version, if the change comes from a node's files.
    private func check(
        _ staged: SettingsPages.Staged, isFirst: Bool, isForced: Bool,
        filesOver present: SettingsBundle?
    ) async throws -> [NodeVerdict] {
        let verdicts = await self.reloader.verdicts(on: staged)
        var refusals = verdicts.filter { $0.kind == .refuses }
        let isAccepted = verdicts.contains { $0.kind == .accepts }
        if let present, isAccepted, !refusals.isEmpty {
            // A reload has no --force, so a node's standing fault must not block all files.
            let stored = try await self.reloader.pages.stage(present)
            let standing = await self.reloader.verdicts(on: stored)
            refusals.removeAll(where: standing.contains)
        }
        if isAccepted, isForced || refusals.isEmpty { return verdicts }
        guard !refusals.isEmpty else {
            let seconds = NodeAccess.verdictTimeout.components.seconds
            throw APIError(
                .catchingUp,
                "no node could check the settings within \(seconds) s; nothing was stored. Large "
                    + "lists take longer on busy nodes; try again")
        }
        var lines = refusals.flatMap(\.faults).withoutDuplicates.map { fault in
            let names = refusals.filter { $0.faults.contains(fault) }.map(\.name)
            return "\(fault) (on \(names.joined(separator: ", ")))"
        }
        let others = isFirst ? "stop handling mail" : "keep the version before"
        let force =
            " With --force, the nodes that accept the settings use them; the others \(others)."
        lines.append("Nothing was stored." + (isAccepted && present == nil ? force : ""))
        throw APIError(.badSettings, lines.joined(separator: "\n"))
    }

    private static func overtaken(by newest: SettingsVersion?) -> NodeError {
        let what = newest.map { "\($0.by) has stored version \($0.number)" } ?? "they are gone"
        return .conflict(
            "the settings have changed meanwhile: \(what). Yours were not stored; repeat the "
                + "command to see the new difference")
    }

    private static func summary(of change: ConfigChange, _ found: ConfigChangeDocument) -> String {
        let verb =
            switch change {
            case .apply: "apply"
            case .refresh: "refresh"
            case .rollBack(let number, _): "rollback to \(number)"
            case .adopt: "adopt"
            case .submit, .renew: "files"
            }
        let keys = found.changes.map { StoredNames.current($0.key) }
        let items = found.adopted.map { "\($0.count) × \($0.kind)" } + keys
        return verb + (items.isEmpty ? "" : ": \(SettingsStatus.list(items))")
            + (found.opensRelaying.isEmpty ? "" : "; opens relaying")
    }

    private static func shortened(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.prefix(Self.charactersMax)))
    }
}

extension ConfigChangeDocument.Change {
    init(_ change: SettingsDifference.Change) {
        self.init()
        (self.key, self.old, self.new) = (change.key, change.old, change.new)
        (self.note, self.needsRestart) = (change.note, change.needsRestart)
        self.file = change.file
    }
}
