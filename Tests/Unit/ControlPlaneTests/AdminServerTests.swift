import Cluster
import Foundation
import HTTPServer
import Logging
import MailPolicy
import NIOPosix
import Primitives
import Settings
import Synchronization
import Testing

@Suite("HTTP on admin.listen")
struct AdminServerTests {
    func serve(
        _ node: FakeNode = FakeNode(), routes: RouteList<FakeNode> = .faked, token: String = "",
        maxMessageBytes: Int = 1000,
        _ body: @Sendable @escaping (Client) async throws -> Void
    ) async throws {
        var settings = Settings()
        settings.node.hostname = "relay.example.com"
        settings.admin.listen = Endpoint(host: "127.0.0.1", port: 0)
        settings.admin.token = token
        settings.relay.maxMessageBytes = maxMessageBytes
        let (ports, continuation) = AsyncStream<Int>.makeStream()
        let server = AdminServer(
            node: node, routes: routes.served(by: node), settings: settings, secure: nil,
            metrics: PrometheusRegistry(),
            group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() }),
            onListening: { continuation.yield($0) })
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.run() }
            var iterator = ports.makeAsyncIterator()
            let port = try #require(await iterator.next())
            try await body(Client(port: port))
            group.cancelAll()
        }
    }

    @Test func `the cluster document has every member of its schema`() async throws {
        try await self.serve { client async throws in
            let answer = try await client.get("/v1/cluster")
            #expect(answer.status == 200 && answer.headers["content-type"] == "application/json")
            #expect(
                answer.body == """
                    {"schema":"posthouse.cluster/1","status":"healthy",\
                    "flow":{"state":"idle","sentence":""},"can_lose":0,"leader":"a",\
                    "term":"4","name":"","cluster_id":"11","nodes":[{"name":"a","role":"voter",\
                    "state":"ready","leader":true,"lag":0,"applied":12,"leases":3,\
                    "sessions":{"in":2,"out":1},"disk_free_ratio":0.5,"seen_ms":0,\
                    "address":"","last_error":null,"symptoms":[]}],\
                    "queue":{"messages":5,"recipients":6,"due":1,"leased":2,"sending":1,\
                    "deferred":3,"held":0,"scheduled":0,\
                    "stored_bytes":70,"original_bytes":100,"oldest_seconds":null},\
                    "rates":{"accepted":1.5,"delivered":0.0,"deferred":0.0,"bounced":0.0},\
                    "cluster_rates":{"accepted":0.0,"delivered":0.0,"deferred":0.0,"bounced":0.0},\
                    "possible_duplicates":2,"alarms":[],"reasons":[],"notes":[\
                    {"label":"draining","node":"a","sentence":"a is drained",\
                    "remedy":"undrain it"}],"rules":[],"node":"","feature_level":8,\
                    "feature_level_newest":8,"local":{"applied":0,"committed":0,\
                    "voters":1,"voters_reachable":1,"waits_for":null,\
                    "leaderless_ms":null}}

                    """)
        }
    }

    @Test func `queue, message and body`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let list = try await client.get(
                "/v1/queue?from=%3C%3E&to=x%2B1@y.z&domain=Y.Z&older_ms=5&newer_ms=6&state=held&limit=2&id=1-12"
            )
            #expect(
                list.body == """
                    {"schema":"posthouse.queue/1","messages":[{"id":"1-12","from":"a@b.c","size":1234,\
                    "accepted_at":"2026-09-04T08:35:30.000Z","stream":"transactional","test":false,\
                    "deliveries":[{"domain":"y.z",\
                    "recipients":["x@y.z","q@y.z"],"state":"deferred","attempts":2,\
                    "next_attempt":"2026-09-04T08:36:30.000Z","node":"a",\
                    "last_reply":"451 4.3.0 \\"later\\""}]}],"total":7}

                    """)
            let show = try await client.get("/v1/queue/1-12")
            #expect(show.body.hasPrefix("{\"schema\":\"posthouse.message/1\",\"id\":\"1-12\","))
            let body = try await client.get("/v1/queue/1-12/body")
            #expect(
                body.body == "A: b\r\n\r\nx\r\n" && body.headers["content-type"] == "message/rfc822"
            )
            #expect(try await client.get("/v1/queue").status == 200)
        }
        #expect(
            node.asked() == [
                "list [id=1-12,from=,to=x+1@y.z,domain=y.z,older=5,newer=6,state=held] 2",
                "show 1-12", "show 1-12", "body 1-12", "list [] 1000",
            ])
    }

    @Test func `actions need a filter that is understood as a whole`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let done = try await client.post(
                "/v1/queue/bounce",
                "{\"filter\":{\"to\":\"x@y.z\"},\"dry_run\":false,\"reason\":\"r\"}")
            #expect(
                done.body == """
                    {"schema":"posthouse.action/1","matched":3,"changed":2,"in_flight":1,\
                    "messages":1,"recipients":2}

                    """)
            let dry = try await client.post(
                "/v1/queue/drop", "{\"filter\":{\"all\":true},\"dry_run\":true}")
            #expect(
                dry.body == """
                    {"schema":"posthouse.action/1","matched":3,"changed":0,"in_flight":1,\
                    "messages":1,"recipients":2,\
                    "named":[{"id":"1-12","recipients":["x@y.z","q@y.z"]}]}

                    """)
            for wrong in [
                "", "[]", "{}", "{\"filter\":{}}", "{\"filter\":{\"all\":false}}",
                "{\"filter\":{\"too\":\"x\"}}", "{\"filter\":{\"to\":1}}",
                "{\"fliter\":{\"all\":true}}",
                "{\"filter\":{\"all\":true},\"dry_run\":1}", "{\"filter\":{\"id\":\"?\"}}",
                "{\"filter\":{\"state\":\"lost\"}}", "{\"filter\":{\"older_ms\":-1}}",
                "{\"filter\":{\"all\":true},\"reason\":\"a\\nb\"}",
            ] {
                let answer = try await client.post("/v1/queue/drop", wrong)
                #expect(answer.status == 400, "\(wrong): \(answer.body)")
                #expect(
                    answer.body.hasPrefix("{\"schema\":\"posthouse.error/1\",\"error\":\"invalid\"")
                )
            }
            for query in ["dry_run=true", "dryrun=true", "older=2h"] {
                let answer = try await client.post(
                    "/v1/queue/drop?\(query)", #"{"filter":{"all":true}}"#)
                #expect(answer.status == 400)
            }
            #expect(
                try await client.post("/v1/queue/burn", "{\"filter\":{\"all\":true}}").status == 404
            )
        }
        #expect(node.asked() == ["bounce [to=x@y.z] false r", "drop [] true "])
        // The kernel knows whose connection it is.
        #expect(node.state.withLock { $0.operators } == [NSUserName(), ""])
    }

    @Test func `changes of the cluster say how far they are`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let drain = try await client.post("/v1/cluster/drain", "{\"node\":\"c\"}")
            #expect(
                drain.body
                    == "{\"schema\":\"posthouse.change/1\",\"verb\":\"drain\",\"node\":\"c\","
                    + "\"done\":false,\"leader\":true,\"sessions_in\":2,\"leases\":3,"
                    + "\"below\":4,\"lost\":1,\"lost_messages\":[\"1-12\"],\"can_lose\":1}\n")
            #expect(drain.status == 200)
            // Who wants to wait is told when it was not enough.
            let waits = "{\"node\":\"c\",\"timeout_ms\":50}"
            let late = try await client.post("/v1/cluster/promote", waits)
            #expect(late.status == 409 && late.body.contains("leases 3"))
            #expect(try await client.post("/v1/cluster/undrain", waits).status == 200)
            for (verb, body) in [
                ("transfer-leader", "{}"), ("transfer-leader", "{\"node\":null}"),
                ("remove", "{\"node\":\"c\",\"force_dead\":true,\"dry_run\":true}"),
                ("remove", "{\"node\":\"c\",\"force\":true}"),
                ("demote", "{\"node\":\"c\",\"force_dead\":false}"),
            ] {
                #expect(try await client.post("/v1/cluster/\(verb)", body).status == 200)
            }
            for (verb, body) in [
                ("drain", "{}"), ("drain", "[]"), ("drain", "{\"node\":\"\"}"),
                ("drain", "{\"node\":1}"), ("drain", "{\"node\":\"c\",\"force_dead\":true}"),
                ("demote", "{\"node\":\"c\",\"force\":true}"),
                ("remove", "{\"node\":\"c\",\"timeout_ms\":3600001}"),
                ("remove", "{\"node\":\"c\",\"timeout_ms\":\"1\"}"),
            ] {
                let answer = try await client.post("/v1/cluster/\(verb)", body)
                #expect(answer.status == 400, "\(verb) \(body): \(answer.body)")
            }
            #expect(try await client.post("/v1/cluster/explode", waits).status == 404)
            let end = try await client.post("/v1/cluster/finalize", "{\"dry_run\":true}")
            #expect(end.status == 200)
            #expect(end.body.hasSuffix("\"can_lose\":1,\"feature_level\":8,\"lacking\":[]}\n"))
        }
        #expect(
            node.asked() == [
                "drain c false false 0", "promote c false false 50", "undrain c false false 50",
                "transfer-leader - false false 0", "transfer-leader - false false 0",
                "remove c true true 0", "remove c false false 0", "demote c false false 0",
                "finalize - false true 0",
            ])
    }

    @Test func `a change that is refused says why, and what to tell scripts`() async throws {
        let node = FakeNode()
        let body = "{\"node\":\"c\"}"
        for (failure, status, word) in [
            (NodeError.conflict("it would cost the quorum"), 409, "conflict"),
            (.noQuorum, 503, "no_quorum"), (.noSuchNode("c"), 404, "no_such_node"),
            (.timedOut, 503, "timed_out"), (.starting, 503, "catching_up"),
        ] {
            node.state.withLock { $0.failure = failure }
            try await self.serve(node) { client async throws in
                let answer = try await client.post("/v1/cluster/remove", body)
                #expect(answer.status == status && answer.body.contains("\"error\":\"\(word)\""))
                #expect(answer.body.contains("\"leader\":\"a\""))
            }
        }
    }

    @Test func `a wrong query is refused, never widened`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            for query in [
                "limit=0", "limit=1000001", "limit=x", "older_ms=1h", "form=a", "id=%3F", "all=1",
            ] {
                #expect(try await client.get("/v1/queue?\(query)").status == 400, "\(query)")
            }
            #expect(try await client.get("/v1/queue?limit=1000000").status == 200)
        }
        #expect(node.asked() == ["list [] 1000000"])
    }

    @Test func `a connection ends behind the answer where its client expects that`() async throws {
        try await self.serve { client async throws in
            // `ask` reads until the end, or fails after 10 s.
            let old = try await client.ask("GET /livez HTTP/1.0\r\n\r\n")
            #expect(old.status == 200 && old.body == "ok\n")
            let list = try await client.ask("GET /v1/queue HTTP/1.0\r\nHost: localhost\r\n\r\n")
            #expect(list.headers["transfer-encoding"] == nil && list.body.hasSuffix("}\n"))
            let close = try await client.ask(
                "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: Close\r\n\r\n")
            #expect(close.status == 200)
            let upgrade = try await client.ask(
                "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"
            )
            #expect(upgrade.status == 200 && upgrade.headers["connection"] == "close")
        }
    }

    @Test func `a compressed body is refused, and a character set is no compression`() async throws
    {
        try await self.serve { client async throws in
            let mail = "{\"from\":\"jo\",\"to\":[\"x@y.z\"]}\nA: b\r\n\r\nx\r\n"
            for (coding, status) in [("GZip", 400), ("identity, br", 400), ("UTF-8", 200)] {
                let fields = "application/vnd.posthouse.send\r\nContent-Encoding: \(coding)"
                #expect(try await client.post("/v1/send", mail, type: fields).status == status)
            }
        }
    }

    @Test func `send takes envelope and message up to the limit`() async throws {
        let node = FakeNode()
        let type = "application/vnd.posthouse.send"
        try await self.serve(node) { client async throws in
            let mail = "{\"from\":\"jo\",\"to\":[\"x@Y.Z\",\"root\"]}\nA: b\r\n\r\nx\r\n"
            let sent = try await client.post("/v1/send", mail, type: type)
            #expect(sent.body == "{\"schema\":\"posthouse.send/1\",\"id\":\"1-12\"}\n")
            let full = String(repeating: "x", count: 998) + "\r\n"
            let envelope = "{\"from\":\"\",\"to\":[\"x@y.z\"]}\n"
            #expect(try await client.post("/v1/send", envelope + full, type: type).status == 200)
            #expect(
                try await client.post("/v1/send", envelope + "x" + full, type: type).status == 413)
            for wrong in [
                "", "x", "{}\nx\r\n", "{\"from\":\"\",\"to\":[\"\"]}\nx\r\n", envelope + "x",
                envelope + "x\n", envelope + "x\rx\r\n",
                "{\"from\":\"\",\"to\":[]}\nx\r\n", "{\"from\":\"\",\"to\":[1]}\nx\r\n",
                envelope, "{\"from\":\"\",\"to\":[\"x@y.z\"],\"bcc\":[\"q@y.z\"]}\nx\r\n",
            ] {
                #expect(
                    try await client.post("/v1/send", wrong, type: type).status == 400, "\(wrong)")
            }
            #expect(try await client.post("/v1/send", mail).status == 400)
        }
        #expect(
            node.asked() == [
                "submit jo [\"x@Y.Z\", \"root\"] 11",
                "submit  [\"x@y.z\"] 1000",
            ])
    }

    @Test func `send tells of a repeated request, and names the setting's limit`() async throws {
        try await self.serve { client async throws in
            let mail = "{\"from\":\"\",\"to\":[\"x@y.z\"]}\nx\r\n"
            let head =
                "POST /v1/send HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                + "Content-Type: application/vnd.posthouse.send\r\n"
            let again = try await client.ask(
                head + "Idempotency-Key: again\r\nContent-Length: \(mail.utf8.count)\r\n\r\n" + mail
            )
            #expect(again.status == 200 && again.headers["idempotent-replayed"] == "true")
            let large = try await client.ask(head + "Content-Length: 9000000\r\n\r\n")
            #expect(large.status == 413 && large.body.contains(" 1000 bytes"))
        }
    }

    @Test func `a token guards everything but health`() async throws {
        try await self.serve(token: "0123456789abcdef") { client async throws in
            #expect(try await client.get("/livez").status == 200)
            #expect(try await client.get("/readyz").status == 200)
            for path in ["/metrics", "/v1/cluster", "/v1/queue", "/v1/queue/1-12", "/nowhere"] {
                let answer = try await client.get(path)
                #expect(answer.status == 401 && answer.body.contains("\"error\":\"unauthorized\""))
                #expect(answer.body.hasSuffix("\"leader\":null}\n"))
                #expect(answer.headers["www-authenticate"] == "Bearer realm=\"posthouse\"")
            }
            #expect(
                try await client.get("/v1/cluster", ["Authorization: bearer  0123456789abcdef"])
                    .status == 200)
            #expect(
                try await client.get("/v1/cluster", ["Authorization: Bearer 0123456789abcdee"])
                    .status == 401)
            #expect(
                try await client.get("/v1/cluster", ["Authorization: Bearer 0123456789abcdef0"])
                    .status == 401)
            #expect(
                try await client.get("/v1/cluster", ["Authorization: Bearer 0123456789abcdef"])
                    .status == 200)
        }
    }

    @Test func `without a token no web page of elsewhere gets in`() async throws {
        try await self.serve { client async throws in
            for host in [
                "localhost", "localhost:8680", "127.0.0.1:1", "[::1]:1", "relay.example.com",
            ] {
                #expect(try await client.get("/v1/cluster", host: host).status == 200, "\(host)")
            }
            for host in ["evil.example", "evil.example:8680", "127.0.0.1.evil.example"] {
                #expect(try await client.get("/v1/cluster", host: host).status == 400, "\(host)")
            }
            let form = try await client.post(
                "/v1/queue/drop", "{\"filter\":{\"all\":true}}", type: "text/plain")
            #expect(form.status == 400)
        }
    }

    @Test(arguments: [Readiness.Reason.catchingUp, .draining, .noQuorum, .disk, .storage])
    func `readyz tells why not`(reason: Readiness.Reason) async throws {
        let node = FakeNode()
        node.state.withLock { $0.readiness = .notReady(reason) }
        try await self.serve(node) { client async throws in
            let answer = try await client.get("/readyz")
            #expect(answer.status == 503 && answer.body == reason.rawValue + "\n")
            #expect(try await client.get("/livez").status == 200)
        }
    }

    @Test(arguments: [
        (NodeError.starting, 503, "catching_up"), (.noQuorum, 503, "no_quorum"),
        (.noSuchMessage, 404, "no_such_message"), (.conflict("x"), 409, "conflict"),
        (.badAddress("x"), 400, "invalid"), (.refused(.full), 503, "disk"),
        (.stopping, 503, "stopping"),
        (.timedOut, 503, "timed_out"), (.bodyUnavailable, 503, "body_unavailable"),
    ])
    func `failures of the node have their status`(
        failure: NodeError, status: Int, error: String
    ) async throws {
        let node = FakeNode()
        node.state.withLock { $0.failure = failure }
        try await self.serve(node) { client async throws in
            let answer = try await client.get("/v1/queue")
            #expect(answer.status == status)
            #expect(
                answer.body.hasPrefix("{\"schema\":\"posthouse.error/1\",\"error\":\"\(error)\""))
            #expect(answer.body.hasSuffix("\"leader\":\"a\"}\n"))
        }
    }

    @Test func `unknown paths and ids are 404`() async throws {
        try await self.serve { client async throws in
            for path in ["/page", "/v2/queue", "/v1/queue/1-12/head", "/v1/queue/!", "/livez/x"] {
                #expect(try await client.get(path).status == 404, "\(path)")
            }
            #expect(try await client.post("/v1/clusters", "{}").status == 404)
        }
    }

    @Test func `a wrong method is 405, and names the right one`() async throws {
        try await self.serve { client async throws in
            for path in ["/v1/cluster", "/v1/queue/1-12", "/v1/queue/summary", "/metrics", "/"] {
                let answer = try await client.post(path, "{}")
                #expect(answer.status == 405 && answer.headers["allow"] == "GET", "\(path)")
            }
            for path in ["/v1/messages", "/v1/queue/drop", "/v1/cluster/drain"] {
                let answer = try await client.get(path)
                #expect(answer.status == 405 && answer.headers["allow"] == "POST", "\(path)")
            }
            let head = try await client.ask("HEAD /livez HTTP/1.1\r\nConnection: close\r\n\r\n")
            #expect(head.status == 200 && head.body.isEmpty)
        }
    }

    @Test func `an envelope in the query may have names`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let post = { (query: String) in
                try await client.post("/v1/messages?\(query)", "x\r\n", type: "message/rfc822")
            }
            let named = "from=Acme+Billing+%3Cbill%2B1%40b.c%3E&to=%22Z%2C+X%22+%3Cx@y.z%3E"
            #expect(try await post(named + "&to=q+1@y.z").status == 202)
            #expect(try await post("from=a@b.c&to=q@y.z,X+%3Cx@y.z%3E").status == 400)
        }
        #expect(node.asked() == ["submit bill+1@b.c [\"x@y.z\", \"q+1@y.z\"] 3"])
    }
}

