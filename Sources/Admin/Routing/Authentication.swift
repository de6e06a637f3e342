// Authentication.swift - finds out who calls, and whether the caller has a permission.
//
// Order     runs before anything of the request but its header is read.
// Never     asks the node: a stranger learns nothing about the cluster, and costs its loop nothing.
// See       Docs/Internals/Endpoints.md.

import AdminAPI
import Glibc
import HTTPTypes
import Hummingbird
import HummingbirdCore
import NIOCore
import Networking
import Primitives
import Synchronization

struct Authentication: RouterMiddleware {
    let permission: Permission
    let port: PortState

    func handle(
        _ request: Request, context: CallContext,
        next: (Request, CallContext) async throws -> Response
    ) async throws -> Response {
        var context = context
        if self.permission.audience != .anybody {
            if case .unixDomainSocket = context.caller.server {
                let channel = context.channel
                context.caller.socketUser = try await channel.eventLoop.submit {
                    AdminSocket.permittedUser(of: channel)
                }.get()
            }
            let isRoot = context.caller.socketUser != nil && request.headers[.authorization] == nil
            do throws(APIError) {
                context.caller.credential = isRoot ? .localUser : try self.credential(of: request)
                try await self.authorize(context.caller)
            } catch {
                return Response(error, leader: nil)
            }
        }
        return try await next(request, context)
    }

    private func credential(of request: Request) throws(APIError) -> Caller.Credential {
        guard let token = self.port.rules.withLock({ $0.token }) else {
            try Self.refuseBrowser(request)
            try self.refuseForeignHost(request)
            return .localUser
        }
        // The scheme is case-insensitive (RFC 9110 §11.1).
        let words = (request.headers[.authorization] ?? "").split(separator: " ")
        guard words.count == 2, words[0].lowercased() == "bearer",
            Self.isEqualInConstantTime(Array(words[1].utf8), token)
        else { throw APIError(.unauthorized, "the admin token is missing or wrong") }
        return .token
    }

    private func authorize(_ caller: Caller) async throws(APIError) {
        switch (caller.credential, self.permission.audience) {
        case (_, .anybody), (.token, _), (.localUser, .localUsers): return
        case (.localUser, .operators):
            let user = await caller.user
            if user == 0 || user == geteuid() { return }
        case (.none, _): break
        }
        throw APIError(
            .forbidden, "without admin.token_file this is for root and the relay's own user only")
    }

    /// Without a token, the account of the operator's browser is the only credential, and every
    /// web page can use it. So browsers may only read, and only from our own page. They send Origin
    /// with each POST and with each request whose answer a foreign script could read.
    private static func refuseBrowser(_ request: Request) throws(APIError) {
        let site = request.headers[named: "Sec-Fetch-Site"] ?? "none"
        guard request.headers[.origin] == nil, site == "none" || site == "same-origin" else {
            throw APIError(.forbidden, "without admin.token_file, only our own page may read")
        }
    }

    /// Against DNS rebinding: a remote web page can reach loopback through a local browser, but
    /// sends its own name in Host.
    private func refuseForeignHost(_ request: Request) throws(APIError) {
        var host = (request.head.authority ?? "")[...]
        if let colon = host.lastIndex(of: ":"), !host[colon...].contains("]") {
            host = host[..<colon]
        }
        if host.hasPrefix("[") && host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard host == "localhost" || host == self.port.hostname || IPAddress(host) != nil else {
            throw .invalid("Host is neither an address, localhost nor the node's host name")
        }
    }

    /// Timing reveals only whether the lengths differ.
    private static func isEqualInConstantTime(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        guard a.count == b.count else { return false }
        var difference: UInt8 = 0
        for index in a.indices { difference |= a[index] ^ b[index] }
        return difference == 0
    }
}
