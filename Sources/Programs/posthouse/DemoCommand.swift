// DemoCommand.swift - posthouse demo: a whole cluster on this machine, to try things on.

import ArgumentParser
import CLI
import CommandIO
import Demo
import Glibc
import UnixSignals

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo", abstract: "Run a whole cluster on this machine, under load.",
        discussion: """
            Starts real nodes in three zones on free ports of 127.0.0.1, and prints the address of \
            their console. Around them are invented customers, and providers that slow, block, \
            bounce and complain. No mail leaves this machine. On a terminal, the key l kills the \
            leader, z kills a zone, r restarts the nodes, s makes a node sick or well again, and \
            q ends the demo, as do Ctrl-C and --seconds. The last line says whether mail of the \
            load was lost or sent twice. The exit code is 1 if some was lost.
            """)

    @Option(help: "How many nodes, 1 to 9.") var nodes = 3
    @Option(
        help: "Keep settings, certificates and queues here; else in a temporary directory.")
    var dir: String?
    @Option(help: "End after this many seconds of load.") var seconds: Int?
    @Option(help: "Messages per second of the counted load; 0: no mail at all.") var load = 100

    func validate() throws {
        guard DemoOptions.nodesRange.contains(self.nodes) else {
            throw ValidationError("--nodes takes 1 to 9")
        }
        guard DemoOptions.loadRange.contains(self.load) else {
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
        options.load = self.load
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
