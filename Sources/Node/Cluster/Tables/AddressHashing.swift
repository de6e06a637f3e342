// AddressHashing.swift - makes the keys of address hashes, and hashes the audit log's addresses.

import MailQueue
import OpenSSL
package import QueueModel
import Tables

extension NodeAccess {
    /// The key of the owner's new hashes. The first call makes it.
    package func addressKey(of owner: String, timeout: Duration? = nil) async throws(NodeError)
        -> AddressKey
    {
        if let key = await self.addressKeys(of: owner).first { return key }
        let new = AddressKeys(AddressKey(Secrets.randomWord(), Secrets.randomWord()), of: owner)
        var batch = TableBatch()
        batch.put(new, if: .absent, else: .skip)
        let result = try await self.propose(.change(batch), timeout: timeout)
        if let key = await self.addressKeys(of: owner).first { return key }
        guard case .tables(.applied) = result else { throw await self.error(for: result) }
        throw .noSuchAccount(owner)
    }

    package func addressKeys(of owner: String) async -> [AddressKey] {
        await self.peek { queue, _ in queue.records.addressKeys(of: owner) }
    }

    /// Call before these names enter the owner's suppression list. The pseudonyms among them stop
    /// mail only if the list has their keys.
    package func learnKeys(in names: [String], of owner: String) async throws(NodeError) {
        for key in Set(names.compactMap(AddressKey.init(ofExported:))) {
            if await self.addressKeys(of: owner).contains(key) { continue }
            try await self.tables.put(AddressKeys(key, of: owner))
            guard await self.addressKeys(of: owner).contains(key) else {
                throw .conflict(
                    "a list takes the erased addresses of at most \(AddressKeys.keysMax) lists")
            }
        }
        let keys = await self.addressKeys(of: owner)
        for name in names where AddressKey.isPseudonym(name) {
            guard keys.contains(where: { $0.exported(name) != nil }) else {
                throw .conflict(
                    "\(name) is an erased address of another list, and would stop no mail here; "
                        + "copy that list with `suppress export`")
            }
        }
    }

    /// The details of an audit entry, as they may be stored.
    package func hashingAddresses(in facts: [String: String]) async -> [String: String] {
        let hidden = AuditRow.replacingAddresses(in: facts) { _ in "#unknown" }
        guard hidden != facts else { return facts }
        do {
            let key = try await self.addressKey(of: AddressKeys.cluster, timeout: .seconds(10))
            return AuditRow.replacingAddresses(in: facts, by: key.token)
        } catch {
            return hidden  // no change fails because of its audit entry
        }
    }
}
