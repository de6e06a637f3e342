// CreatedKeys.swift - finds the API keys that were created with a key that `key revoke` ends.
//
// A thief can use a stolen key to create further keys, which outlive the stolen key. The owner's
// own keys may have been created with that key too, so they are revoked only on request.

import API
import CommandIO

extension [KeyDocument] {
    /// Returns the active keys that were created with the key `id`, directly or through other keys.
    func created(with id: String) -> [KeyDocument] { self.created(withAnyOf: [id]) }

    /// Returns the active keys that may stem from the key `id`, although no chain of creators
    /// proves that. The cluster forgets ended keys, and a thief can hasten that by creating more.
    func untraceable(to id: String) -> [KeyDocument] {
        let key = self.first { $0.id == id }
        if let key, !["manage", "platform", "admin"].contains(key.role) { return [] }
        let known = Set(self.map(\.id) + [id])
        let forgotten = Set(self.compactMap(\.creatorID)).subtracting(known)
        return self.created(withAnyOf: forgotten.sorted()).filter { other in
            guard let key else { return true }
            return other.id != id && other.created >= key.created
                && (key.account == nil || key.account == other.account)
        }
    }

    private func created(withAnyOf ids: [String]) -> [KeyDocument] {
        let byCreator = Dictionary(grouping: self) { $0.creatorID ?? "" }
        var found: [KeyDocument] = []
        var creators = ids
        var seen = Set(ids)
        while let creator = creators.popLast() {
            for key in byCreator[creator] ?? [] where seen.insert(key.id).inserted {
                creators.append(key.id)
                if key.state == "active" { found.append(key) }
            }
        }
        return found
    }
}

extension KeyDocument {
    /// If a key has created this key, `createdBy` has the form `NAME (key ID)`.
    fileprivate var creatorID: String? {
        let end = self.createdBy.suffix(26)
        guard end.hasPrefix("(key "), end.hasSuffix(")") else { return nil }
        return String(end.dropFirst(5).dropLast())
    }
}

extension Terminal {
    /// Names the keys that remain active after the revocation of their creator.
    func tell(remaining keys: [KeyDocument], createdWith id: String) {
        guard !keys.isEmpty else { return }
        self.tell("These keys were created with the revoked key, and are still active:")
        self.list(keys)
        self.tell("If the key was stolen: posthouse key revoke \(id) --created-keys --hold")
    }

    /// These keys are never revoked automatically, since they may be the owner's own keys.
    func tell(untraceable keys: [KeyDocument]) {
        guard !keys.isEmpty else { return }
        self.tell("These active keys may stem from the revoked key; a creator is no longer known:")
        self.list(keys)
        self.tell("If the key was stolen, revoke each of these keys that its owner does not know.")
    }

    /// - Parameter keys: the revoked keys, as they were listed before.
    func tell(declared keys: [KeyDocument]) {
        let declared = keys.filter(\.isDeclared)
        guard !declared.isEmpty else { return }
        self.tell("The settings still declare these keys, so a rebuilt cluster would accept them:")
        self.list(declared)
        self.tell("Remove each [[key]], or give it a new token. Until then, config apply fails.")
    }

    private func list(_ keys: [KeyDocument]) {
        let shown = keys.prefix(20)
        for key in shown {
            self.tell(Human.safe("    \(key.id) (\(key.name)), created \(key.created)"))
        }
        if keys.count > shown.count { self.tell("    and \(keys.count - shown.count) more") }
    }
}
