import Primitives
import Testing

@Suite("suppress add and remove")
struct SuppressCommandTests {
    /// Runs a command against a node that refuses the request with the address `bad`.
    private func ask(_ arguments: [String], failingAt bad: String = "none")
        -> (Outcome, sent: [String])
    {
        let addresses: @Sendable (FakeNode.Request) -> [String] = {
            ((try? JSON.parse(Array($0.body.utf8)))?["addresses"]?.asList ?? []).compactMap(
                \.asText)
        }
        let node = FakeNode {
            let part = addresses($0)
            return .init(
                status: part.contains(bad) ? 503 : 200, body: "{\"changed\":\(part.count)}")
        }
        defer { node.stop() }
        let outcome = runAll(["suppress"] + arguments + ["--server", node.url])
        return (outcome, node.requests.flatMap(addresses))
    }

    @Test(arguments: ["add", "remove"])
    func `a bad row costs only itself, and a blank one nothing`(verb: String) {
        let good = (0..<600).map { "u\($0)@a.example" }
        let (outcome, sent) = self.ask([verb, "", "x@@a.example", " \r"] + good)
        #expect(sent == good && outcome.status == 65 && outcome.out.hasSuffix(" 600\n"))
        #expect(outcome.messages.first == "x@@a.example is not an address")
        #expect(self.ask([verb, "\u{FEFF}u@a.example\r", ""]).0.status == 0)
    }

    @Test func `a failure part-way says how far it came`() {
        let rows = (0..<600).map { "u\($0)@a.example" }
        let (outcome, _) = self.ask(["add"] + rows, failingAt: rows[300])
        #expect(outcome.status == 75 && outcome.messages[0].contains("the first 256 of 600"))
    }
}
