// KeyRoutes.swift - makes, lists, changes and revokes keys, and tells a caller its own rights.

import API
import Cluster
import Directories
package import HTTPServer
import Logging
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Tables

extension RouteList<KeyService> {
    package static var keys: Self {
        var routes = Self()
        routes.add(API.showCaller) { _, call, _ in await CallerDocument(call) }
        routes.add(API.createKey) { service, call, input in
            try await service.createKey(call, input.body)
        }
        routes.add(API.listKeys) { service, call, input in
            try await service.listKeys(call, input.query)
        }
        routes.add(API.updateKey) { service, call, input in
            try await service.updateKey(call, input.parameters.id, input.body)
        }
        routes.add(API.revokeKey) { service, call, input in
            let (id, isStolen) = (input.parameters.id, input.query.isStolen == true)
            if isStolen, let answer = try await service.disableWebhooks(call, ofForgotten: id) {
                return answer
            }
            return try await service.revokeKey(call, id, isStolen: isStolen)
        }
        return routes
    }
}

extension KeyService {
    fileprivate func listKeys(_ call: Call, _ query: KeysQuery) async throws -> KeysDocument {
        let (account, limit) = (
            try call.account(named: query.account), query.limit ?? KeysQuery.usualLimit
        )
        guard account == nil || query.isOnlyOperators != true else {
            throw APIError.invalid("operators cannot be asked of an account")
        }
        _ = await self.node.tryReadBarrier()
        let keys: [APIKey], hasMore: Bool
        if let account = query.isOnlyOperators == true ? "" : account {
            let rest = try await self.keys(of: account.lowercased(), for: call).filter {
                $0.id > query.after ?? "" && ($0.isTest || !call.reachesOnlyTestData)
            }
            (keys, hasMore) = (Array(rest.prefix(limit)), rest.count > limit)
        } else {
            let page = try await self.node.tables.page(
                APIKey.self, after: query.after.map { RowKey($0) }, limit: limit)
            (keys, hasMore) = (page.rows.map(\.row), page.next != nil)
        }
        var answer = KeysDocument()
        answer.keys = keys.map { self.document(of: self.keys[$0.id] ?? $0, for: call.account) }
        answer.next = hasMore ? keys.last?.id : nil
        return answer
    }

    /// A platform has the keys of all its accounts.
    private func keys(of owner: String, for call: Call) async throws -> [APIKey] {
        guard call.wholePlatform != nil else { return self.keys.all(of: owner) }
        guard let scope = call.listedAccounts else { throw NodeError.noSuchAccount(owner) }
        return try await self.node.lastKnownRows(APIKey.self).all().filter {
            scope.lists($0.account)
        }
    }

    /// An account does not learn the names of operators.
    func document(of key: APIKey, for account: String?) -> KeyDocument {
        var document = KeyDocument(key)
        document.lastUsed = self.keys.uses[key.id]?.rfc3339
        guard account != nil else { return document }
        let maker = key.createdBy.split(separator: " ").last.map { String($0.dropLast()) } ?? ""
        if self.keys[maker]?.account != key.account { document.createdBy = "operator" }
        return document
    }

    /// The ended keys that make room for the new one.
    private func room(_ call: Call, in account: String) async throws -> [String] {
        try await self.node.awaitCurrentState()
        guard self.accounts.row(account) != nil else {
            throw APIError(
                .noSuchAccount,
                "the cluster keeps no account \(account.debugDescription); see "
                    + "posthouse account create"
            )
        }
        return try self.roomForKey(of: account, isOwnRequest: call.account != nil)
    }

    private func stream(of request: KeyRequest) throws(APIError) -> StreamMark? {
        guard let text = request.stream else { return nil }
        guard let stream = StreamMark(label: text) else {
            throw APIError.invalid("stream takes \(StreamMark.rule)")
        }
        return stream
    }

