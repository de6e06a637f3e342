// UserAdopter.swift - moves the users of `relay.users` into the cluster, with their passwords.

package import Cluster
import Directories
import OpenSSL
import QueueModel
import SMTP
import Settings
import Tables

struct UserAdopter: Adopter {
    let kind = AdoptedObject.Kind.user

    func objects(in settings: Settings) async throws -> [FileObject] {
        let file = try await SignInSettings(settings).file()
        return file.names.map { name in
            // The hash has a random salt, so its digest does not help to guess the password.
            FileObject(
                name: ClusterUsers.canonical(name), file: settings.relay.users,
                digest: SHA256.digest(Array((file.hash(of: name) ?? "").utf8)).a)
        }
    }

    func store(_ names: [String], from settings: Settings, node: NodeAccess) async throws {
        guard !names.isEmpty else { return }
        let file = try await SignInSettings(settings).file()
        let keyring = try await node.seal.keyring()
        let users: [ClusterUser] = try names.map { name in
            guard let hash = file.hash(of: name) else {
                throw NodeError.conflict("\(settings.relay.users) has just changed; try again")
            }
            var user = ClusterUser(name: name, hash: hash, isAdopted: true, sealedWith: keyring)
            user.stream = file.stream(of: name).flatMap { StreamMark(label: $0.rawValue) }
            return user
        }
        try await node.tables.putInSlices(users)
    }

    func warnings(_ names: [String], from settings: Settings, node: NodeAccess) async throws
        -> [String]
    {
        let rows = try await node.readRows(ClusterUser.self)
        let known = Set(rows.all().map { $0.name.lowercased() })
        let replaced = names.filter { rows[RowKey($0)]?.isAdopted == false }
        let alike = names.filter { rows[RowKey($0)] == nil && known.contains($0.lowercased()) }
        let file = try await SignInSettings(settings).file()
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

    func repeatable(_ names: [String], node: NodeAccess) async throws -> [String] {
        let rows = try await node.readRows(ClusterUser.self)
        return names.filter { name in
            guard let user = rows[RowKey(name)], user.isAdopted else { return false }
            return node.seal.fault(opening: user.hash, of: user) == .lost
        }
    }
}

extension UserService {
    /// `any`: each feature has its own type.
    package var adopter: any Adopter { UserAdopter() }
}
