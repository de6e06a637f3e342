// DeclaredDomains.swift - makes the rows of sender domains match the tables `[[domain]]`.
//
// A row has a digest of the key file and the selector that were last declared. So an unchanged
// declaration costs one hash, and no private key is parsed or decrypted for it.
//
// A changed key begins a rotation, as `domain rotate` does: the old key signs until the new key's
// record is found. A removed declaration only marks the row, and so deletes no key.
//
// See       Declarations; DKIM/Rotation.swift; Docs/Guides/SenderDomains.md#declare-a-domain.

import API
import Cluster
import DKIM
package import Directories
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
package import Settings
import Tables

package struct DeclaredDomains: DeclaredRows {
    private let service: DomainService

    package init(_ service: DomainService) { self.service = service }

    package func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws {
        let node = self.service.node
        let rows = await self.service.stored().domains
        let owners = DeclaredOwners(node, settings)
        let dataKeys = Set(node.seal.keyringRow?.generations.map(\.dataKey) ?? [])
        for domain in settings.domains {
            let found = rows.versioned(domain.rowKey)
            guard found?.row.matches(domain, dataKeys: dataKeys) != true else { continue }
            let subject = Self.subject(domain.name, of: domain.account)
            do {
                let change = try await self.change(found, to: domain, subject, owners)
                guard try await owners.hasRow(domain.account, for: subject, &plan) else { continue }
                plan.changes.append(change)
            } catch let error as APIError {
                plan.conflicts.append("\(subject): \(error.reason)")
            }
        }
        let declared = Set(settings.domains.map(\.rowKey))
        for var row in rows.all() where row.provenance == .declared && !declared.contains(row.key) {
            row.provenance = .undeclared
            var batch = TableBatch()
            batch.put(row, if: .unchanged(rows.versioned(row.key)))
            let subject = Self.subject(row.name, of: row.account.nilIfEmpty)
            plan.changes.append(.init("\(subject) no longer declared") { [batch] in batch })
        }
    }

    package static func faults(in settings: Settings) -> [DeclarationFault] {
        DeclarationFault.all(in: settings.domains, of: "domain") { domain throws(APIError) in
            _ = try Self.key(of: domain)
        }
    }

    private static func key(of domain: Settings.Domain) throws(APIError) -> RequestedDKIMKey {
        var request = DomainKeyRequest()
        request.selector = domain.selector
        request.privateKey = domain.privateKey
        request.isVerified = domain.isVerified
        let wanted = try RequestedDKIMKey(adding: domain.name, request, for: domain.account)
        // A name that is too long must not fail the batch.
        _ = try wanted.name(for: .rsa, at: SystemClock.wallTime())
        return wanted
    }

    private static func subject(_ name: String, of account: String?) -> String {
        "domain \(name)" + (account.map { " of \($0)" } ?? "")
    }

    /// Makes the checks of `domain add`.
    private func change(
        _ found: Versioned<SigningDomain>?, to domain: Settings.Domain, _ subject: String,
        _ owners: DeclaredOwners
    ) async throws -> DeclarationPlan.Change {
        let wanted = try Self.key(of: domain)
        let old = found?.row ?? SigningDomain(domain.name, account: domain.account ?? "")
        let selector = wanted.name?.selector
        if old.keys.contains(where: { $0.selector == selector && $0.kind != wanted.kind.rawValue })
        {
            throw APIError.invalid("another type of key has this selector; name another selector")
        }
        // A domain from `dkim.keys` can be declared only with the key that its file has.
        let keepsKeys =
            wanted.secret == nil && !wanted.isVouched && old.keys.contains(where: wanted.matches)
        let records = keepsKeys ? [] : try await self.service.recordsOfFiles(for: wanted, .add)
        return DeclarationPlan.Change("\(subject) declared") {
            var row = old
            try await self.giveKeys(wanted, to: &row)
            row.provenance = .declared
            row.declaredDigest = domain.digest
            row.isDeclaredVerified = domain.isVerified
            var batch = try await owners.batch(forRowsOf: domain.account)
            batch.put(row, if: .unchanged(found))
            for record in records { batch.put(record) }
            return batch
        }
    }

    private func giveKeys(_ wanted: RequestedDKIMKey, to row: inout SigningDomain) async throws {
        let seal = self.service.node.seal
        let now = SystemClock.wallTime()
        try await self.service.mendLostKeys(of: &row, with: wanted.secret.asArray)
        let usable = row.keys.filter { !seal.isLost($0, of: row) }
        if !usable.contains(where: wanted.matches) {
            try await self.service.insert(wanted.kind, wanted, into: &row, mayReuseSelector: true)
        } else if wanted.name != nil {
            // The declaration has returned to the old key before a rotation has ended.
            row.retire(at: now) {
                $0.isNext && $0.kind == wanted.kind.rawValue && !wanted.matches($0)
            }
        }
        if wanted.kind != .rsa, !usable.contains(where: { $0.kind == SigningDomain.Key.rsaKind }) {
            try await self.service.insert(.rsa, wanted, into: &row)
        }
        if wanted.isVouched {
            // A key that signs stays until the record of its successor is published.
            let signs = usable.contains { $0.kind == wanted.kind.rawValue && row.trusts($0) }
            row.assumePublished(for: wanted.vouchedKind, includingNext: !signs, at: now)
        } else if row.isDeclaredVerified {
            for index in row.keys.indices { row.keys[index].isVouched = false }
        }
    }
}

extension Settings.Domain {
    fileprivate var rowKey: RowKey { DomainService.key(self.name, of: self.account) }

    fileprivate var digest: [UInt8] {
        SHA256.digest(Array("\(self.selector ?? "")\n\(self.privateKey ?? "")".utf8)).bytes
    }
}

extension SigningDomain {
    /// - Parameter dataKeys: a private key is lost unless one of these has encrypted it.
    fileprivate func matches(_ domain: Settings.Domain, dataKeys: Set<UInt64>) -> Bool {
        self.provenance == .declared && self.declaredDigest == domain.digest
            && self.isDeclaredVerified == domain.isVerified
            && (!domain.isVerified || self.keys.contains(where: \.isVouched))
            && self.keys.contains { dataKeys.contains($0.secret.dataKey) }
    }
}
