// DomainService+Changes.swift - adds, rotates and removes the domains that the cluster keeps.
//
// Durable   each request is one entry, with its audit row. A private key is sealed before that.
// See       Docs/Internals/Secrets.md#dkim.

package import API
import Cluster
import DKIM
import Directories
import Networking
import NodeAPI
import OpenSSL
import Primitives
package import QueueModel
import Settings
import Synchronization
import Tables

enum DomainChange {
    case add, rotate, remove
}

extension DomainService {
    /// How often a change is tried when a DNS check updates the same row.
    private static let attemptsMax = 5

    package func add(
        _ request: AddDomainRequest, for account: String?, isConfined: Bool, audit: AuditRow
    ) async throws -> DomainDocument {
        let wanted = try RequestedDKIMKey(adding: request.domain, request.key, for: account)
        var kinds: [PublicKey.Kind] = [.rsa]
        if request.addsEd25519 == true || wanted.kind == .ed25519 { kinds.append(.ed25519) }
        return try await self.giveKeys(
            wanted, .add, isConfined: isConfined, audit: audit
        ) { row in
            let usable = row.keys.filter { !self.node.seal.isLost($0, of: row) }
            let replacesLost = usable.count < row.keys.count
            let hasKind = usable.contains { $0.kind == wanted.kind.rawValue }
            guard !hasKind || usable.contains(where: wanted.matches) else {
                throw APIError.invalid(
                    "\(row.name) has another key; replace it with posthouse domain rotate")
            }
            for kind in kinds where !usable.contains(where: { $0.kind == kind.rawValue }) {
                try await self.insert(kind, wanted, into: &row)
            }
            if wanted.isVouched {
                row.assumePublished(
                    for: wanted.vouchedKind, includingNext: replacesLost, at: SystemClock.wallTime()
                )
            }
        }
    }

    func rotate(
        _ name: String, _ request: DomainKeyRequest, for account: String?, isConfined: Bool,
        audit: AuditRow
    ) async throws -> DomainDocument {
        let wanted = try RequestedDKIMKey(request, of: try Self.name(name), for: account)
        return try await self.giveKeys(
            wanted, .rotate, isConfined: isConfined, audit: audit
        ) { row in
            let hasEd25519 = row.keys.contains { $0.kind == PublicKey.Kind.ed25519.rawValue }
            let isRepeat = row.keys.contains {
                wanted.matches($0) && ($0.isNext || wanted.secret != nil)
            }
            let kinds = wanted.secret == nil && hasEd25519 ? [.rsa, .ed25519] : [wanted.kind]
            for kind in isRepeat ? [] : kinds { try await self.insert(kind, wanted, into: &row) }
            if wanted.isVouched {
                row.assumePublished(
                    for: wanted.vouchedKind, includingNext: true, at: SystemClock.wallTime())
            }
        }
    }

    package func remove(_ name: String, for account: String?, isConfined: Bool, audit: AuditRow)
        async throws
        -> DomainDocument
    {
        let wanted = try RequestedDKIMKey(DomainKeyRequest(), of: try Self.name(name), for: account)
        let row = try await self.change(wanted, .remove, isConfined: isConfined, audit: audit) {
            row in
            row.retire(at: SystemClock.wallTime()) { _ in true }
        }
        await self.node.waitUntilPeersApply()
        return self.document(row, files: await self.keysOfFiles(of: account)[row.name])
    }

    /// `change` in the account's turn, and then a first check.
    private func giveKeys(
        _ wanted: RequestedDKIMKey, _ command: DomainChange, isConfined: Bool, audit: AuditRow,
        _ edit: (inout SigningDomain) async throws -> Void
    ) async throws -> DomainDocument {
        // Before the turn too, or each request in the line would wait for a quorum in its turn.
        try await self.node.awaitQuorum()
        try await self.gate.enter(wanted.account, isConfined: isConfined)
        var row: SigningDomain
        do {
            row = try await self.change(wanted, command, isConfined: isConfined, audit: audit, edit)
            await self.gate.leave(wanted.account)
        } catch {
            await self.gate.leave(wanted.account)
            throw error
        }
        await self.node.waitUntilPeersApply()
        // Only a key that was brought along can have a record already. An account needs DMARC.
        var answers: Answers?
        if wanted.secret != nil || wanted.account != nil {
            let checked = await self.check(row, timeout: Limit.timeout)
            (row, answers) = (checked.0, checked.1)
        }
        return self.document(
            row, files: await self.keysOfFiles(of: wanted.account)[row.name], answers)
    }

    /// A row that `edit` leaves without keys is deleted.
    private func change(
        _ wanted: RequestedDKIMKey, _ command: DomainChange, isConfined: Bool, audit: AuditRow,
        _ edit: (inout SigningDomain) async throws -> Void
    ) async throws -> SigningDomain {
        let name = wanted.domain
        let account = wanted.account
        let key = Self.key(name, of: account)
        try await self.node.awaitCurrentState()
        for _ in 0..<Self.attemptsMax {
            var batch = try await self.batch(for: account)
            let found = try await self.node.tables.row(SigningDomain.self, key)
            let records = try await self.recordsOfFiles(for: wanted, command)
            guard command == .add || found != nil else {
                throw APIError.noSuchDomain(name, of: account)
            }
            if found == nil { try await self.checkRoom(for: account) }
            var row = found?.row ?? SigningDomain(name, account: account ?? "")
            try await self.mendLostKeys(of: &row, with: wanted.secret.asArray)
            try await edit(&row)
            if let found { try self.checkDeclaration(of: found.row, &row, isConfined: isConfined) }
            let condition: TableBatch.Condition = .unchanged(found)
            if row.keys.isEmpty {
                batch.delete(SigningDomain.self, key, if: condition)
            } else {
                batch.put(row, if: condition)
            }
            for record in records { batch.put(record) }
            guard try await self.node.tables.commitUnlessConflict(batch, audit: audit) else {
                continue
            }
            return row
        }
        throw APIError(.conflict, "\(name) is being changed by others; nothing changed. Try again")
    }

