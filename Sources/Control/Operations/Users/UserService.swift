// UserService.swift - lists the users, and changes those that the cluster keeps.
//
// Rule      a user of a node's file wins there, unless it was adopted. It cannot be changed here.
// See       Docs/Internals/Reception.md#smtp-auth.

package import API
package import Cluster
package import Directories
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import SMTP
package import Settings
import SettingsFiles
import Synchronization
import Tables

extension PeerTopic {
    fileprivate static let userInFile = PeerTopic("users.file")
}

/// What decides on this node whether the cluster's users can sign in.
struct SignInSettings: Sendable {
    /// `relay.users`, as the operator wrote it.
    let path: String
    /// The name under which this node reads the cluster's copy of that file.
    private let name: String
    /// Why they cannot.
    let warnings: [String]

    init(_ settings: Settings) {
        self.name = settings.relay.users
        self.path = settings.withPaths(settings.relay.users)
        var warnings: [String] = []
        if settings.relay.dovecot != nil {
            warnings.append("this node asks only Dovecot; remove relay.auth to use these users")
        }
        if settings.listeners.allSatisfy({ $0.tls == .off && $0.plainAuthClients.isEmpty }) {
            warnings.append(
                "signing in needs TLS, which no SMTP port of this node has yet; set tls for a "
                    + "listener with posthouse config edit")
        }
        self.warnings = warnings
    }

    /// The file as the cluster has stored it.
    func file() async throws(NodeError) -> UserFile {
        let name = self.name
        let path = self.path
        guard !path.isEmpty else { return UserFile() }
        return try await BlockingWork.run { () -> Result<UserFile, NodeError> in
            do {
                return .success(try UserFile(saved: FileAccess.system.read(name)))
            } catch let fault as UserFileFault {
                return .failure(.conflict("\(path):\(fault.line): \(fault.what); repair that line"))
            } catch {
                let text = (error as? FileAccess.Failure)?.text ?? "cannot be read"
                return .failure(.conflict("relay.users: \(path) \(text)"))
            }
        }.get()
    }
}

extension ClusterUser {
    /// - Parameter written: a hash, perhaps with the further fields of a passwd-file. The row omits
    ///   those fields, unless they are the reason why the user cannot authenticate.
    init(
        name: String, hash written: String, isAdopted: Bool = false, sealedWith keyring: SealKeyring
    ) {
        let name = ClusterUsers.canonical(name)
        // `user list` reports the fault of such a row.
        let kept = (try? PasswordHash.withoutFields(written)) ?? written
        let hash = UserFile.isValid(hash: kept) ? kept : "!"
        self.init(
            name: name, hash: keyring.seal(Array(hash.utf8), for: Self.table, RowKey(name)),
            allowsScram: ScramVerifier(text: hash) != nil, isAdopted: isAdopted,
            changed: SystemClock.wallTime())
    }
}

