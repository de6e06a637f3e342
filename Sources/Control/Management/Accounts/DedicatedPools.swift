// DedicatedPools.swift - keeps other mail out of the pools of routes, accounts and platforms.
//
// Without a pool named `default`, the settings alone decide which pool carries the other mail. They
// cannot know the pools that commands have assigned. For example, a command gives the second pool
// to a customer, and a later change of the settings removes the first pool. All other mail would
// then leave from the customer's addresses, so that change is refused.
//
// An upgraded cluster may have such a conflict already. Its mail goes on as before, and the status
// shows the conflict.
//
// See       Settings.defaultPool; Docs/Guides/Pools.md#ip-pools.

package import Cluster
package import Directories
import NodeAPI
import Primitives
import QueueModel
package import Settings
import Tables

/// It plans no rows, but only conflicts and warnings.
package struct DedicatedPools: DeclaredRows {
    private let node: NodeAccess
    private let accounts: ClusterAccounts

    package init(_ node: NodeAccess, accounts: ClusterAccounts) {
        self.node = node
        self.accounts = accounts
    }

    package func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws {
        let declared = Set(settings.accounts.map(\.name))
        let others = try await self.node.readRows(AccountRow.self).all().filter {
            $0.life == .active && !$0.pool.isEmpty && !declared.contains($0.name)
        }
        let platforms = try await self.node.readRows(Platform.self).all()
        let faults = [
            settings.fault(ofDedicating: others.map(\.pool), to: "an account"),
            settings.fault(ofDedicating: platforms.flatMap(\.pools), to: "a platform"),
        ]
        plan.conflicts += (settings.dedicationFaults + faults.compactMap(\.self)).withoutDuplicates

        let pools = Set(settings.pools.map(\.name))
        let former = self.accounts.settings.defaultPool
        if former != settings.defaultPool, pools.contains(former) {
            plan.warnings.append(
                "mail without a pool moves from the pool \(former) to \(settings.defaultPool)")
        }
        let left = others.filter { !pools.contains($0.pool) }
        plan.warnings += Dictionary(grouping: left, by: \.pool).sortedByKey.map { pool, all in
            "no [[pool]] is named \(pool), so the default pool sends the mail of \(all[0].name)"
                + (all.count > 1 ? " and of \(all.count - 1) more accounts" : "")
        }
    }

    /// The files of an upgraded cluster must keep working, so only `plan` refuses their changes.
    package static func faults(in settings: Settings) -> [DeclarationFault] {
        guard !settings.isUpgraded else { return [] }
        // No pool is left for other mail, so the first one would carry it.
        return settings.dedicationFaults.map { DeclarationFault($0, at: "pool[0]") }
    }
}
