// Authentication.swift - identifies the caller of an HTTP request, and checks its permission.
//
// Applications, people in a browser and commands on the node all use one API, but prove their
// identity differently. This check runs before the handler, and uses the first credential that the
// request presents:
//
// 1. the admin token from the settings;
// 2. an API key, which is a bearer token that begins with `phk_`;
// 3. a person whom a reverse proxy has signed in (SingleSignOn.swift);
// 4. the Unix user of a local connection, as the kernel reports it.
//
// The port for applications accepts only API keys. The Unix user is trusted on the admin socket,
// and on a loopback port that has no admin token. It is never trusted if the request shows signs of
// a proxy, because the kernel would report the proxy's user. A proxy need not show any sign. So
// once operators have API keys or single sign-on, which suggests that the port may be published,
// only root and the relay's user may send without a key.
//
// A request with an unknown token gets 401, even if its user would be trusted without one. For
// example, if root pastes only half of a read-only key, the request does not get root's rights.
//
// The check normally reads only the request's header. If the route imitates another product's
// signed API (a `Dialect`), the check also reads the body and verifies the signature before the
// key's role, so that no handler can omit the signature. The lookup of an API key waits for the
// node's event loop only if this node does not know the key or its account yet.
//
// See       Docs/Internals/Access.md#permissions.

import API
import Directories
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore
import Networking
import Primitives
import QueueModel
import Settings
import Synchronization

struct Authentication {
    let permission: Permission
    let isForAccounts: Bool
    let isForPlatforms: Bool
    let node: any AdminNode  // `any`: tests have their own
    let port: PortState
    /// The path of the endpoint as it is declared, or empty if the request matches no endpoint.
    var path = ""

    var singleSignOn: SingleSignOn { self.port.rules.withLock { $0.singleSignOn } }

    /// Stores the caller's credential in the call, or throws if the caller is refused.
    func admit(_ call: inout Call, in dialect: Dialect?) async throws {
        guard self.permission.audience != .anybody else { return }
        guard let dialect else {
            call.context.caller = try await self.caller(of: call.request, call.context)
            return
        }
        let id = try dialect.keyID(call.request)
        if call.rules.isDev, self.node.key(id) == nil {
            let developer = try self.developer(call.request, call.caller, of: Settings.devAccount)
            call.context.caller.accept(developer)
            let body = try await call.body(limit: 2 * call.rules.messageBytes, as: .signed)
            call.signedBody = body
            call.signedBodyHash = "\(Array(body.readableBytesView).hashValue)"
            return
        }
        let key = try await self.key(id, from: call.caller.address)
        call.context.caller.credential = .claimed(key)
        let body = try await call.body(limit: dialect.bodyLimit(call, key), as: .signed)
        do {
            call.signedBodyHash = try await dialect.verify(call, key, body)
        } catch {
            try self.countFailure(of: call.caller.address)
            throw error
        }
        call.context.caller.accept(.key(key))
        call.signedBody = body
        try call.checkKey()
        try self.checkNetwork(of: key, call.request, call.caller)
        self.node.noteUse(ofKey: key.id)
        try await self.authorize(call.caller)
    }

    func caller(of request: Request, _ context: CallContext) async throws -> Caller {
        var caller = context.caller
        if case .unixDomainSocket = caller.server {
            let channel = context.channel
            caller.socketUser = try await channel.eventLoop.submit {
                AdminSocket.permittedUser(of: channel)
            }.get()
        }
        caller.accept(try await self.credential(of: request, caller))
        if caller.credential == .localUser {
            caller.mayAnyUserSend =
                !self.node.hasOperatorKeys && self.singleSignOn.settings.proxies.isEmpty
        }
        if caller.person != nil {
            caller.proxied = self.singleSignOn.client(of: request, from: caller)
        }
        try await self.authorize(caller)
        return caller
    }

