import API
import ControlPlane
import HTTPServer
import Testing

/// What a test key may do, tried from the declarations.
extension AdminServerTests {
    /// Written out here, so that no edit of a declaration opens an endpoint unnoticed.
    private static let openToTestKeys: Set<String> = [
        "sendMessage", "sendBatch", "sendFromCommand", "showOwnAccount", "listDomains",
        "showDomain", "showDNSPlan", "verifyDomain", "showCaller", "sesQuery", "sesSendBulkEmail",
        "sesSendEmail", "sesGetAccount", "sesListEmailIdentities", "sesGetEmailIdentity",
    ]
    private static let forTestData: Set<String> = [
        "cancelMessage", "getMessageContent", "createKey", "updateKey", "revokeKey",
        "listKeptMessages", "showContent", "getRawMessage", "getMessagePart", "resendMessage",
        "listEvents", "traceMessages", "searchMail", "getMessage", "listQueue", "showMessage",
        "summarizeQueue", "listKeys",
    ]
    private static let forDryRuns: Set<String> = [
        "retryMail", "holdMail", "releaseMail", "bounceMail", "dropMail",
    ]

    @Test func `only these endpoints are declared for test keys`() {
        var open: Set<String> = []
        var testData: Set<String> = []
        var dryRuns: Set<String> = []
        for endpoint in Self.declared + RouteList.forApplications.declarations {
            switch endpoint.testKeys {
            case .allowed: open.insert(endpoint.name)
            case .testDataOnly: testData.insert(endpoint.name)
            case .dryRunOnly: dryRuns.insert(endpoint.name)
            case .refused: break
            }
        }
        #expect(open == Self.openToTestKeys)
        #expect(testData == Self.forTestData)
        #expect(dryRuns == Self.forDryRuns)
    }

    @Test func `a test key reaches the handlers of no other endpoints`() async throws {
        let node = FakeNode()
        let field = node.addKey("manage", isTest: true)
        try await self.serve(node, routes: Self.probes) { client async throws in
            for endpoint in Self.declared where endpoint.permission.audience != .anybody {
                let may = Self.openToTestKeys.union(Self.forTestData).contains(endpoint.name)
                let answer = try await client.call(endpoint, [field])
                #expect(answer.status == (may ? 200 : 403), "\(endpoint.title)")
            }
        }
    }

    @Test(arguments: [false, true])
    func `an endpoint that declares nothing refuses a test key`(isTest: Bool) async throws {
        let endpoint = HTTPEndpoint(
            .get, "/v1/new", name: "new", topic: "New", permission: .readAccount,
            isForAccounts: true, summary: "", answer: SendDocument.self, errors: [])
        var routes = RouteList<FakeNode>()
        routes.add(endpoint) { _, _, _ in SendDocument() }
        let node = FakeNode()
        let field = node.addKey("manage", isTest: isTest)
        try await self.serve(node, routes: routes) { client async throws in
            #expect(try await client.get("/v1/new", [field]).status == (isTest ? 403 : 200))
        }
    }

    @Test(arguments: [false, true])
    func `a test key acts on the queue only in a dry run`(isDryRun: Bool) async throws {
        let node = FakeNode()
        let body = #"{"filter":{"all":true},"dry_run":\#(isDryRun)}"#
        let lines = [
            "POST /v1/queue/drop HTTP/1.1", "Host: localhost", "Connection: close",
            node.addKey("manage", isTest: true), "Content-Type: application/json",
            "Content-Length: \(body.utf8.count)", "", body,
        ]
        try await self.serve(node) { client async throws in
            let answer = try await client.ask(lines.joined(separator: "\r\n"))
            #expect(answer.status == (isDryRun ? 200 : 403))
        }
        #expect(node.asked().count == (isDryRun ? 1 : 0))
    }

    @Test(arguments: [false, true])
    func `a test key does not read the content of real mail`(isTest: Bool) async throws {
        let node = FakeNode()
        let field = node.addKey("manage", isTest: isTest)
        try await self.serve(node) { client async throws in
            let answer = try await client.get("/v1/queue/1-12/body", [field])
            #expect(answer.status == (isTest ? 403 : 200))
        }
    }
}
