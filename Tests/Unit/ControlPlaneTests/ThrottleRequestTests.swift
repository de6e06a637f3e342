import Testing

extension AdminServerTests {
    @Test func `a rule takes only what makes sense for future mail`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            let set = try await client.post(
                "/v1/queue/hold", #"{"filter":{"domain":"Y.Z","newer_ms":5},"for_ms":1000}"#)
            #expect(set.body.contains(#""matched":3"#) && set.body.contains(#""rule":{"id":"7""#))
            for (verb, filter, time, reason) in [
                ("retry", #""all":true"#, 1000, "only hold, bounce, drop, move and limit"),
                ("hold", #""all":true"#, 999, "1s … 30d"), ("hold", #""all":true"#, -1, "1s … 30d"),
                ("hold", #""all":true"#, .max, "1s … 30d"), ("drop", "", 1000, "no filter"),
                ("drop", #""id":"1-2""#, 1000, "by id"), ("drop", #""older_ms":1"#, 1000, "older"),
                ("drop", #""state":"held""#, 1000, "by state"),
                ("drop", #""account":"""#, 1000, "account is empty"),
            ] {
                let answer = try await client.post(
                    "/v1/queue/\(verb)", #"{"filter":{\#(filter)},"for_ms":\#(time)}"#)
                #expect(answer.status == 400 && answer.body.contains(reason), "\(answer.body)")
            }
        }
        #expect(node.asked() == ["set hold [domain=y.z] 1000 [domain=y.z,newer=5] false"])
    }

    @Test func `rules are listed and cancelled`() async throws {
        try await self.serve { client async throws in
            let start = #"{"schema":"posthouse.rules/1","rules":[{"id":"7","#
            #expect(try await client.get("/v1/rules").body.hasPrefix(start))
            for (id, status, text) in [
                ("7", 200, start), ("8", 404, "no_such_rule"), ("x", 400, "number"),
            ] {
                let answer = try await client.post("/v1/rules/cancel", #"{"id":"\#(id)"}"#)
                #expect(answer.status == status && answer.body.contains(text))
            }
        }
    }

    @Test func `why and resume take a domain in any spelling, an address or a name`() async throws {
        let node = FakeNode()
        try await self.serve(node) { client async throws in
            for text in ["B%C3%9CCHER.example.", "%3CJo@Y.Z%3E", "@y.z", "My_Site", "smtp:h:25"] {
                let answer = try await client.get("/v1/why?domain=\(text)")
                #expect(answer.body.hasPrefix(#"{"schema":"posthouse.why/1""#), "\(answer.body)")
            }
            for query in ["", "?domain=", "?domain=a%20b", "?site=y.z", "?domain=a&domain=b"] {
                #expect(try await client.get("/v1/why\(query)").status == 400, "\(query)")
            }
            #expect(try await client.post("/v1/sites/resume", #"{"site":"Y.Z"}"#).status == 200)
        }
        #expect(
            node.asked() == [
                "why xn--bcher-kva.example -", "why y.z Jo@y.z", "why y.z -", "why my_site -",
                "why smtp:h:25 -", "resume y.z",
            ])
    }

    @Test func `the summary has every member of its schema`() async throws {
        try await self.serve { client async throws in
            #expect(
                try await client.get("/v1/queue/summary").body == """
                    {"schema":"posthouse.summary/1","ages":["<5m"],"sites":[{"site":"-",\
                    "recipients":0,"by_age":[],"due":0,"leased":0,"deferred":0,"held":0,\
                    "last_reply":null}]}

                    """)
        }
    }
}
