import Testing

@Suite("posthouse queue --for, rule and summary; posthouse why")
struct ThrottleCommandTests {
    private static let rule = """
        {"id":"812","action":"hold","filter":{"from":"o'b@a.example"},"by":"jo",\
        "reason":"loops\\u001b","left_ms":7200000,"messages":1204,\
        "cancel":"posthouse queue rule cancel 812","release":"posthouse queue release --all"}
        """
    private static let lines = """
        Rule     812: hold --from 'o'\\''b@a.example'   ends in 2h   caught 1,204 new messages
                 set by jo: loops?
                 to cancel the rule: posthouse queue rule cancel 812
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

    @Test func `why shows limits, nodes, replies and the next step`() {
        let body = """
            {"site":"google","found":"its name","queue":{"due":1200},"site_queue":{"due":1300},\
            "sources":[{"source":"192.0.2.1","state":"paused","until":"2026-09-04T08:47:30.000Z",\
            "connections":{"used":2,"allowed":5},"messages_per_hour":{"used":9,"allowed":null},\
            "messages_per_connection":20,"nodes":[{"name":"a","connections":2,"share":3}],\
            "replies":[{"reply":"421 slow\\u001b","class":"rate_limited",\
            "at":"2026-09-04T08:35:00.000Z"}]}],"silent_nodes":["c"],\
            "reasons":[{"sentence":"it is paused","remedy":"wait"}]}
            """
        let node = FakeNode { _ in .init(status: 200, body: body) }
        #expect(
            run("why", "a+b@gmail.com", "--server", node.url).out == """
                Provider google   (its name)
                Waiting  due 1,200   sending or waiting 0   deferred 0   held 0
                         whole provider: due 1,300   sending or waiting 0   deferred 0   held 0
                Source   192.0.2.1   paused until 2026-09-04T08:47:30Z (in 12m)
                         connections 2 of 5:   a 2 of 3
                         messages per hour 9 (no limit)   per connection 20
                         2026-09-04T08:35:00Z (30s ago) rate_limited: 421 slow?
                         no answer from c

                Why      it is paused
                Next     wait

                """)
        #expect(node.request(0).line == "GET /v1/why?domain=a%2Bb%40gmail.com HTTP/1.1")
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
                PROVIDER   RECIPIENTS  <5m  OLDER    DUE  ON NODES  DEFERRED  HELD  LAST REPLY
                google          1,200  200  1,000  1,000        20       180     0  421 4.7.28 slow?
                b.example           1    1      0      0         0         0     1  -
                (total)         1,201  201  1,000  1,000        20       180     1

                """)
    }
}