    private func credential(
        of request: Request, _ caller: Caller
    ) async throws(APIError) -> Caller.Credential {
        let (field, bearer) = (request.headers[.authorization], request.bearer)
        let (token, isDev) = self.port.rules.withLock { ($0.token, $0.isDev) }
        if isDev, request.keyID.flatMap(self.node.key) == nil {
            return try self.developer(request, caller, of: nil)
        }
        if self.port.kind == .admin, let token, let bearer,
            Self.isEqualInConstantTime(Array(bearer.utf8), token)
        {
            return .token
        }
        if let token = bearer.flatMap({ KeyToken($0) }) {
            let key = try await self.key(token.id, from: caller.address)
            guard key.has(secret: token.secret) else {
                if self.port.kind == .api { try self.countFailure(of: caller.address) }
                throw Self.wrongKey
            }
            try self.node.check(key)
            try self.checkNetwork(of: key, request, caller)
            self.node.noteUse(ofKey: key.id)
            return .key(key)
        }
        guard field?.contains(KeyToken.prefix) != true else {
            throw APIError(.unauthorized, "the key's token is incomplete, or has other text in it")
        }
        guard self.port.kind == .admin else {
            throw APIError(.unauthorized, "send an account's key as Authorization: Bearer phk_…")
        }
        let singleSignOn = self.singleSignOn
        if singleSignOn.isClaimed(by: request.headers) {
            return .person(try singleSignOn.person(of: request, from: caller))
        }
        let fault = "\(token == nil ? "the key" : "the key or the admin token") is missing or wrong"
        guard !caller.isTunneled, !request.showsProxy else {
            throw APIError(.unauthorized, "\(fault); a request through a proxy always needs one")
        }
        guard token == nil && self.port.isOnLoopback || caller.socketUser != nil else {
            throw APIError(.unauthorized, fault)
        }
        guard field == nil else {
            throw APIError(.unauthorized, "\(fault); send a valid one, or no Authorization field")
        }
        try Self.refuseBrowser(request)
        try self.refuseForeignHost(request)
        return .localUser
    }

    private static var wrongKey: APIError {
        APIError(.unauthorized, "the key is wrong, or of another cluster")
    }

    private func key(_ id: String, from address: IPAddress?) async throws(APIError) -> APIKey {
        if let key = self.node.key(id) {
            // This node may have the key in its log, and not have applied its account yet.
            let isEarly =
                !key.account.isEmpty && key.revokedAt == nil
                && !self.node.keeps(account: key.account)
            if isEarly { _ = try await self.search(id, for: address) }
            return key
        }
        guard KeyToken.isID(id), let key = try await self.search(id, for: address) else {
            throw Self.wrongKey
        }
        return key
    }

    private func countFailure(of address: IPAddress?) throws(APIError) {
        let now = SystemClock.bootTime()
        if let wait = self.port.failures.withLock({ $0.search(by: address, now: now) }) {
            throw APIError(.busy, "too many unknown keys come from this address", retryAfter: wait)
        }
    }

    private func search(_ id: String, for address: IPAddress?) async throws(APIError) -> APIKey? {
        try self.countFailure(of: address)
        do {
            return try await self.node.searchKey(id)
        } catch {
            switch error {
            case .tooManySearches: throw APIError(.busy, "too many unknown keys; try again")
            case .noLeader:
                throw APIError(
                    .noQuorum,
                    "this node does not know the key, and has no leader to ask; try another node")
            }
        }
    }

    private func authorize(_ caller: Caller) async throws(APIError) {
        // `developer` has checked this caller's rights.
        if case .developer = caller.credential { return }
        if self.port.kind == .api, caller.account == nil {
            throw APIError(
                .unauthorized, "this port takes only accounts' keys, and this key has no account")
        }
        if caller.platform != nil, self.isForPlatforms { return }
        if caller.account != nil, !self.isForAccounts {
            let owner = caller.platform == nil ? "an account's" : "a platform's"
            throw APIError(.forbidden, "this is for operators, and this key is \(owner)")
        }
        if await caller.has(self.permission) { return }
        if let person = caller.person {
            let roles = person.roles.map(\.rawValue).joined(separator: " and ")
            let needed = Settings.SSO.roleNames
                .filter { Role(rawValue: $0)?.has(self.permission) == true }.joined(separator: ", ")
            throw APIError(
                .forbidden, "\(person.name) has the role \(roles); this is for: \(needed)")
        }
        guard let key = caller.key else {
            if self.permission == .send {
                throw APIError(
                    .unauthorized,
                    "only root and the relay's own user may send without a key, because this "
                        + "relay has an operator's key or single sign-on; use a key, or sendmail")
            }
            throw APIError(
                .forbidden,
                "without a key or admin.token_file this is for root and the relay's own user only")
        }
        let needed = Role.all(with: self.permission)
            .filter { caller.account == nil ? !$0.isForAccounts : $0.mayHaveAccount }
            .filter { $0 != .platform }.map(\.rawValue).joined(separator: ", ")
        throw APIError(
            .forbidden, "the key \(key.name) has the role \(key.role); this is for: \(needed)")
    }

