// SignInPolicy.swift - finds the stored password or API key for the name in an SMTP login.
//
// A name can be defined in three places, which are searched in this order: the node's file
// `relay.users`, the cluster's users, and the ids of API keys. A user of the file is skipped once
// `config adopt` has moved it into the cluster. If Dovecot checks the passwords, none of the three
// is used. A reload replaces the policy, while the cluster's users can change at any time.
//
// The response time must not reveal which names exist. So the password of an unknown name is
// checked against the hash of a real user, and the result is discarded. Hashes differ in cost, so a
// keyed digest of the name selects that user, from the file or from the cluster's first 256 users.
// A user whose hash is invalid is treated like an unknown name. All spellings of a known name find
// the same user, so all spellings of an unknown name must also share their time, salt and limits.
//
// For example, Ann's hash takes 3 ms and Bob's takes 300 ms. A login as the unknown user `eve`
// takes one of those two times, and the same one on each attempt, as if `eve` existed.
//
// See Docs/Internals/Reception.md#smtp-auth.

import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization

/// A login is checked against a credential.
struct Credential: Sendable {
    /// The id of an API key has this length, including its prefix.
    private static let keyIDBytes: Int = 20

    let name: String
    let stored: StoredPassword
    let isFromFile: Bool
    /// The first user's hash, from which SCRAM derives the salt of an unknown name.
    var decoy: String?
    /// A valid hash of some user. The password of an unknown name is checked against it, so that
    /// the time of the answer does not tell which users exist.
    var standIn: String?
    /// The name is the id of an account's key.
    var key: SignInKey?

    /// Returns the form that is the same for all spellings of a login name.
    static func folded(_ name: String) -> String {
        String(decoding: (Normalization.nfc(name) ?? name).utf8.map(Syntax.lower), as: UTF8.self)
    }

    var hash: String? { if case .hash(let text) = self.stored { text } else { nil } }

    /// The name under which guesses are counted, which is the same for all its spellings.
    var countedName: String {
        self.stored == .none && self.key == nil ? Self.folded(self.name) : self.name
    }

    /// Tells the log why a login with this credential has failed.
    var objection: String {
        if self.key != nil { return "wrong secret" }
        guard let hash else {
            return self.isMadeUp ? "unknown user" : "the key is unknown or revoked, or may not send"
        }
        return PasswordHash.isValid(hash) ? "wrong password" : "the user's hash is not usable"
    }

    /// The name belongs to no user, and does not look like a `KeyToken`'s id. So a revoked key is
    /// still refused. Otherwise a test key's mail would be delivered as the mail of its network.
    var isMadeUp: Bool {
        self.stored == .none
            && !(self.name.hasPrefix("PH") && self.name.utf8.count == Self.keyIDBytes)
    }
}

final class SignInPolicy: Sendable {
    private static let withScram = AuthOffer(
        AuthOffer.passwords.mechanisms + [ScramExchange.mechanism])

    /// The file is nil if `relay.users` is not set.
    private let file: UserFile?
    /// The key is the name in lower case.
    private let fileNames: [String: [String]]
    private let firstHash: String?
    /// The hashes in the file that a password can match.
    private let validHashes: [String]
    /// These users of the file have hashes that rule out SCRAM. Adopted users are removed lazily.
    private let withoutScram: Mutex<[String]>
    let cluster: (any UserDirectory)?  // existential: the node's, or a test's
    private let hasDovecot: Bool
    /// A client certificate must have one of these names. If this is nil, any name is accepted.
    private let clientNames: DomainPatterns?
    let acceptsProxiedUsers: Bool
    /// No mail can leave, so a key of another cluster is as good as any other login.
    private let isDev: Bool

    /// - Parameter users: the content of `relay.users`; nil if there is no such file.
    init(_ settings: Settings, users: UserFile?, cluster: (any UserDirectory)? = nil) {
        let hashes = users?.users.map(\.hash) ?? []
        self.file = users
        self.fileNames = Dictionary(grouping: users?.names ?? [], by: Credential.folded)
        self.firstHash = hashes.first
        self.validHashes = hashes.filter(PasswordHash.isValid)
        self.withoutScram = Mutex(
            (users?.names ?? []).filter { users?.hash(of: $0).flatMap(ScramVerifier.init) == nil })
        self.hasDovecot = settings.relay.dovecot != nil
        self.cluster = self.hasDovecot ? nil : cluster
        let names = settings.relay.clientNames
        self.clientNames = names.isEmpty ? nil : DomainPatterns(names)
        self.acceptsProxiedUsers = settings.relay.authProxyChecksPasswords
        self.isDev = settings.isDev
    }

    private var clusterHasUsers: Bool { self.cluster?.isEmpty == false }

    private var clusterHasAccounts: Bool { self.cluster?.hasAccounts == true }

    /// AUTH is offered.
    var hasUsers: Bool {
        self.file != nil || self.hasDovecot || self.clusterHasUsers || self.clusterHasAccounts
    }

