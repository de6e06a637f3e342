import API
import ControlPlane
import Foundation
import Hummingbird
import HummingbirdCore
import Primitives
import TestSupport
import Testing

@testable import HTTPServer

/// What holds for every endpoint, tried from the declarations.
extension AdminServerTests {
    private static let token = "0123456789abcdef"
    static let declared = RouteList.all.declarations

    /// The real declarations, with handlers that only name the endpoint and its caller.
    static var probes: RouteList<FakeNode> {
        var list = RouteList<FakeNode>()
        for endpoint in Self.declared {
            list.add(endpoint) { _, call in
                var response = Response(.ok, type: "text/plain", ResponseBody())
                response.headers[named: "Probe"] = "\(endpoint.name) \(call.caller.credential)"
                return response
            }
        }
        return list
    }

    @Test func `every endpoint that is not open needs the token`() async throws {
        try await self.serve(routes: Self.probes, token: Self.token) { client async throws in
            for endpoint in Self.declared {
                let isOpen = endpoint.permission.audience == .anybody
                for wrong in [[], ["Authorization: Bearer \(Self.token)0"]] {
                    let answer = try await client.call(endpoint, wrong)
                    #expect(answer.status == (isOpen ? 200 : 401), "\(endpoint.title)")
                    #expect((answer.headers["probe"] != nil) == isOpen, "\(endpoint.title)")
                }
                let answer = try await client.call(
                    endpoint, ["Authorization: Bearer \(Self.token)"])
                #expect(answer.headers["probe"] == "\(endpoint.name) \(isOpen ? "none" : "token")")
            }
        }
    }

    @Test func `without a token, no endpoint that is not open serves a web page`() async throws {
        try await self.serve(routes: Self.probes) { client async throws in
            for endpoint in Self.declared {
                let isOpen = endpoint.permission.audience == .anybody
                let foreign = try await client.call(endpoint, ["Origin: https://evil.example"])
                #expect(foreign.status == (isOpen ? 200 : 403), "\(endpoint.title)")
                let own = try await client.call(endpoint, [])
                #expect(own.headers["probe"] == "\(endpoint.name) \(isOpen ? "none" : "localUser")")
            }
        }
    }