    /// Logs a refusal. The line has nothing that the client has sent, except a key's id and the
    /// names that a verified proxy has given.
    func log(_ refusal: APIError, _ request: Request, _ context: CallContext) {
        let (address, now) = (context.caller.address, SystemClock.bootTime())
        // A local program that has lost its right to send must be visible to the operator.
        let isLocalSender =
            self.permission == .send && self.port.kind == .admin && address?.isLoopback == true
        guard
            isLocalSender || request.headers[.authorization] != nil
                || self.singleSignOn.isClaimed(by: request.headers),
            self.port.failures.withLock({ $0.mayLog(address, now: now) })
        else { return }
        self.port.logger.warning(
            "an HTTP request is refused",
            metadata: [
                "client": "\(context.caller.text)", "reason": "\(refusal.reason)",
                "key": "\(request.keyID ?? "-")",
                "endpoint": "\(context.endpointPath ?? "-")",
            ])
    }

    /// Without a token, the account of the operator's browser is the only credential, and every
    /// web page can use it. So browsers may only read, and only from our own page. They send Origin
    /// with each POST and with each request whose answer a foreign script could read.
    private static func refuseBrowser(_ request: Request) throws(APIError) {
        guard request.headers[.origin] == nil, !request.isFromOtherSite else {
            throw APIError(
                .forbidden, "without a key or admin.token_file, only our own page may read")
        }
    }

    /// Prevents DNS rebinding: a remote web page can reach loopback through a local browser, but
    /// sends its own name in Host.
    func refuseForeignHost(_ request: Request) throws(APIError) {
        var host = (request.head.authority ?? "")[...]
        if let colon = host.lastIndex(of: ":"), !host[colon...].contains("]") {
            host = host[..<colon]
        }
        if host.hasPrefix("[") && host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        let (isDev, others) = self.port.rules.withLock { ($0.isDev, $0.devHosts) }
        if others.contains((host.last == "." ? host.dropLast() : host).lowercased()) { return }
        guard host == "localhost" || host == self.port.hostname || IPAddress(host) != nil else {
            if isDev {
                throw .invalid("to use this host name, start posthouse dev with --host NAME")
            }
            throw .invalid("Host is neither an address, localhost nor the node's host name")
        }
    }

    /// Timing reveals only whether the lengths differ.
    static func isEqualInConstantTime(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        guard a.count == b.count else { return false }
        var difference: UInt8 = 0
        for index in a.indices { difference |= a[index] ^ b[index] }
        return difference == 0
    }
}

extension Request {
    var bearer: Substring? {
        // The scheme is case-insensitive (RFC 9110 §11.1).
        let words = (self.headers[.authorization] ?? "").split(separator: " ")
        return words.count == 2 && words[0].lowercased() == "bearer" ? words[1] : nil
    }

    /// The key id that the bearer token claims. The id is not verified.
    var keyID: String? { self.bearer.flatMap { KeyToken($0) }?.id }

    var isFromOtherSite: Bool {
        let site = self.headers[named: "Sec-Fetch-Site"] ?? "none"
        return site != "none" && site != "same-origin"
    }

    /// Whether any header field suggests a proxy, even one that does not name the proxy's client.
    var showsProxy: Bool {
        self.isForwarded
            || self.headers.contains { field in
                let name = field.name.canonicalName
                return Self.proxyFieldPrefixes.contains { name.hasPrefix($0) }
            }
    }

    private static let proxyFieldPrefixes = [
        "x-forwarded-", "x-original-", "x-envoy-", "x-client-ip", "true-client-ip",
        "cf-connecting-ip", "cdn-loop",
    ]

    /// Whether the request says that a proxy has passed it on for another client.
    var isForwarded: Bool {
        ["Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"].contains {
            self.headers[named: $0] != nil
        }
    }
}
