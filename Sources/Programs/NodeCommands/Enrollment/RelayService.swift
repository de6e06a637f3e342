// RelayService.swift - stops and starts the systemd unit, or tells the operator what to start.

import API
import CLI
import CommandIO
import Glibc
import Primitives

struct RelayService {
    private static let startTimeout = Duration.seconds(60)
    private static let pollMicroseconds: UInt32 = 200_000

    private let machine: Installation
    private let terminal: Terminal
    /// The unit runs the node of these settings.
    let isManaged: Bool

    init(_ machine: Installation, _ terminal: Terminal) {
        self.machine = machine
        self.terminal = terminal
        self.isManaged =
            machine.isUsual && geteuid() == 0 && SetupFiles.exists("/run/systemd/system")
            && (Self.systemctl("is-active") || Self.systemctl("is-enabled"))
    }

    var startCommand: String {
        self.isManaged ? "systemctl start posthouse" : "posthouse serve\(self.machine.option)"
    }

    /// If `body` fails, a unit that was running is started again.
    func whileStopped<Value>(
        _ body: () throws(CommandFailure) -> Value
    ) throws(CommandFailure) -> Value {
        guard self.isManaged else { return try body() }
        let wasActive = Self.systemctl("is-active")
        try self.control("stop")
        do {
            return try body()
        } catch {
            if wasActive, !Self.systemctl("start") {
                self.terminal.tell("the service did not start again; see journalctl -u posthouse")
            }
            throw error
        }
    }

    /// Starts the unit and waits until the node works in its cluster.
    func start() throws(CommandFailure) {
        guard self.isManaged else {
            return self.terminal.tell("Next: start or restart the node: \(self.startCommand)")
        }
        try self.control("start")
        let client = try AdminClient(localNodeOf: self.machine.file, token: nil, authority: nil)
        let deadline = self.terminal.now() + Self.startTimeout.inMilliseconds
        while self.terminal.now() < deadline {
            // A node that is starting does not answer yet.
            let answer = try? client.call(API.clusterStatus)
            if answer?.value.queue != nil { return self.terminal.tell("the node is ready") }
            usleep(Self.pollMicroseconds)
        }
        throw CommandFailure(
            .tryAgain,
            "the node is set up, but not ready yet; see posthouse cluster status and journalctl -u "
                + "posthouse, and check that all nodes reach each other's peer port")
    }

    private func control(_ verb: String) throws(CommandFailure) {
        self.terminal.tell("running systemctl \(verb) posthouse")
        guard Self.systemctl(verb) else {
            throw CommandFailure(
                .tryAgain, "that failed; see journalctl -u posthouse, then repeat this command")
        }
    }

    private static func systemctl(_ verb: String) -> Bool {
        // `try?`: a machine without systemctl has no unit to control.
        let child = try? ChildProcess(["systemctl", "--quiet", verb, "posthouse"]).start(
            "systemctl")
        return child.map(ChildProcess.wait) == 0
    }
}