    /// So that no edit of a declaration opens an endpoint unnoticed.
    @Test func `only these endpoints are for others than operators`() {
        func titles(_ audience: Permission.Audience) -> [String] {
            Self.declared.filter { $0.permission != .page && $0.permission.audience == audience }
                .map(\.title)
        }
        #expect(
            titles(.anybody) == [
                "GET /livez", "GET /readyz", "HEAD /livez", "HEAD /readyz", "GET /v1/openapi.json",
            ])
        #expect(
            titles(.localUsers) == [
                "GET /metrics", "POST /v1/messages", "POST /v1/messages/batch", "POST /v1/send",
                "DELETE /v1/messages/{id}", "GET /v1/account", "GET /v1/whoami",
            ])
    }

    @Test func `a permission to read changes nothing, and one to change is not a GET`() {
        let reading: [Permission] = [
            .open, .page, .identify, .metrics, .readAccount, .readContent, .readCluster,
        ]
        for endpoint in Self.declared
        where ![.administer, .manageKeys].contains(endpoint.permission) {
            // Whoever may send may see the limits under which it does.
            guard endpoint.title != "GET /v1/account" else { continue }
            let isSafe = endpoint.method == .get || endpoint.method == .head
            #expect(isSafe == reading.contains(endpoint.permission), "\(endpoint.title)")
        }
    }

    @Test func `every declared endpoint has a handler, and a name of its own`() throws {
        let sources = Repository.path("Sources/Control/API")
        var places: Set<String> = []
        for file in try FileManager.default.subpathsOfDirectory(atPath: sources)
        where file.hasSuffix(".swift") {
            let text = try String(contentsOfFile: "\(sources)/\(file)", encoding: .utf8)
            for match in text.matches(of: /HTTPEndpoint(<[^(){}]*>)?\(/) {
                let line = text[..<match.range.upperBound].count { $0 == "\n" } + 1
                places.insert("API/\(file.split(separator: "/").last ?? ""):\(line)")
            }
        }
        let served = Set(Self.declared.map { "\($0.source.file):\($0.source.line)" })
        let unserved = places.symmetricDifference(served).sorted()
        #expect(unserved == [], "give it a handler, and list that in ControlPlane/AllRoutes.swift")
        #expect(Set(Self.declared.map(\.name)).count == Self.declared.count)
    }

    @Test func `the description needs no token, and has what this port serves`() async throws {
        try await self.serve(token: Self.token) { client async throws in
            let json = try JSON.parse(Array(await client.get("/v1/openapi.json").body.utf8))
            let show = json["paths"]?["/v1/queue/{id}"]?["get"]
            #expect(show?["x-permission"] == "read_account")
            #expect(
                show?["responses"]?["404"]?["x-errors"]
                    == .list(["no_such_message", "no_such_account"]))
            #expect(json["paths"]?["/v1/backup"] == nil && json["paths"]?["/"] == nil)
        }
    }

    @Test func `only health checks, metrics and pages ignore a query`() async throws {
        try await self.serve { client async throws in
            for path in ["/livez", "/readyz", "/metrics", "/"] {
                #expect(try await client.get(path + "?local=true&id=x&id").status == 200, "\(path)")
            }
            for path in [
                "/v1/cluster", "/v1/rules", "/v1/queue/summary", "/v1/queue/1-12",
                "/v1/queue/1-12/body", "/v1/openapi.json",
            ] {
                let answer = try await client.get(path + "?bogus=1")
                #expect(answer.status == 400 && answer.body.contains("bogus"), "\(path)")
            }
            #expect(try await client.post("/v1/rules/cancel?x=1", #"{"id":"7"}"#).status == 400)
        }
    }

    @Test(arguments: ["dry_run=true", "tag=a"])
    func `a member of the body is not ignored in the query`(query: String) async throws {
        try await self.serve { client async throws in
            let body = #"{"filter":{"all":true}}"#
            #expect(try await client.post("/v1/queue/drop?\(query)", body).status == 400)
            #expect(try await client.post("/v1/queue/drop", body).status == 200)
        }
    }

    @Test func `a new endpoint gets its path decoded, and refuses a query`() async throws {
        struct Name: Document {
            var name = ""
            mutating func visitMembers(_ visitor: inout MemberVisitor) {
                visitor.visit("name", &self.name)
            }
        }
        struct Unforeseen: Error {}
        let endpoint = HTTPEndpoint(
            .get, "/v1/names/{name}", name: "getName", topic: "Names", permission: .readCluster,
            summary: "", parameters: Name.self, answer: Name.self, errors: [])
        var routes = RouteList<FakeNode>()
        routes.add(endpoint) { _, _, input in
            if input.parameters.name == "fail" { throw Unforeseen() }
            return input.parameters
        }
        try await self.serve(routes: routes) { client async throws in
            let target = endpoint.target(Name(name: "a/ü %"), Nothing())
            #expect(try await client.get(target).body == "{\"name\":\"a/ü %\"}\n")
            let extra = try await client.get("/v1/names/a?x=1")
            #expect(extra.status == 400 && extra.body.contains("unknown parameter x"))
            let failed = try await client.get("/v1/names/fail")
            #expect(failed.status == 500 && failed.body.contains(#""error":"internal""#))
        }
    }
}

extension Client {
    func call(_ endpoint: Declaration, _ headers: [String]) async throws -> Answer {
        let path = endpoint.path.replacing(/\{\w+\}/, with: "1-1")
        let lines = ["\(endpoint.method.rawValue) \(path) HTTP/1.1", "Host: localhost"]
        return try await self.ask(
            (lines + headers + ["Connection: close", "", ""]).joined(separator: "\r\n"))
    }
}
