import Testing

@Suite("posthouse queue --for, rule and summary")
struct PaceCommandTests {
    private static let rule = """
        {"id":"812","action":"hold","filter":{"from":"o'b@a.example"},"by":"jo",\
        "reason":"loops\\u001b","left_ms":7200000,"messages":1204,\
        "cancel":"posthouse queue rule cancel 812","release":"posthouse queue release --all"}
        """
    private static let lines = """
        Rule     812: hold --from 'o'\\''b@a.example'   ends in 2h   caught 1,204 new messages
                 set by jo: loops?
                 to end it: posthouse queue rule cancel 812
                 held mail then still needs: posthouse queue release --all

        """

    @Test func `a rule is confirmed even if no mail is queued`() {
        let node = FakeNode { _ in .init(status: 200, body: "{\"rule\":\(Self.rule)}") }
        let words = ["queue", "hold", "--account", "shop", "--for", "2h", "--server", node.url]
        #expect(runAll(words, typed: ["n"]).status == 77 && node.requests.count == 1)
        let outcome = runAll(words, typed: ["y"])
        #expect(outcome.out == "matched 0, held 0, 0 in flight\n" + Self.lines)
        #expect(
            node.request(2).body == """
                {"filter":{"account":"shop"},"dry_run":false,"reason":null,"for_ms":7200000}
                """)
        #expect(run("queue", "release", "--all", "--yes", "--for", "2h").status == 64)
    }

    @Test func `the status and the list show a rule, and cancel says what is left to do`() {
        let node = FakeNode { _ in
            .init(status: 200, body: "{\"status\":\"healthy\",\"rules\":[\(Self.rule)]}")
        }
        #expect(run("cluster", "status", "--server", node.url).out.contains(Self.lines))
        #expect(run("queue", "rule", "list", "--server", node.url).out == Self.lines)
        #expect(
            run("queue", "rule", "cancel", "812", "--server", node.url).out == """
                rule 812 has ended; it caught 1,204 new messages
                to deliver held mail, run posthouse queue release --all

                """)
        #expect(node.request(2).line == "POST /v1/rules/cancel HTTP/1.1")
        #expect(node.request(2).body == "{\"id\":\"812\"}")
    }

    @Test func `the summary has a column for each age, and totals`() {
        let body = """
            {"ages":["<5m","older"],"sites":[{"site":"google","recipients":1200,"by_age":[200,1000],\
            "due":1000,"leased":20,"deferred":180,"last_reply":"421 4.7.28 slow\\u001b"},\
            {"site":"b.example","recipients":1,"by_age":[1],"held":1}]}
            """
        let node = FakeNode { _ in .init(status: 200, body: body) }
        #expect(
            run("queue", "summary", "--server", node.url).out == """
                SITE       RECIPIENTS  <5m  OLDER    DUE  LEASED  DEFERRED  HELD  LAST REPLY
                google          1,200  200  1,000  1,000      20       180     0  421 4.7.28 slow?
                b.example           1    1      0      0       0         0     1  -
                (total)         1,201  201  1,000  1,000      20       180     1

                """)
    }
}
