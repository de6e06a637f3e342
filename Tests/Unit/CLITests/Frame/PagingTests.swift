// PagingTests.swift - commands that read a list in pages.

import Testing

@Suite("Paging") struct PagingTests {
    /// Gives three pages of `list`, of which the second is empty.
    private static func node(list: String, field: String, lastStatus: Int = 200) -> FakeNode {
        FakeNode { request in
            if request.line.contains("after=c2") {
                return .init(status: lastStatus, body: #"{"\#(list)":[{"\#(field)":"bob"}]}"#)
            }
            if request.line.contains("after=c1") {
                return .init(status: 200, body: #"{"\#(list)":[],"next":"c2"}"#)
            }
            return .init(status: 200, body: #"{"\#(list)":[{"\#(field)":"ann"}],"next":"c1"}"#)
        }
    }

    @Test func `all pages are printed in order, and each request has the filter`() {
        let node = Self.node(list: "webhooks", field: "id")
        defer { node.stop() }
        let outcome = run("webhook", "list", "--account", "shop", "--server", node.url)
        #expect(outcome.status == 0)
        #expect(outcome.out.split(separator: "\n").map { $0.prefix(3) } == ["ID ", "ann", "bob"])
        #expect(node.requests.map { $0.line.contains("account=shop") } == [true, true, true])
    }

    @Test func `after a page has failed, no part of the list is printed`() {
        let node = Self.node(list: "webhooks", field: "id", lastStatus: 503)
        defer { node.stop() }
        let outcome = run("webhook", "list", "--server", node.url)
        #expect(outcome == Outcome(status: 75, out: "", messages: ["posthouse: status 503"]))
    }

    @Test(arguments: [(1, 1), (2, 3)])
    func `a limit asks for no more than is missing`(limit: Int, requests: Int) {
        let node = Self.node(list: "entries", field: "by")
        defer { node.stop() }
        let outcome = run("audit", "--limit", "\(limit)", "--server", node.url)
        #expect(outcome.out.split(separator: "\n").count == 1 + limit)
        #expect(node.requests.count == requests)
        let words = node.request(requests - 1).line.split { "?& ".contains($0) }
        #expect(words.contains("limit=1"))
    }
}
