// OptionCheckTests.swift - no command obeys only a part of its command line.

import ArgumentParser
import CommandIO
import NodeCommands
import Primitives
import Testing

@testable import CLI

@Suite("Repeated and empty options") struct OptionCheckTests {
    private static func leaves(_ command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        let children = command.configuration.subcommands
        return children.isEmpty ? [command] : children.flatMap(Self.leaves)
    }

    /// The command does not run.
    private static func passes(_ words: [String], _ command: any ParsableCommand.Type) -> Bool {
        var quiet = Terminal.current
        quiet.tell = { _ in }
        let result = Terminal.$current.withValue(quiet) {
            Result { try OptionCheck.check(words, of: command.init()) }
        }
        return if case .success = result { true } else { false }
    }

    @Test func `in all commands, a second value counts, is refused, or selects nothing`() throws {
        var overridden: Set<String> = []
        for command in CommandTree.groups(servers: []).flatMap(\.subcommands).flatMap(Self.leaves) {
            let dump = try JSON.parse(Array(command._dumpHelp().utf8))
            let all = try #require(dump["command"]?["arguments"]?.asList)
            for option in all where option["kind"] == "option" {
                let name = try #require(option["preferredName"]?["name"]?.asText)
                let passes = Self.passes(["--\(name)", "a", "--\(name)=b"], command)
                if option["isRepeating"] == true {
                    #expect(passes, "\(command) --\(name)")
                } else if passes {
                    overridden.insert(name)
                }
            }
        }
        #expect(
            overridden.sorted().joined(separator: " ") == """
                advertise base ca config description dir expires file fingerprint hash interval \
                join-token-file keys limit max-queued-bytes max-queued-messages output overlap \
                password-file pool priority rate reason seal-key secrets server sort step timeout \
                token-file ttl wait
                """)
    }

    @Test(arguments: [
        "queue drop --yes --tag a --tag b", "queue hold --yes --domain=a --domain b",
        "webhook update wh_1 --events delivered --events returned", "send -f a@x --from b@x c@y",
        "events --account ''", "suppress remove --account '' a@x.example", "trace --outcome ''",
    ])
    func `a refused command asks no node`(line: String) {
        let node = FakeNode { _ in .init(status: 200, body: "{}") }
        let words = line.split(separator: " ").map { $0 == "''" ? "" : String($0) }
        #expect(runAll(words + ["--server", node.url]).status == 64)
        #expect(node.requests.isEmpty)
    }

    @Test func `what loses nothing passes`() {
        #expect(Self.passes(["--tag", "a", "--tag=a", "--yes", "--yes"], QueueDrop.self))
        #expect(Self.passes(["--tag", "a", "--", "--tag", "b"], QueueDrop.self))
        #expect(Self.passes(["--events", "", "--tag", ""], WebhookUpdate.self))
        #expect(Self.passes(["--after", "", "--from", ""], EventsCommand.self))
    }
}