/// One request over a plain socket.
struct Client {
    struct Answer {
        var status: Int
        var headers: [String: String]
        var body: String
    }
    let port: Int

    func get(
        _ path: String, _ headers: [String] = [], host: String = "127.0.0.1"
    ) async throws -> Answer {
        try await self.ask(
            (["GET \(path) HTTP/1.1", "Host: \(host)", "Connection: close"] + headers)
                .joined(separator: "\r\n") + "\r\n\r\n")
    }

    func post(
        _ path: String, _ body: String, type: String = "application/json"
    ) async throws -> Answer {
        try await self.ask(
            "POST \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: \(type)\r\n"
                + "Content-Length: \(body.utf8.count)\r\n\r\n" + body)
    }

    /// On a thread of its own: blocked threads of the pool would keep the server from answering.
    func ask(_ text: String) async throws -> Answer {
        let result = await withCheckedContinuation { continuation in
            Thread {
                continuation.resume(returning: Result { try self.exchange(text) })
            }.start()
        }
        return try result.get()
    }

    private func exchange(_ text: String) throws -> Answer {
        let socket = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(socket) }
        // Only for a server that hangs: a busy machine may take long.
        var limit = timeval(tv_sec: 120, tv_usec: 0)
        setsockopt(
            socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(self.port).bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        try #require(result == 0)
        _ = send(socket, text, text.utf8.count, Int32(MSG_NOSIGNAL))
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = recv(socket, &chunk, chunk.count, 0)
            try #require(count >= 0, "the server does not close the connection")
            if count == 0 { break }
            bytes += chunk[0..<count]
        }
        let answer = String(decoding: bytes, as: UTF8.self)
        let end = try #require(answer.range(of: "\r\n\r\n"))
        let lines = answer[..<end.lowerBound].components(separatedBy: "\r\n")
        var headers: [String: String] = [:]
        for line in lines.dropFirst() {
            let parts = line.split(separator: ":", maxSplits: 1)
            headers[parts[0].lowercased()] = parts[1].trimmingCharacters(in: .whitespaces)
        }
        var body = String(answer[end.upperBound...])
        if headers["transfer-encoding"] == "chunked" { body = Self.joined(body) }
        return Answer(
            status: Int(lines[0].split(separator: " ")[1]) ?? 0, headers: headers, body: body)
    }

    private static func joined(_ chunked: String) -> String {
        var rest = Array(chunked.utf8)[...]
        var body: [UInt8] = []
        while let end = rest.firstIndex(of: 10) {
            let size = Int(String(decoding: rest[..<end].dropLast(), as: UTF8.self), radix: 16) ?? 0
            if size == 0 { break }
            body += rest[(end + 1)..<(end + 1 + size)]
            rest = rest[(end + 1 + size + 2)...]
        }
        return String(decoding: body, as: UTF8.self)
    }
}