    fileprivate func createKey(_ call: Call, _ given: KeyRequest) async throws -> NewKeyDocument {
        let request = try call.narrowed(given)
        let (role, lifetime) = try request.check()
        // Access rules ignore case, so such a key would match the rules for the other key.
        guard self.keys[request.name.uppercased()] == nil else {
            throw APIError.invalid("name is the id of another key; say whose key it is")
        }
        let stream = try self.stream(of: request)
        let networks = try Self.networks(request.networks, grantedBy: call.caller.key)
        let account = request.account ?? ""
        let ended = account.isEmpty ? [] : try await self.room(call, in: account)
        let (token, by) = (KeyToken.random(), await call.caller.name)
        var facts: Logger.Metadata = [
            "id": "\(token.id)", "name": "\(request.name)", "role": "\(role.rawValue)",
        ]
        facts["account"] = request.account.map { .string($0) }
        if !networks.isEmpty {
            facts["networks"] = .string(networks.map(\.description).joined(separator: " "))
        }
        facts["expires"] = lifetime.map { "\((SystemClock.wallTime() + $0).rfc3339)" }
        let key = try await call.audit("key created", facts) { row in
            try await self.createKey(
                token, name: request.name, role: role, lifetime: lifetime, by: by,
                account: account, isTest: request.isTest == true, stream: stream,
                networks: networks, replacing: ended, audit: row)
        }
        // A node that has the key accepts it even if the leader fails the next moment.
        await self.node.waitUntilPeersApply()
        var answer = NewKeyDocument()
        (answer.key, answer.secret, answer.token) = (KeyDocument(key), token.secret, token.text)
        return answer
    }

    /// Returns the key with this id, if the caller may change that key.
    func changeableKey(_ call: Call, _ id: String) async throws -> Versioned<APIKey> {
        // The text is not repeated, since it may be a secret that was given by mistake.
        guard KeyToken.isID(id) else {
            throw APIError(.noSuchKey, "that is not a key's id, which is PH and 18 more characters")
        }
        guard let found = try await self.currentKey(id),
            call.account == nil || call.account == found.row.account
        else {
            throw APIError(.noSuchKey, "no key has the id \(id)")
        }
        try call.checkAccess(isTestData: found.row.isTest)
        return found
    }

    /// Returns the nodes that have not applied a change. An account does not learn their names.
    func unconfirmedNodes(_ call: Call) async -> [String] {
        let nodes = await self.node.waitUntilPeersApply()
        return call.account == nil ? nodes : nodes.map { _ in "a node" }
    }

    fileprivate func revokeKey(_ call: Call, _ id: String, isStolen: Bool) async throws
        -> RevokedKeyDocument
    {
        var key = try await self.changeableKey(call, id).row
        var answer = RevokedKeyDocument()
        answer.wasLastAdmin = self.isLastAdmin(key)
        guard !answer.wasLastAdmin || call.caller.keyID != id else {
            throw APIError(
                .conflict,
                "this is the last admin key, and you are using it; nothing changed. First make "
                    + "another (posthouse key create NAME --role admin), or revoke it as root on a "
                    + "node")
        }
        if key.revokedAt == nil {
            let facts: Logger.Metadata = [
                "id": "\(id)", "name": "\(key.name)", "role": "\(key.role)",
            ]
            key = try await call.audit("key revoked", facts) { [key] row in
                try await self.revoke(key, audit: row)
            }
        } else {
            call.changedNothing()
        }
        answer.key = self.document(of: key, for: call.account)
        // From now on the key can change no webhook, so the search misses none.
        answer.webhooks = try await self.settleWebhooks(call, of: key, isStolen: isStolen)
        answer.versions = await self.versions(call, storedWith: id)
        answer.unconfirmed = await self.unconfirmedNodes(call)
        return answer
    }
}

