import API
import Cluster
import Directories
import Hummingbird
import HummingbirdCore
import Management
import OpenSSL
import Primitives
import QueueModel
import Synchronization
import Tables
import Testing

@testable import HTTPServer

extension FakeNode {
    /// Returns the header field with the key's token.
    func addKey(
        _ role: String, edit: (APIKey) -> APIKey = { $0 }, lifetime: Duration? = nil,
        onlyAtLeader: Bool = false, isTest: Bool = false
    ) -> String {
        let token = KeyToken.random()
        let key = edit(
            APIKey(
                id: token.id, name: "anna", role: role,
                hash: KeyToken.hash(ofSecret: token.secret), secret: nil,
                createdAt: WallTime(milliseconds: 1), createdBy: "root", lifetime: lifetime,
                account: Role(rawValue: role)?.isForAccounts == true ? "shop" : "", isTest: isTest))
        self.state.withLock {
            if onlyAtLeader { $0.leaderKeys?[key.id] = key } else { $0.keys[key.id] = key }
        }
        return "Authorization: Bearer \(token.text)"
    }

    fileprivate func revokeAll() {
        self.state.withLock { $0.keys = $0.keys.mapValues { $0.revoked(at: $0.createdAt) } }
    }
}

/// Keys, roles and the audit log, tried from the declarations.
extension AdminServerTests {
    /// Written out here, so that no edit of `Role` widens a role unnoticed.
    private static let granted: [String: [Permission]] = {
        let metrics: [Permission] = [.open, .page, .identify, .metrics]
        let read = metrics + [.readAccount, .readCluster]
        let support: [Permission] = [
            .open, .page, .identify, .readAccount, .readContent, .resend, .liftBounces,
        ]
        let operate: [Permission] = read + support + [.send, .operateAccount, .operateCluster]
        let manage = support + [.send, .operateAccount, .manageKeys, .erase]
        return [
            "metrics": metrics, "read": read, "operate": operate, "admin": Permission.allCases,
            "send": [.open, .page, .identify, .send],
            "manage": manage, "platform": manage + [.readKept], "support": support + [.readKept],
            "of a later release": [.open, .page],
        ]
    }()

    /// Without a token, the caller is also the relay's own user, which must add nothing.
    @Test(arguments: ["", "0123456789abcdef"])
    func `every endpoint serves exactly the roles that have its permission`(
        token: String
    ) async throws {
        #expect(Role.allCases.allSatisfy { Self.granted[$0.rawValue] != nil })
        let node = FakeNode()
        try await self.serve(node, routes: Self.probes, token: token) { client async throws in
            for (role, permissions) in Self.granted {
                let isPlatform = role == "platform"
                let fields = [node.addKey(role)] + (isPlatform ? ["Posthouse-Account: shop"] : [])
                for endpoint in Self.declared {
                    let answer = try await client.call(endpoint, fields)
                    let isConfined = isPlatform || Role(rawValue: role)?.isForAccounts == true
                    let may =
                        permissions.contains(endpoint.permission)
                        && (!isConfined || endpoint.isForAccounts || endpoint.permission == .page)
                        || isPlatform && endpoint.isForPlatforms
                    #expect(answer.status == (may ? 200 : 403), "\(role): \(endpoint.title)")
                    #expect((answer.headers["probe"] != nil) == may, "\(role): \(endpoint.title)")
                }
            }
        }
    }

