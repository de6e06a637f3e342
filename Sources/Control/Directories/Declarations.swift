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
// Below `FeatureLevel.declarations`, no row is written, because release 0.6.0 would misread it.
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
    private static let attemptsMax = 10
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
        /// The versions of the settings, and the feature level.
        let settings: [UInt64]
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
    }

    /// Refuses settings with a new conflict. A standing one must not block other changes.
    ///
    /// - Parameter keyID: that of a command's caller; nil for a node's files.
    /// - Returns: the new warnings.
    package func check(_ new: Settings, over old: Settings, by keyID: String?) async throws
        -> [String]
    {
        let author = keyID.map { DeclarationPlan.Author(keyID: $0, formerSettings: old) }
        let plan = try await self.plan(new, by: author)
        guard !plan.conflicts.isEmpty else { return plan.warnings }
        let standing = Set(try await self.plan(old, by: nil).conflicts)
        let added = plan.conflicts.filter { !standing.contains($0) }
        guard !added.isEmpty else { return plan.warnings + plan.conflicts }
        let lines = added.prefix(Self.namedMax) + ["Nothing was stored."]
        throw APIError(.badSettings, lines.joined(separator: "\n"))
    }

    private func plan(_ settings: Settings, by author: DeclarationPlan.Author?) async throws
        -> DeclarationPlan
    {
        var plan = DeclarationPlan(author: author)
        for kind in self.kinds { try await kind.plan(settings, into: &plan) }
        return plan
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
                settings: [digest(SettingsVersion.table), UInt64(queue.level)],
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
        for kind in self.kinds {
            guard let found = try await self.match(kind, settings, version: version) else { return }
            conflicts += found
        }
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
        let mayWrite = await self.node.peekLevel() >= FeatureLevel.declarations
        var (failures, left) = (0, Int.max)
        while failures < Self.attemptsMax {
            var plan = DeclarationPlan()
            try await kind.plan(settings, into: &plan)
            guard mayWrite else { return plan.conflicts }
            var rest = plan.changes[...]
            while !rest.isEmpty {
                guard await self.node.state().currentSettings == version else { return nil }
                let changes = rest.prefix(Self.changesPerBatch)
                guard try await self.commit(changes, version: version) else { break }
                rest = rest.dropFirst(changes.count)
            }
            if plan.changes.isEmpty { return plan.conflicts }
            if plan.changes.count < left { failures = 0 }
            left = plan.changes.count
            // A change may be only the first step for its row, so the kind is planned again.
            failures += 1
            try await self.node.awaitCurrentState()
        }
        throw NodeError.conflict("other changes of the same rows keep coming first")
    }

    /// Returns false if another change came first.
    private func commit(_ changes: ArraySlice<DeclarationPlan.Change>, version: UInt64)
        async throws -> Bool
    {
        var batch = TableBatch()
        batch.delete(SettingsVersion.self, RowKey(number: version + 1), if: .absent)
        // The history of versions is limited, so the next one can be absent because it is old.
        if version > 0 {
            guard
                let row = try await self.node.tables.row(
                    SettingsVersion.self, RowKey(number: version))
            else { return false }
            batch.require(row)
        }
        for change in changes { batch.append(try await change.batch()) }
        let audit = self.node.auditRow(
            action: "applyDeclarations", summary: "declarations applied",
            facts: ["version": "\(version)", "changes": Self.list(changes.map(\.summary))])
        return try await self.node.tables.commitUnlessConflict(batch, audit: audit)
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