    /// SCRAM is offered only if all users can use it: clients do not fall back to PLAIN.
    /// Its -PLUS form is not: clients with GNU SASL or Cyrus SASL would choose that, and fail.
    var authOffer: AuthOffer {
        guard self.firstHash != nil || self.clusterHasUsers, self.cluster?.allowsScram != false
        else { return .passwords }
        return self.withoutScram.withLock { names in
            while let last = names.last, self.isAdopted(last) { names.removeLast() }
            return names.isEmpty ? Self.withScram : .passwords
        }
    }

    private func isAdopted(_ name: String) -> Bool { self.cluster?.isAdopted(name) == true }

    /// A name in other capitals stands for a user if it can mean no other one.
    private func lookUp(_ name: String) -> Credential {
        let exact = self.lookUp(exactly: name)
        guard exact.stored == .none, exact.key == nil else { return exact }
        let own = self.fileNames[Credential.folded(name)]?.filter { !self.isAdopted($0) } ?? []
        let similar = Set(own + (self.cluster?.users(namedLike: name) ?? []))
        return similar.only.map(self.lookUp(exactly:)) ?? exact
    }

    private func lookUp(exactly name: String) -> Credential {
        guard let hash = self.file?.hash(of: name), !self.isAdopted(name) else {
            let stored = self.cluster?.password(of: name) ?? .none
            let key = stored == .none ? self.cluster?.key(name) : nil
            return Credential(name: name, stored: stored, isFromFile: false, key: key)
        }
        return Credential(name: name, stored: .hash(hash), isFromFile: true)
    }

    private var decoy: String? { self.cluster?.anyHash ?? self.firstHash }

    func credential(of name: String) -> Credential {
        var credential = self.lookUp(name)
        // A key's secret needs no slow hash, and so no stand-in.
        guard credential.key == nil else { return credential }
        credential.decoy = self.decoy
        let secret = (credential.decoy ?? "") + (self.validHashes.first ?? "")
        credential.standIn = self.standIn(for: name, secret: secret)
        return credential
    }

    /// After a migration, one user's hash may take 3 ms and another's 300 ms. If all unknown names
    /// took the same time, any other time would prove that a user exists. So each name selects a
    /// user's hash, always the same one and on every node, in a way that clients cannot predict.
    private func standIn(for name: String, secret: String) -> String? {
        let folded = Credential.folded(name)
        let digest = HMACSHA256.authenticate(Array(folded.utf8), key: Array(secret.utf8) + [1])
        let count = UInt64(self.validHashes.count)
        let own = count == 0 ? nil : self.validHashes[Int(digest.a % count)]
        let shared = self.cluster?.sampleHash(digest.a).flatMap {
            PasswordHash.isValid($0) ? $0 : nil
        }
        return digest.b.isMultiple(of: 2) ? own ?? shared : shared ?? own
    }

    /// The stream that the user has now, so that a change also reaches open sessions.
    func stream(of credential: Credential) -> StreamMark? {
        guard credential.key == nil else { return nil }
        guard credential.isFromFile else { return self.cluster?.stream(of: credential.name) }
        return self.file?.stream(of: credential.name).flatMap { StreamMark(label: $0.rawValue) }
    }

    /// Returns `credential`, and adds the SCRAM verifier if the credential is an API key.
    func forScram(_ credential: Credential) -> Credential {
        guard credential.key != nil, let cluster = self.cluster else { return credential }
        return Credential(
            name: credential.name, stored: cluster.verifier(ofKey: credential.name),
            isFromFile: false, decoy: self.decoy, key: credential.key)
    }

    /// Whether `relay.auth_accept_any` applies to this login. A client that gives an API key in any
    /// form expects the key's limits, so its mail must not pass as the mail of its network.
    func mayIgnore(_ credential: Credential, password: [UInt8]) -> Bool {
        if self.isDev { return true }
        return credential.isMadeUp && !self.isOfKey(password)
            && !self.isOfKey(Array(credential.name.utf8))
    }

    func isOfKey(_ text: [UInt8]) -> Bool {
        self.cluster?.isOfKey(String(decoding: text, as: UTF8.self)) == true
    }

    /// Whether the name's password is no longer the one in `credential`.
    func hasChanged(_ credential: Credential) -> Bool {
        let now = self.lookUp(credential.name)
        return now.key != credential.key || now.stored != credential.stored
    }

    /// Whether a session that has signed in with `credential` must end at once. After a change of a
    /// file alone, it ends at its session timeout.
    func revokes(_ credential: Credential) -> Bool {
        (!credential.isFromFile || self.isAdopted(credential.name)) && self.hasChanged(credential)
    }

    /// Whether a change that this node has not yet applied could make a wrong password right. With
    /// users in the cluster this holds for all names, so that no answer tells which ones exist.
    func mayBeOutdated(_ credential: Credential) -> Bool {
        !credential.isFromFile || self.clusterHasUsers
    }

    /// Returns the user of a verified client certificate, or nil if the client may not relay.
    func user(of certificate: CertificateInfo) -> String? {
        let names = certificate.names.isEmpty ? [certificate.commonName] : certificate.names
        return names.first { name in
            !name.isEmpty && !name.hasControlCharacter
                && self.clientNames?.contain(name.lowercased()[...]) ?? true
        }
    }
}
