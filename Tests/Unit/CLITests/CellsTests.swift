import Testing

@Suite("Commands over several cells")
struct CellsTests {
    private func node(_ health: String, id: String) -> FakeNode {
        let body = ClusterCommandTests.status(health)
            .replacing("\"term\":", with: "\"cluster_id\":\"\(id)\",\"term\":")
        return FakeNode { _ in .init(status: 200, body: body) }
    }

    private func dead() -> FakeNode {
        let node = self.node("healthy", id: "0")
        node.stop()
        return node
    }

    @Test func `status has a row for each cell, and their sums`() {
        let (east, west) = (self.node("healthy", id: "e"), self.node("healthy", id: "f"))
        let cells = ["--cell", "east=\(east.url)", "--cell", "west=\(west.url)"]
        let outcome = runAll(["cluster", "status"] + cells)
        #expect(outcome.status == 0)
        #expect(
            outcome.out == """
                Cells    healthy, 2 of 2 cells healthy

                CELL  HEALTH   NODES  CAN LOSE  LEADER  QUEUED  OLDEST  ACCEPTED  DELIVERED  \
                DEFERRED
                east  healthy      1         0  a       18,204     41m     238/s      9.0/s  \
                     0/s
                west  healthy      1         0  a       18,204     41m     238/s      9.0/s  \
                     0/s
                all                                     36,408     41m     476/s       18/s  \
                     0/s

                """)
        let json = runAll(["cluster", "status", "-o", "json"] + cells).out
        #expect(json.hasPrefix(#"{"schema":"posthouse.cells/1","status":"healthy","#))
        #expect(json.contains(#""messages":36408,"recipients":36600"#))
    }

    @Test func `a node that is down or cut off does not speak for its cell`() {
        let nodes = [self.dead(), self.node("no_quorum", id: "e"), self.node("healthy", id: "e")]
        let outcome = run("cluster", "health", "--cell", nodes.map(\.url).joined(separator: ","))
        #expect(outcome.status == 0 && outcome.out == "healthy, 1 of 1 cells healthy\n")
    }

    @Test(arguments: [
        ("healthy", "dead", 0, 10), ("healthy", "no_quorum", 0, 10), ("degraded", "healthy", 0, 10),
        ("no_quorum", "dead", 11, 11), ("dead", "dead", 69, 69),
    ])
    func `exit codes say whether any cell takes mail`(
        east: String, west: String, status: Int, health: Int
    ) {
        let cells = [("e", east), ("f", west)].flatMap { name, state in
            [
                "--cell",
                "\(name)=\((state == "dead" ? self.dead() : self.node(state, id: name)).url)",
            ]
        }
        let page = runAll(["cluster", "status"] + cells)
        #expect(page.status == status)
        #expect(page.out.contains("Why      f: no node answers at") == (west == "dead"))
        #expect(runAll(["cluster", "health"] + cells).status == health)
    }

    @Test func `mistakes in the options are named`() {
        let url = self.node("healthy", id: "e").url
        let mistakes = [
            (["--cell", "a=\(url)", "--cell", "b=\(url)"], "a and b are one cluster"),
            (["--cell", "a=\(url)", "--cell", "a=\(url)"], "the cell a is given twice"),
            (["--cell", "a="], "write a cell like"), (["--cell", ""], "--cell is empty"),
            (["--cell", "a=b"], "b is not a URL"),
            (["--cell", url, "--server", url], "not both"),
            (["--cell", url, "--local"], "--local"),
        ]
        for (options, message) in mistakes {
            let outcome = runAll(["cluster", "status"] + options)
            #expect(
                outcome.status == 64 && outcome.messages.joined().contains(message), "\(outcome)")
        }
    }
}
