// Declarations.swift - makes the rows of accounts, keys, webhooks and domains match the settings.
//
// `apply` cannot read the settings, so a table such as `[[account]]` must become a row before a
// pause or a quota can apply to it. For example, `config apply` stores version 8 with a new
// account. The node that has stored the version then plans the missing row, and commits it. If that
// node crashes first, the leader finds the same difference within a few seconds.
//
// Any node may do this work, and may repeat it. Each batch holds only while its version of the
// settings is the newest, so a slow node cannot undo version 9 with the plan of version 8.
//
// See       DeclarationPlan; Docs/Internals/Access.md#declarations.

import API
package import Cluster
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
package import Settings
import Synchronization
import Tables

package final class Declarations: Sendable {
    private static let changesPerBatch = 100
    /// A kind is planned again this many times in a row without any progress.
    private static let attemptsMax = 5
    /// A command waits this long for the rows. Generating many DKIM keys can take longer.
    private static let commandWait = Duration.seconds(20)
    /// A problem, a refusal or an audit entry names at most this many declarations.
    private static let namedMax = 10
    /// Commands do not change declared values, so changes of rows are reviewed only this often,
    /// unless a declaration waits for one.
    private static let reviewInterval = Duration.seconds(60)
    /// A pass that fails this many times in a row raises a problem.
    private static let failuresMax = 5
    private static let tables = [
        AccountRow.table, APIKey.table, AccountWebhook.table, SigningDomain.table,
    ]

    private struct Fingerprint: Equatable {
        /// The versions of the settings.
        let settings: UInt64
        let rows: [UInt64]
    }

    private struct State {
        var settings: Settings
        /// What the last complete pass began with, and when.
        var matched: (fingerprint: Fingerprint, time: Instant)?
        var conflicts: [String] = []
        var failures = 0
        var waitingPasses = 0
    }

    private let node: NodeAccess
    private let kinds: [any DeclaredRows]  // `any`: one type for each feature
    private let state: Mutex<State>
    private let jobs = JobQueue()

    /// - Parameter kinds: the rows of each kind are committed before the next kind is planned.
    package init(_ node: NodeAccess, _ settings: Settings, kinds: [any DeclaredRows]) {
        self.node = node
        self.kinds = kinds
        self.state = Mutex(State(settings: settings))
    }

    package func use(_ settings: Settings) {
        self.state.withLock { $0.settings = settings }
        // No command waits for a change that comes from a node's files.
        Task { if await self.node.state().leadingTerm != nil { _ = await self.settle() } }
    }

    /// Refuses settings with a new conflict, or with a move that nobody has stated. A standing
    /// conflict must not block other changes.
    ///
    /// - Parameter keyID: that of a command's caller; nil for a node's files.
    /// - Returns: the new warnings.
    package func check(_ new: Settings, over old: Settings, by keyID: String?, isRollback: Bool)
        async throws -> [String]
    {
        let moves = try await OwnerGuard(self.node).review(new, over: old, isRollback: isRollback)
        let author = keyID.map { DeclarationPlan.Author(keyID: $0, formerSettings: old) }
        let plan = try await self.plan(new, by: author)
        let standing =
            plan.conflicts.isEmpty ? [] : Set(try await self.plan(old, by: nil).conflicts)
        let added = plan.conflicts.filter { !standing.contains($0) }
        let lines = moves.refusals + added.prefix(Self.namedMax)
        guard !lines.isEmpty else { return moves.warnings + plan.warnings + plan.conflicts }
        throw APIError(.badSettings, (lines + ["Nothing was stored."]).joined(separator: "\n"))
    }

    private func plan(_ settings: Settings, by author: DeclarationPlan.Author?) async throws
        -> DeclarationPlan
    {
        var plan = DeclarationPlan(author: author)
        for kind in self.kinds { try await kind.plan(settings, into: &plan) }
        return plan
    }

    /// The faults that need no cluster, each with its place. The commands' part has none that is
    /// new, and a standing one must not block the files.
    ///
    /// - Parameter kinds: `any`, since each feature has its own type.
    package static func faults(ofFilesIn settings: Settings, kinds: [any DeclaredRows.Type])
        -> [String]
    {
        kinds.flatMap { $0.faults(in: settings) }.compactMap { fault in
            let place = settings.origins[fault.path] ?? "the settings"
            return place.hasPrefix("cluster ") ? nil : "\(place): \(fault.reason)"
        }
    }

    package func faults(ofFilesIn settings: Settings) -> [String] {
        Self.faults(ofFilesIn: settings, kinds: self.kinds.map { type(of: $0) })
    }

    /// Call on the leader every few seconds.
    package func review() {
        guard self.state.withLock({ $0.waitingPasses }) == 0 else { return }
        self.beginPass()
    }

    /// Waits until the rows match the settings on all reachable nodes.
    ///
    /// - Returns: false if that takes too long. The leader then goes on with the work.
    package func settle() async -> Bool {
        let end = SystemClock.bootTime() + Self.commandWait
        while await self.fingerprint().settings != self.matched?.fingerprint.settings {
            self.review()
            guard SystemClock.bootTime() < end, await Periodic.wait(.milliseconds(20)) else {
                return false
            }
        }
        await self.node.waitUntilPeersApply()
        return true
    }

    private func beginPass() {
        self.state.withLock { $0.waitingPasses += 1 }
        Task {
            await self.jobs.run {
                do {
                    try await self.pass()
                } catch {
                    self.state.withLock { state in
                        state.failures += 1
                        if state.failures >= Self.failuresMax { state.conflicts = ["\(error)"] }
                    }
                    _ = await Periodic.wait(.seconds(1))
                }
                self.report(self.state.withLock { $0.conflicts })
            }
            self.state.withLock { $0.waitingPasses -= 1 }
        }
    }

    private var matched: (fingerprint: Fingerprint, time: Instant)? {
        self.state.withLock { $0.matched }
    }

    private func fingerprint() async -> Fingerprint {
        await self.node.peek { queue, _ in
            let digest = queue.records.tables.digest
            return Fingerprint(
                settings: digest(SettingsVersion.table),
                rows: Self.tables.map(digest))
        }
    }

    private func pass() async throws {
        let (fingerprint, now) = (await self.fingerprint(), SystemClock.bootTime())
        if let matched, matched.fingerprint.settings == fingerprint.settings {
            let waits = self.state.withLock { !$0.conflicts.isEmpty }
            let isDue =
                matched.fingerprint != fingerprint && now - matched.time >= Self.reviewInterval
            guard waits || isDue else { return }
        }
        // The version is read first, so the settings are at least as new.
        guard let version = await self.node.state().currentSettings else { return }
        let settings = self.state.withLock { $0.settings }
        var conflicts: [String] = []
        var failure: (any Error)?
        // One kind's failure must not keep another from ending access.
        for kind in self.kinds {
            do {
                guard let found = try await self.match(kind, settings, version: version) else {
                    return
                }
                conflicts += found
            } catch {
                failure = failure ?? error
            }
        }
        if let failure { throw failure }
        self.state.withLock { state in
            state.matched = (fingerprint, now)
            state.failures = 0
            state.conflicts = conflicts
        }
    }

    /// - Returns: the conflicts, or nil if a later version has been stored meanwhile.
    private func match(_ kind: any DeclaredRows, _ settings: Settings, version: UInt64)
        async throws -> [String]?
    {
        var (attempts, left) = (0, Int.max)
        var failure: any Error = NodeError.conflict("other changes of the rows keep coming first")
        // A change may be only the first step for its row, so the kind is planned again.
        while attempts < Self.attemptsMax {
            var plan = DeclarationPlan()
            try await kind.plan(settings, into: &plan)
            guard !plan.changes.isEmpty else { return plan.conflicts }
            attempts = plan.changes.count < left ? 1 : attempts + 1
            left = plan.changes.count
            for changes in plan.changes.slices(of: Self.changesPerBatch) {
                guard await self.node.state().currentSettings == version else { return nil }
                var ready: [(summary: String, batch: TableBatch)] = []
                for change in changes {
                    do { ready.append((change.summary, try await change.batch())) } catch {
                        failure = error
                    }
                }
                failure = try await self.commit(ready[...], version: version) ?? failure
            }
            try await self.node.awaitCurrentState()
        }
        throw failure
    }

    /// A batch that is too large, or has a change that cannot be stored, is divided. So the other
    /// changes are still made.
    ///
    /// - Returns: why a single change has failed. A conflict is left to the next plan.
    private func commit(
        _ changes: ArraySlice<(summary: String, batch: TableBatch)>, version: UInt64
    )
        async throws -> NodeError?
    {
        guard !changes.isEmpty else { return nil }
        var batch = TableBatch()
        batch.delete(SettingsVersion.self, RowKey(number: version + 1), if: .absent)
        // The history of versions is limited, so the next one can be absent because it is old.
        if version > 0 {
            let row = try await self.node.tables.row(SettingsVersion.self, RowKey(number: version))
            guard let row else { return nil }
            batch.require(row)
        }
        for change in changes { batch.append(change.batch) }
        let audit = self.node.auditRow(
            action: "applyDeclarations", summary: "declarations applied",
            facts: ["version": "\(version)", "changes": Self.list(changes.map(\.summary))])
        switch try await self.node.tables.change(batch, audit: audit) {
        case .applied, .conflict: return nil
        case let refusal where changes.count == 1: return NodeError(refusal)
        case _:
            let half = changes.count / 2
            let first = try await self.commit(changes.prefix(half), version: version)
            return try await self.commit(changes.dropFirst(half), version: version) ?? first
        }
    }

    private func report(_ conflicts: [String]) {
        let problem = StatusReason(.declarationFailed, "a declaration has not taken effect")
        self.node.raise(
            conflicts.isEmpty ? nil : problem.quoting(Self.list(conflicts)), from: "declarations")
    }

    private static func list(_ items: [String]) -> String {
        let rest = items.count - Self.namedMax
        return items.prefix(Self.namedMax).joined(separator: "; ")
            + (rest > 0 ? "; and \(rest) more" : "")
    }
}