    /// Refuses a command that would remove a declared domain, or replace its declared key.
    private func checkDeclaration(
        of old: SigningDomain, _ new: inout SigningDomain, isConfined: Bool
    ) throws(APIError) {
        if old.provenance == .undeclared, !new.keys.isEmpty {
            guard !isConfined else {
                throw APIError(
                    .forbidden, "the operator has disabled \(old.name); remove it, and add it again"
                )
            }
            new.provenance = .command
        }
        guard old.provenance == .declared else { return }
        let settings = self.settings.withLock { $0 }
        let index = settings.domains.firstIndex {
            $0.name == old.name && $0.account ?? "" == old.account
        }
        let isPinned = index.map { settings.domains[$0].selector != nil } ?? true
        let hasNewKey = new.keys.contains { key in
            !old.keys.contains { $0.selector == key.selector && $0.publicKey == key.publicKey }
        }
        guard new.keys.isEmpty || isPinned && hasNewKey else { return }
        // An account does not learn the operator's paths.
        throw .declared(
            "the domain \(old.name)", at: "domain[\(index ?? -1)]",
            in: isConfined ? Settings() : settings)
    }

    /// - Parameter mayReuseSelector: the new key waits until the record at that name is replaced.
    func insert(
        _ kind: PublicKey.Kind, _ wanted: RequestedDKIMKey, into row: inout SigningDomain,
        mayReuseSelector: Bool = false
    ) async throws {
        let now = row.timeOfNewKey(at: SystemClock.wallTime())
        let name = try wanted.name(for: kind, at: now)
        let brought = kind == wanted.kind ? wanted.secret : nil
        let staying = row.keys.filter { !($0.isNext && $0.kind == kind.rawValue) || brought == nil }
        let isTaken =
            staying.contains { $0.selector == name.selector }
            || (brought == nil && row.retired.contains { $0.selector == name.selector })
        guard !isTaken || mayReuseSelector else {
            throw APIError.invalid("the record \(name.recordName) is in use; name another selector")
        }
        let keyring = try await self.node.seal.keyring()
        let secret = if let brought { brought } else { try await Self.generate(kind) }
        var key = try row.sealed(secret, as: name.selector, created: now, with: keyring)
        key.isNext = row.keys.contains { $0.kind == kind.rawValue }
        // The record of a key that waited in vain may be published already.
        row.retire(at: now) { $0.isNext && $0.kind == kind.rawValue }
        try row.insertWithinLimit(key)
    }

    /// Finding RSA's primes takes up to a second.
    private static func generate(_ kind: PublicKey.Kind) async throws -> SigningKey {
        try await withCheckedThrowingContinuation { continuation in
            Task {
                await BlockingWork.run {
                    continuation.resume(with: Result { try SigningKey.generate(kind) })
                }
            }
        }
    }

    // MARK: Keys whose seal key is gone.

    /// Seals the lost keys that are given again, which then sign as before, and drops the others.
    /// But a lost RSA key stays until a successor is confirmed, so that its mail goes on waiting.
    func mendLostKeys(of row: inout SigningDomain, with given: [SigningKey]) async throws {
        var lost: [SigningDomain.Key] = []
        for (index, key) in row.keys.enumerated() where self.node.seal.isLost(key, of: row) {
            guard let secret = given.first(where: { $0.publicKey.bytes == key.publicKey }) else {
                lost.append(key)
                continue
            }
            let keyring = try await self.node.seal.keyring()
            row.keys[index].secret = keyring.seal(
                try secret.der(), for: SigningDomain.table, row.key)
        }
        let signers = row.keys.filter { $0.kind == PublicKey.Kind.rsa.rawValue && !$0.isNext }
        let staying = signers.allSatisfy(lost.contains) ? signers : []
        row.retire(at: SystemClock.wallTime()) { lost.contains($0) && !staying.contains($0) }
    }
}

extension SigningDomain {
    func sealed(
        _ secret: SigningKey, as selector: String, created: WallTime, with keyring: SealKeyring
    ) throws -> Key {
        Key(
            selector: selector, kind: secret.publicKey.kind.rawValue,
            publicKey: secret.publicKey.bytes,
            secret: keyring.seal(try secret.der(), for: Self.table, self.key), created: created)
    }

    mutating func insertWithinLimit(_ key: Key) throws(NodeError) {
        self.insert(key)
        guard self.keys.count > Self.keysMax else { return }
        throw .conflict("\(self.name) would have more than \(Self.keysMax) DKIM keys; delete some")
    }
}

extension KnownKey {
    var digest: UInt64 { self.fingerprint.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}