extension Call {
    /// An account's key gives no more than it has: no other account, no later end, no real mail.
    fileprivate func narrowed(_ given: KeyRequest) throws(APIError) -> KeyRequest {
        var request = given
        request.account = try self.account(named: given.account)?.lowercased()
        guard self.account != nil, let maker = self.caller.key else { return request }
        guard let role = Role(rawValue: given.role), role.mayHaveAccount else {
            throw .invalid("role takes send, manage or support")
        }
        guard Role(rawValue: maker.role)?.includes(role) == true else {
            throw APIError(
                .forbidden, "the role \(given.role) may do more than this key; ask the operator")
        }
        try self.checkAccess(isTestData: given.isTest != false)
        if self.reachesOnlyTestData { request.isTest = true }
        // The keys of its customers must not all end when a platform replaces its own.
        guard self.caller.platform == nil, let end = maker.expiresAt else { return request }
        let rest = (end - SystemClock.wallTime()).inMilliseconds
        guard given.lifetimeMilliseconds ?? 0 <= rest else {
            throw .invalid("expires_in_ms: the key must end by \(end.rfc3339), as its maker does")
        }
        request.lifetimeMilliseconds = given.lifetimeMilliseconds ?? rest
        return request
    }
}

extension KeyRequest {
    func check() throws(APIError) -> (role: Role, lifetime: Duration?) {
        guard self.name.utf8.count <= APIKey.nameBytesMax,
            !self.name.allSatisfy(\.isWhitespace),
            !self.name.hasControlCharacter
        else { throw .invalid("name takes one line of 1 … \(APIKey.nameBytesMax) bytes") }
        guard !KeyToken.isID(self.name), !self.name.contains(KeyToken.prefix) else {
            throw .invalid("name looks like a key's id or token; say whose key it is")
        }
        guard !["root", "token", "cluster"].contains(self.name) else {
            throw .invalid("name is taken: \(self.name) has its own meaning in the audit log")
        }
        guard let role = Role(rawValue: self.role) else {
            throw .invalid("role takes one of \(Role.names)")
        }
        guard self.account?.isEmpty == false ? role.mayHaveAccount : !role.isForAccounts else {
            throw .invalid(
                "the roles send and manage need an account, support may have one, and no other "
                    + "role takes one")
        }
        // An unset variable in a script must not give a key for all accounts.
        guard role != .support || self.account != "" else { throw .invalid("account is empty") }
        guard role != .platform || AccountService.isName(self.name.lowercased()) else {
            throw .invalid("name is the platform's, and takes 1 to 63 of a-z, 0-9, -, _ and .")
        }
        guard role.isForAccounts || self.isTest != true else {
            throw .invalid("test is for an account's key with the role send or manage")
        }
        let lifetime = self.lifetimeMilliseconds.map { Duration.milliseconds($0) }
        guard lifetime.map(APIKey.lifetimes.contains) ?? true else {
            throw .invalid("a key expires in 1s … 36500d, or never")
        }
        return (role, lifetime)
    }
}

extension KeyDocument {
    fileprivate init(_ key: APIKey) {
        self.init()
        (self.id, self.name, self.role) = (key.id, key.name, key.role)
        (self.account, self.isTest) = (key.account.nilIfEmpty, key.isTest)
        self.stream = key.stream?.label
        self.networks = key.networks.map(\.description)
        self.state = key.state(at: SystemClock.wallTime()).rawValue
        (self.created, self.createdBy) = (key.createdAt.rfc3339, key.createdBy)
        self.isDeclared = key.provenance == .declared && key.revokedAt == nil
        (self.expires, self.revoked) = (key.expiresAt?.rfc3339, key.revokedAt?.rfc3339)
    }
}

extension CallerDocument {
    fileprivate init(_ call: Call) async {
        self.init()
        let caller = call.caller
        self.isDev = call.rules.isDev ? true : nil
        self.name = await caller.who
        (self.keyID, self.expires) = (caller.key?.id, caller.key?.expiresAt?.rfc3339)
        (self.account, self.isTest) = (caller.account, caller.key?.isTest == true)
        if caller.platform != nil { self.account = PlatformGrant.current?.account.name }
        let role = await caller.role
        self.role = role?.rawValue
        self.isSSO = caller.person == nil ? nil : true
        for permission in Permission.allCases {
            let isGranted = await caller.has(permission) || permission.audience == .anybody
            if isGranted { self.permissions.append(permission.rawValue) }
        }
    }
}