    @Test func `content, secrets and the means to get them are not for readers or operators`() {
        for endpoint in Self.declared {
            let types = endpoint.answer.map(\.mediaType)
            if types.contains("message/rfc822") { #expect(!Role.read.has(endpoint.permission)) }
            let path = endpoint.path.split(separator: "/").dropFirst().first ?? ""
            let isGuarded =
                ["keys", "backup"].contains(path) || endpoint.path.contains("token")
                || (["config", "users", "seal"].contains(path) && endpoint.method != .get)
            if isGuarded {
                let roles: [Role] = path == "keys" ? [.admin, .manage, .platform] : [.admin]
                #expect(Role.all(with: endpoint.permission) == roles, "\(path)")
            }
        }
    }

    @Test func `no endpoint takes a key that is revoked, expired, wrong or damaged`() async throws {
        let node = FakeNode()
        let good = node.addKey("admin")
        let bad = [
            node.addKey("admin") { $0.revoked(at: $0.createdAt) },
            node.addKey("admin", lifetime: .seconds(1)),
            good.dropLast() + (good.last == "a" ? "b" : "a"), String(good.dropLast()),
            good.replacing("Bearer ", with: ""), good.replacing("phk_", with: "\"phk_"),
        ]
        try await self.serve(node, routes: Self.probes) { client async throws in
            for endpoint in Self.declared where endpoint.permission.audience != .anybody {
                for field in bad {
                    #expect(try await client.call(endpoint, [field]).status == 401, "\(field)")
                }
            }
        }
    }

    @Test func `a key is called unknown only after the leader was asked`() async throws {
        let node = FakeNode()
        let (known, new) = (node.addKey("operate"), node.addKey("operate", onlyAtLeader: true))
        let unknown = "Authorization: Bearer \(KeyToken.random().text)"
        let send = API.sendMessage.declaration
        try await self.serve(node, routes: Self.probes) { client async throws in
            #expect(try await client.call(send, [new]).status == 200)
            #expect(try await client.call(send, [unknown]).status == 401)
            node.state.withLock { $0.leaderKeys = nil }
            #expect(try await client.call(send, [unknown]).status == 503)
            #expect(try await client.get("/v1/cluster", [known]).status == 200)
        }
    }

    @Test(arguments: ["X-Forwarded-For: 192.0.2.7", "X-Forwarded-Proto: https", "Via: 1.1 a"])
    func `a request through a proxy has no rights of a local user`(field: String) async throws {
        try await self.serve(FakeNode(), routes: Self.probes) { client async throws in
            #expect(try await client.get("/v1/queue", [field]).status == 401)
            #expect(try await client.call(API.sendMessage.declaration, [field]).status == 401)
        }
    }

    @Test func `an unknown token is refused where no token is needed`() async throws {
        let field = "Authorization: Bearer anything"
        try await self.serve(FakeNode(), routes: Self.probes) { client async throws in
            #expect(try await client.get("/v1/queue", [field]).status == 401)
            #expect(try await client.get("/metrics", [field]).status == 401)
            #expect(try await client.call(API.sendMessage.declaration, [field]).status == 401)
            #expect(try await client.get("/livez", [field]).status == 200)
            #expect(try await client.get("/v1/queue").status == 200)
        }
    }

    @Test func `only an admin cancels a removal`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            for (role, name, status) in [
                ("operate", "drained", 200), ("operate", "leaving", 403), ("admin", "leaving", 200),
            ] {
                let body = #"{"node":"\#(name)"}"#
                let answer = try await client.ask(
                    "POST /v1/cluster/undrain HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                        + "\(node.addKey(role))\r\nContent-Type: application/json\r\n"
                        + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)")
                #expect(answer.status == status, "\(role): \(name)")
            }
        }
    }

    @Test func `a request that waits ends with its key`() async throws {
        let node = FakeNode()
        let field = node.addKey("read")
        var routes = RouteList<FakeNode>()
        routes.add(API.events) { node, call, _ in
            try await call.whileKeyLasts {
                node.revokeAll()
                // Only a cancellation ends it.
                let (events, source) = AsyncStream<Void>.makeStream()
                for await _ in events {}
                source.finish()
                return EventsDocument()
            }
        }
        try await self.serve(node, routes: routes) { client async throws in
            let answer = try await client.get("/v1/events", [field])
            #expect(answer.status == 401 && answer.body.contains("is revoked"))
        }
    }

    @Test func `every endpoint that changes leaves an audit row, though its handler is silent`()
        async throws
    {
        let node = FakeNode()
        let field = node.addKey("admin")
        try await self.serve(node, routes: Self.probes) { client async throws in
            for endpoint in Self.declared { _ = try await client.call(endpoint, [field]) }
        }
        let changing = Self.declared.filter {
            ![.get, .head].contains($0.method) && $0.permission != .send
        }
        let rows = node.state.withLock { $0.audit }
        #expect(rows.map(\.action) == changing.map(\.name))
        #expect(rows.allSatisfy { $0.by == "anna" && field.contains("_\($0.keyID)_") })
    }

    @Test func `a dry run and a refusal leave no audit row, a change and a time-out one each`()
        async throws
    {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let all = #"{"filter":{"all":true}}"#
            _ = try await client.post("/v1/queue/drop", #"{"filter":{"all":true},"dry_run":true}"#)
            _ = try await client.post("/v1/queue/drop", "{}")
            _ = try await client.post("/v1/queue/hold", all)
            node.state.withLock { $0.failure = .timedOut }
            _ = try await client.post("/v1/queue/bounce", all)
        }
        let rows = node.state.withLock { $0.audit }
        #expect(rows.map(\.action) == ["holdMail", "bounceMail"])
        #expect(rows.last?.facts.contains { $0.value == "timed_out" } == true)
    }
}

@Suite("Audit rows")
struct AuditRowTests {
    @Test func `a text that is too long is cut, so that its audit row can be stored`() throws {
        let long = String(repeating: "😀", count: AuditRow.textBytesMax)
        for start in ["", "a", "ab", "abc"] {
            let row = AuditRow(
                time: WallTime(milliseconds: 1), serial: 1, node: "a", action: "x", summary: "x",
                by: "root", facts: ["reason": start + long])
            #expect(try AuditRow(key: row.key, value: row.value) == row)
        }
    }
}
