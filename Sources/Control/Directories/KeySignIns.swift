// KeySignIns.swift - accounts' keys as SMTP sign-ins: the id is the user, the secret the password.
//
// Cost      PLAIN and LOGIN take one SHA-256, and no seal key. SCRAM needs the sealed secret, and
//           about a millisecond for a key's first use on each node.
// See       Docs/Internals/Access.md#accounts.

import API
import Cluster
import MailPolicy
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Synchronization
import Tables

final class KeySignIns: Sendable {
    /// The least that RFC 7677 allows. A secret of 238 random bits needs no work factor.
    private static let iterations = 4096

    private let node: NodeAccess
    private let keys: APIKeyDirectory
    private let accounts: ClusterAccounts
    /// By the key's id, which never gets another secret.
    private let verifiers = Mutex<[String: String]>([:])

    init(_ node: NodeAccess, _ keys: APIKeyDirectory, _ accounts: ClusterAccounts) {
        (self.node, self.keys, self.accounts) = (node, keys, accounts)
    }

    var mayExist: Bool { self.accounts.hasCustomers || self.keys.hasAccountKeys }

    func key(_ id: String) -> SignInKey? {
        guard KeyToken.isID(id), let key = self.keys[id],
            key.state(at: SystemClock.wallTime()) == .active,
            Role(rawValue: key.role)?.isForAccounts == true,
            self.accounts.account(named: key.account) != nil
        else { return nil }
        return SignInKey(
            KeyIdentity(name: key.name, id: key.id), account: key.account, isTest: key.isTest,
            stream: key.stream, networks: key.networks, hash: key.hash)
    }

    /// The prefix is enough for a token, which may be cut off, or belong to a removed key.
    func isOfKey(_ text: String) -> Bool {
        text.contains(KeyToken.prefix + "PH") || self.keys.hasKey(withSecret: text)
    }

    func noteUse(of id: String) { self.keys.uses.note(id) }

    func verifier(of id: String) -> StoredPassword {
        guard let key = self.keys[id], let sealed = key.secret else { return .none }
        if let known = self.verifiers.withLock({ $0[id] }) { return .hash(known) }
        // The status already tells the operator which seal key is missing.
        guard let secret = try? self.node.seal.open(sealed, for: APIKey.table, key.key),
            let text = ScramVerifier(
                password: secret, salt: Array(id.utf8), iterations: Self.iterations)?.text
        else { return .sealed }
        self.verifiers.withLock {
            if $0.count >= APIKey.table.rowsMax { $0 = [:] }
            $0[id] = text
        }
        return .hash(text)
    }
}
