// HarnessTests.swift - the tools of these tests do what the other tests believe.

import Foundation
import Testing

extension ProcessTests {
    @Suite("The tools of the tests", .timeLimit(.minutes(5))) struct HarnessTests {
        @Test func `the sink notes what the client sends, dots and all`() throws {
            let sink = try Sink()
            let client = try MailClient(port: sink.port)
            let message = MailClient.message("m1") + ".hidden\r\n..two\r\n"
            let reply = try client.send(to: ["a@x.example", "b@x.example"], message)
            #expect(reply.code == 250)
            let arrival = try #require(try sink.wait(for: 1).first)
            #expect(arrival.content == message)
            #expect(arrival.recipients == ["a@x.example", "b@x.example"])
            #expect(arrival.from == "sender@client.example")
            #expect(arrival.marker == "m1")
        }

        @Test func `the sink refuses as it is told`() throws {
            let sink = try Sink { stage, text in
                if stage == .rcpt && text.contains("bad@") { return .reply("550 5.1.1 no") }
                if stage == .dot && text.contains("later") { return .reply("451 4.3.0 later") }
                return nil
            }
            let client = try MailClient(port: sink.port)
            #expect(try client.send(to: ["bad@x.example"], "A: b\r\n\r\n").code == 550)
            _ = try client.command("RSET")
            #expect(try client.send("Subject: later\r\n\r\n").code == 451)
            #expect(sink.arrivals.current.count == 1)
            #expect(sink.accepted.isEmpty)
        }

        @Test func `a child's output, errors and exit code are told apart`() throws {
            let ended = try run("sh", ["-c", "cat; echo no >&2; exit 3"], input: "yes")
            #expect(ended.outputText == "yes")
            #expect(ended.errorText == "no\n")
            #expect(ended.status == 3)
            let endless = try ChildProcess("cat", ["/dev/zero"])
            endless.signal(SIGKILL)
            #expect(try endless.wait(seconds: 10).status == 128 + 9)
        }

        private func failures(of test: () throws -> Void) rethrows -> [String] {
            let checks = FinalChecks()
            try FinalChecks.$current.withValue(checks, operation: test)
            return checks.failures
        }

        @Test(arguments: [
            ("exit 0", true, 0), ("exit 70", true, 1), ("exit 0", false, 0), ("exit 134", false, 1),
        ])
        func `a node that fails at shutdown fails the test`(
            ending: String, isStopped: Bool, count: Int
        ) throws {
            let folder = try Folder()
            let script = """
                #!/bin/sh
                trap '\(ending)' TERM
                echo ready >&2
                for _ in $(seq 600); do sleep 0.1; done
                """
            let program = try folder.write("node", script)
            chmod(program, 0o755)
            let failures = try self.failures {
                let relay = try Relay(RelaySettings(program: program), folder: folder)
                if isStopped { try relay.stop() }
            }
            #expect(failures.count == count, "\(failures)")
        }

        @Test(arguments: 1...3)
        func `a repeat or a report fails the test that did not wait for it`(awaited: Int) throws {
            let failures = try self.failures {
                let sink = try Sink()
                let client = try MailClient(port: sink.port)
                for _ in 0..<2 { _ = try client.send(MailClient.message("twice")) }
                _ = try client.send(from: "", MailClient.message("report"))
                _ = try sink.wait(for: awaited)
            }
            #expect(failures.count == 3 - awaited)
        }

        @Test func `the name server answers as dig expects`() throws {
            try need("dig", package: "bind9-dnsutils")
            let names = try NameServer()
            names.set("mx.dest.example", "127.0.0.2")
            func dig(_ name: String, _ type: String) throws -> String {
                try run(
                    "dig",
                    [
                        "@127.0.0.1", "-p", "\(names.port)", "+tries=1", "+noedns", "+short", name,
                        type,
                    ]
                ).outputText
            }
            #expect(try dig("mx.dest.example", "A") == "127.0.0.2\n")
            #expect(try dig("mx.dest.example", "AAAA") == "")
            #expect(try dig("dest.example", "A") == "")
        }
    }
}