package final class UserService: Sendable {

    let node: NodeAccess
    let users: ClusterUsers
    private let configuration: Mutex<SignInSettings>

    package init(_ node: NodeAccess, _ settings: Settings, users: ClusterUsers) {
        self.node = node
        self.users = users
        self.configuration = Mutex(SignInSettings(settings))
        self.serveUserFiles()
    }

    package func use(_ settings: Settings) {
        let fresh = SignInSettings(settings)
        self.configuration.withLock { $0 = fresh }
    }

    var signIn: SignInSettings { self.configuration.withLock { $0 } }

    package func listUsers(_ query: UserQuery) async throws -> UsersDocument {
        let settings = self.signIn
        let file = try await settings.file()
        _ = await self.node.tryReadBarrier()
        let rows = try await self.node.lastKnownRows(ClusterUser.self)
        let limit = query.limit ?? UserQuery.usualLimit
        let after = query.after.map { RowKey($0) }
        var names = query.name.map { [ClusterUsers.canonical($0)] } ?? []
        if query.name == nil {
            names = file.names.map(ClusterUsers.canonical)
            names += rows.first(limit + 1, after: after).map(\.name)
        }
        let sorted = Set(names).map { (name: $0, key: RowKey($0)) }
            .filter { entry in after.map { $0 < entry.key } ?? true }.sorted { $0.key < $1.key }
        var answer = UsersDocument()
        (answer.file, answer.warnings) = (settings.path.nilIfEmpty, settings.warnings)
        for (name, key) in sorted.prefix(limit) {
            var (entry, own) = (UsersDocument.Entry(), file.hash(of: name))
            if own != nil, self.users.isAdopted(name) {
                answer.adopted.append(name)
                own = nil
            }
            entry.name = name
            if let own {
                (entry.source, entry.allowsScram) = ("file", ScramVerifier(text: own) != nil)
                entry.hashFault = PasswordHash.fault(of: own)?.text
                entry.hidesCluster = rows[key] != nil
                entry.stream = file.stream(of: name)?.rawValue
            } else if let row = rows[key] {
                (entry.source, entry.allowsScram) = ("cluster", row.allowsScram)
                entry.changed = row.changed.rfc3339
                let hash = self.users.hash(of: row)
                entry.isUsable = hash != nil
                entry.hashFault = hash.flatMap(PasswordHash.fault)?.text
                entry.stream = row.stream?.label
            } else {
                continue
            }
            answer.users.append(entry)
        }
        answer.next = sorted.count > limit ? sorted[limit - 1].name : nil
        return answer
    }

    /// Adds a user, or changes the password.
    func putUser(
        _ name: String, _ request: UserRequest, audit: AuditRow
    ) async throws -> UserChangeDocument {
        guard UserFile.isValid(name: name) else {
            throw APIError.invalid("name takes \(UserFile.nameRule)")
        }
        let hash = try await Self.hash(request)
        let keyring = try await self.node.seal.keyring()
        let doubts = try await self.refuseIfInFile(name)
        var user = ClusterUser(name: name, hash: hash, sealedWith: keyring)
        if let text = request.stream {
            user.stream = try self.stream(text)
        } else {
            // Another node may just have set the stream, which a new password must not remove.
            _ = await self.node.tryReadBarrier()
            user.stream = self.users.stream(of: name)
        }
        var answer = UserChangeDocument()
        answer.name = user.name
        let isNew = self.users.password(of: name) == .none
        // The operator means that user, whose old password would go on working.
        if isNew, let other = self.users.users(namedLike: name).first {
            throw APIError.invalid(
                "the name differs from user \(other) only in case; give that name, or remove it")
        }
        answer.action = isNew ? "added" : "changed"
        answer.warnings = self.signIn.warnings
        try await self.node.tables.commit(TableBatch(put: user), audit: audit)
        answer.warnings += await self.waitUntilPeersApply(doubts)
        return answer
    }

    func setStream(_ text: String, of name: String, audit: AuditRow) async throws
        -> UserChangeDocument
    {
        let stream = try self.stream(text)
        try await self.node.awaitCurrentState()
        let doubts = try await self.refuseIfInFile(name)
        let key = RowKey(ClusterUsers.canonical(name))
        guard let found = try await self.node.tables.row(ClusterUser.self, key) else {
            throw APIError(.noSuchUser, "the cluster has no user \(name.debugDescription)")
        }
        var user = found.row
        user.stream = stream
        // The condition keeps this change from restoring a password that has just been replaced.
        let batch = TableBatch(replacing: found, with: user)
        try await self.node.tables.commit(batch, audit: audit)
        var answer = UserChangeDocument()
        answer.name = user.name
        answer.action = "changed"
        answer.warnings = await self.waitUntilPeersApply(doubts)
        return answer
    }

    private func stream(_ text: String) throws -> StreamMark? {
        guard text.lowercased() != UserRequest.noStream else { return nil }
        guard let stream = StreamMark(label: text) else {
            throw APIError.invalid("stream takes transactional, bulk or \(UserRequest.noStream)")
        }
        return stream
    }

    func removeUser(_ name: String, audit: AuditRow) async throws -> UserChangeDocument {
        try await self.node.awaitCurrentState()
        let doubts = try await self.refuseIfInFile(name)
        var answer = UserChangeDocument()
        (answer.name, answer.action) = (ClusterUsers.canonical(name), "removed")
        guard self.users.password(of: name) != .none else {
            throw APIError(.noSuchUser, "the cluster has no user \(name.debugDescription)")
        }
        var batch = TableBatch()
        batch.delete(ClusterUser.self, RowKey(answer.name))
        try await self.node.tables.commit(batch, audit: audit)
        answer.warnings = await self.waitUntilPeersApply(doubts)
        return answer
    }

    /// Waits until all nodes obey, and names those that do not yet.
    private func waitUntilPeersApply(_ unasked: [NodeName]) async -> [String] {
        Set(await self.node.waitUntilPeersApply() + unasked).sorted().map {
            "\($0) has not confirmed it; it obeys once it catches up, unless its file has this user"
        }
    }

    /// Tells peers the path of this node's file, if that has the name which they ask for.
    func serveUserFiles() {
        self.node.serve(.userInFile) { [weak self] request in
            guard let settings = self?.signIn else { return [] }
            // A file that cannot be read is reported by this node's next reload.
            let file = try? await settings.file()
            let name = request.bytes.utf8Text
            return file?.hash(of: name) == nil ? [] : Array(settings.path.utf8)
        }
    }

    /// The users file wins over the cluster's users. This node may not have loaded the newest file
    /// yet, so all nodes are asked.
    ///
    /// - Returns: the nodes that have not answered.
    private func refuseIfInFile(_ name: String) async throws(APIError) -> [NodeName] {
        guard !self.users.isAdopted(name) else { return [] }
        let answers = await self.node.askMembers(
            .userInFile, Array(name.utf8), timeout: .seconds(1))
        let places = answers.compactMap { _, answer -> String? in
            guard case .success(let path) = answer, !path.isEmpty else { return nil }
            return path.utf8Text
        }.withoutDuplicates
        guard !places.isEmpty else {
            return answers.filter { $0.answer != .success([]) }.map(\.node)
        }
        throw APIError(
            .fromFile,
            "user \(name) comes from \(places.joined(separator: ", ")); change it there, or move "
                + "the file's users into the cluster with posthouse config adopt")
    }

    private static func hash(_ request: UserRequest) async throws(APIError) -> String {
        switch (request.password, request.hash) {
        case (let password?, nil):
            guard !password.utf8.contains(0) else {
                throw .invalid("password has a NUL, which no SMTP client can send")
            }
            let hash = await BlockingWork.run {
                PasswordHash.make(Array(password.utf8), scheme: .scram)
            }
            guard let hash else {
                throw .invalid("password takes 1 … \(PasswordHash.longestPasswordBytes) bytes")
            }
            return hash
        case (nil, let hash?):
            if let fault = PasswordHash.fault(of: hash) { throw .invalid(fault.text) }
            return hash
        case _: throw .invalid("give either password or hash")
        }
    }
}
