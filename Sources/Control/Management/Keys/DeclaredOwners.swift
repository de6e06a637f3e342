// DeclaredOwners.swift - finds the account or the platform of a declared key or domain.
//
// The same settings may declare the owner too. While they are only being checked, that owner has no
// row yet, which is no conflict.

import API
import Cluster
import Directories
import Primitives
import QueueModel
import Settings
import Tables
import Tenants

struct DeclaredOwners: Sendable {
    private let node: NodeAccess
    private let declared: Set<String>

    init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        let platforms = settings.apiKeys.filter { $0.role == Role.platform.rawValue }
        self.declared = Set(
            settings.accounts.map(\.name) + platforms.map { Platform.owner($0.name.lowercased()) })
    }

    /// Adds a conflict if the owner neither exists nor is declared.
    ///
    /// - Parameter owner: nil for the operator.
    func hasRow(_ owner: String?, for subject: String, _ plan: inout DeclarationPlan) async throws
        -> Bool
    {
        guard let owner, try await self.node.batch(forRowsOf: owner) == nil else { return true }
        if !self.declared.contains(owner) {
            plan.conflicts.append("\(subject): there is no account \(owner); declare or create it")
        }
        return false
    }

    /// Returns a batch that holds only while the owner exists.
    func batch(forRowsOf owner: String?) async throws(NodeError) -> TableBatch {
        guard let owner else { return TableBatch() }
        guard let batch = try await self.node.batch(forRowsOf: owner) else {
            throw .noSuchAccount(owner)
        }
        return batch
    }
}
