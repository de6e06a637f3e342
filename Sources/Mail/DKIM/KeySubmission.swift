// KeySubmission.swift - decides how a set of key files changes a domain's row.
//
// Nodes sign only with the keys in the cluster's rows. The node whose files apply adds the keys
// that its files have, and removes the keys whose files are gone.
//
// In a row, the keys from files come first, and sign in preference to the keys from commands. No
// rotation retires a key while the row has keys from files, because deleting a file must bring the
// previous key back. A leader of release 0.6.0 does retire such keys. The files can provide theirs
// again, but nothing could replace a key from a command. So the row has a "spare" copy of each such
// key, with a kind that no release signs with or retires.
//
// See       KeyOrigin.swift; Docs/Internals/Secrets.md#key-files; KeySubmissionTests.

package import Primitives
package import QueueModel

package struct KeySubmission: Sendable {
    package struct Change {
        package var row: SigningDomain
        package var added: [KnownKey] = []
        package var removed: [KnownKey] = []
        /// The row has no room for these keys.
        package var surplus: [KnownKey] = []
    }

    package let domain: String
    /// Only keys that `KeyOrigin.admits`.
    package var files: [DatedKey] = []
    /// The keys that files have provided, and that the set lacks.
    package var deleted: [KnownKey] = []

    package init(_ domain: String) { self.domain = domain }

    /// Gives a file the time of another node's copy, if that copy is older.
    package mutating func backdate(to copy: DatedKey) {
        for (index, file) in self.files.enumerated()
        where file.key == copy.key && copy.time < file.time {
            self.files[index] = copy
        }
    }

    /// - Parameter isLost: whether the seal key of a row's private key is gone.
    package func isDue(
        for row: SigningDomain, origin: (KnownKey) -> KeyOrigin,
        isLost: (SigningDomain.Key) -> Bool
    ) -> Bool {
        if self.deleted.contains(where: { origin($0) == .file }) { return true }
        let known = row.keys.map { $0.known(in: self.domain) }
        return self.files.contains { file in
            guard origin(file.key) == .file else { return true }
            guard let index = known.firstIndex(of: file.key) else {
                return !known.contains { $0?.kind == file.key.kind }
            }
            return isLost(row.keys[index])
        }
    }

    /// - Parameter entry: returns the row's entry for a file's key, with a usable private key.
    package func change(
        _ row: SigningDomain, at now: WallTime, origin: (KnownKey) -> KeyOrigin,
        entry: (KnownKey) throws -> SigningDomain.Key
    ) rethrows -> Change {
        var entries: [KnownKey: SigningDomain.Key] = [:]
        for key in row.keys {
            guard let known = key.known(in: self.domain), origin(known) == .file else { continue }
            entries[known] = key
        }
        let commands = row.keysFromCommands(besides: Array(entries.values))
        var change = Change(row: row)
        change.removed = self.deleted.filter { origin($0) == .file }
        for key in change.removed { entries[key] = nil }
        for file in self.files {
            let key = file.key
            var fresh = try entry(key)
            fresh.isNext = false
            // A stored key keeps its age, so a new copy of an old file does not sign again.
            if entries[key] == nil { fresh.created = file.time }
            entries[key] = fresh
        }
        var order = DatedKey.newestFirst(entries.map { DatedKey($0.key, time: $0.value.created) })
            .map(\.key)
        while order.count > max(0, SigningDomain.keysMax - 2 * commands.count) {
            let oldest = order.lastIndex { entries[$0]?.isConfirmed != true } ?? order.count - 1
            change.surplus.append(order.remove(at: oldest))
        }
        change.added = order.filter { origin($0) != .file }
        change.row.arrange(files: order.compactMap { entries[$0] }, commands: commands, at: now)
        return change
    }
}

extension SigningDomain.Key {
    private static let spareBit: UInt8 = 0x80

    var isSpare: Bool {
        get { self.kind & Self.spareBit != 0 }
        set { self.kind = newValue ? self.kind | Self.spareBit : self.kind & ~Self.spareBit }
    }

    fileprivate func isSame(as other: Self) -> Bool {
        self.selector == other.selector && self.publicKey == other.publicKey
    }
}

extension SigningDomain {
    /// Spare copies count only beside keys from files. Without those, they are out of date.
    fileprivate func keysFromCommands(besides files: [Key]) -> [Key] {
        var commands = self.keys.filter { !$0.isSpare && !files.contains($0) }
        guard !files.isEmpty else { return commands }
        for var key in self.keys where key.isSpare && !commands.contains(where: key.isSame) {
            key.isSpare = false
            commands.append(key)
        }
        return commands
    }

    fileprivate mutating func arrange(files: [Key], commands: [Key], at now: WallTime) {
        var keys = files + commands.filter { !files.contains(where: $0.isSame) }
        for var key in commands where !files.isEmpty {
            key.isSpare = true
            keys.append(key)
        }
        self.retire(at: now) { !keys.contains(where: $0.isSame) }
        self.retired.removeAll { old in keys.contains { $0.selector == old.selector } }
        self.keys = keys
    }
}
