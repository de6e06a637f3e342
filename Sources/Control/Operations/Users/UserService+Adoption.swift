// UserService+Adoption.swift - moves the users of `relay.users` into rows, with their passwords.
//
// Order     1 The rows are stored. They have no effect yet, since the file wins. 2 All reachable
//           nodes get the seal key. 3 Each user gets an `AdoptedObject`, and from then on counts
//           from no file, even after the user's row has been removed.

package import API
import Cluster
import Directories
import Networking
import OpenSSL
import QueueModel
import SMTP
import Settings
import SettingsFiles
import Tables

package struct AdoptableUsers: AdoptableInput {
    private let config: ConfigService
    private var node: NodeAccess { self.config.node }

    package init(_ config: ConfigService) { self.config = config }

    package func adoptable(again: Bool) async throws -> ConfigChangeDocument.Adopted {
        let names = try await self.users(again: again).names
        var list = ConfigChangeDocument.Adopted()
        list.kind = AdoptedObject.Kind.user.rawValue
        list.count = names.count
        list.names = Array(names.prefix(SettingsStatus.namesMax))
        return list
    }

    package func adopt(again: Bool) async throws {
        let (names, file) = try await self.users(again: again)
        guard !names.isEmpty else { return }
        let keyring = try await self.node.seal.keyring()
        let users: [ClusterUser] = names.map { name in
            var user = ClusterUser(
                name: name, hash: file.hash(of: name) ?? "", isAdopted: true, sealedWith: keyring)
            user.stream = file.stream(of: name).flatMap { StreamMark(label: $0.rawValue) }
            return user
        }
        try await self.node.tables.putInSlices(users)
        _ = await self.node.seal.holders(awaitsPeers: true)
        let records = names.map {
            AdoptedObject(.user, $0, digest: Self.digest(of: file.hash(of: $0) ?? ""))
        }
        try await self.node.tables.putInSlices(records)
    }

    /// The hash has a random salt, so its digest does not help to guess the password.
    private static func digest(of hash: String) -> UInt64 { SHA256.digest(Array(hash.utf8)).a }

    /// An adopted user's line has no effect, so a new password there would leave the old one valid.
    func refuseEdits(in submission: FileProposal, since present: SettingsBundle) async throws {
        let edited = await BlockingWork.run { submission.editedUsers(since: present) }
        guard !edited.isEmpty else { return }
        let adopted = try await self.node.readRows(AdoptedObject.self)
        for user in edited {
            guard let record = adopted[AdoptedObject.key(.user, ClusterUsers.canonical(user.name))],
                record.digest != Self.digest(of: user.hash)
            else { continue }
            let fault = user.place.fault(
                "config adopt has handed the user \(user.name) over to the commands",
                "delete this line, and set the password with posthouse user add --cluster")
            throw SettingsFaults(path: submission.files.path, faults: [fault])
        }
    }

    package func adoptionWarnings(again: Bool) async throws -> [String] {
        let (names, file) = try await self.users(again: again)
        guard !names.isEmpty else { return [] }
        let rows = try await self.node.readRows(ClusterUser.self)
        let known = Set(rows.all().map { $0.name.lowercased() })
        let replaced = names.filter { rows[RowKey($0)]?.isAdopted == false }
        let alike = names.filter { rows[RowKey($0)] == nil && known.contains($0.lowercased()) }
        let unusable = names.filter { !PasswordHash.isValid(file.hash(of: $0) ?? "") }
        return [
            (unusable, "these users cannot authenticate until they get a new password"),
            (replaced, "the file's passwords replace those that the cluster has for"),
            (
                alike,
                "these differ from users of the cluster only in case, and become further users"
            ),
        ].filter { !$0.0.isEmpty }.map { "\($1): \(SettingsStatus.list($0))" }
            + ["before you delete a node's file of users, take relay.users out of its settings"]
    }

    /// A repeat must not bring back a user that was removed or changed since.
    private func users(again: Bool) async throws -> (names: [String], file: UserFile) {
        let file = try await SignInSettings(self.config.settings).file()
        let adopted = try await self.node.readRows(AdoptedObject.self)
        let rows = try await self.node.readRows(ClusterUser.self)
        let names = file.names.map(ClusterUsers.canonical).filter { name in
            guard adopted[AdoptedObject.key(.user, name)] != nil else { return true }
            guard again, let user = rows[RowKey(name)], user.isAdopted else { return false }
            return self.node.seal.fault(opening: user.hash, of: user) == .lost
        }
        return (names, file)
    }
}
