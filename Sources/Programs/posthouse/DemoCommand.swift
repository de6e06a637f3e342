// DemoCommand.swift - posthouse demo: a whole cluster on this machine, to try things on.

import ArgumentParser
import CLI
import CommandIO
import Demo
import Glibc
import Primitives
import UnixSignals

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo", abstract: "Run a demo cluster with simulated traffic.",
        discussion: """
            Starts real nodes in three zones on free ports of 127.0.0.1, and prints the URL of \
            their console. Simulated customers send mail to simulated providers, which throttle, \
            block, bounce and complain. No mail leaves this machine.

            On a terminal, press l to kill the leader, z to kill a zone, r to restart the nodes, \
            and s to make a node faulty or healthy again. The demo ends with q, Ctrl-C or \
            --seconds. The last line reports whether any test mail was lost or sent twice. The \
            exit code is 1 if mail was lost.
            """)

    @Option(help: "The number of nodes, from 1 to 9.") var nodes = 3
    @Option(
        help: "The directory for settings, certificates and queues. Defaults to a temporary one.")
    var dir: String?
    @Option(help: "Stop after this many seconds of traffic.") var seconds: Int?
    @Option(
        help: """
            The number of test messages per second. With 0, no mail is sent at all. Defaults to \
            100, or to 20 in an unoptimized program.
            """)
    var load: Int?

    func validate() throws {
        guard DemoOptions.nodesRange.contains(self.nodes) else {
            throw ValidationError("--nodes takes 1 to 9")
        }
        guard self.load.map(DemoOptions.loadRange.contains) ?? true else {
            throw ValidationError("--load takes 0 to 10000 messages per second")
        }
        guard self.seconds.map({ $0 >= 0 }) ?? true else {
            throw ValidationError("--seconds takes a number from 0 on")
        }
    }

    func run() async throws {
        signal(SIGPIPE, SIG_IGN)
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm, .sighup, .sigusr1)
        let (requests, source) = AsyncStream<DemoRequest>.makeStream()
        let listening = Task {
            for await signal in signals { source.yield(signal == .sigusr1 ? .restart : .end) }
        }
        var options = DemoOptions()
        options.nodes = self.nodes
        options.directory = self.dir
        options.seconds = self.seconds
        options.load = self.load ?? (Version.isOptimized ? 100 : 20)
        let code = await Demo.run(options, requests: requests, terminal: .system)
        listening.cancel()
        if code != ExitStatus.ok.rawValue { throw ExitCode(code) }
    }
}

extension DemoCommand: CommandWithExamples {
    static let examples = [
        CommandExample("Try a cluster of three nodes for a minute.", "demo --seconds 60")
    ]
}
