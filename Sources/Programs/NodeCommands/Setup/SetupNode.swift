// SetupNode.swift - the node through which `posthouse setup` stores its work.
//
// Order     the node that runs; else the systemd unit; else a child process for the moment.
// Never     a child that outlives the command: it ends with its input, which only we hold open.

import API
import CLI
import CommandIO
import Glibc
import Settings

final class SetupNode {
    private static let startMillisecondsMax: Int64 = 120_000
    private static let pollMicroseconds: UInt32 = 100_000

    private let machine: Installation
    private let terminal: Terminal
    private var child: (pid: pid_t, input: Int32)?
    /// What the operator must do, so that a node runs with the new settings.
    private(set) var stepLeft: String?

    init(_ machine: Installation, _ terminal: Terminal) {
        self.machine = machine
        self.terminal = terminal
    }

    private var log: String { self.machine.settings.node.data + "/setup.log" }

    func start() throws(CommandFailure) -> AdminClient {
        let service = RelayService(self.machine, self.terminal)
        if AdminClient.running(self.machine.file) == nil {
            if service.isManaged {
                try service.start()
            } else {
                try self.spawn()
                self.stepLeft = "Start the relay: \(service.startCommand)"
            }
        }
        let client = try self.awaitReadiness()
        let running = try client.call(API.effectiveConfig).value
        let name = running.values.first { $0.key == "node.hostname" }?.value
        let addresses = running.values.first { $0.key == "delivery.public_address" }?.value ?? ""
        if name == "\"\(self.machine.settings.node.hostname)\"",
            self.machine.settings.delivery.publicAddresses.allSatisfy({
                addresses.contains("\"\($0)\"")
            }),
            !running.restart.contains("node.hostname")
        {
            return client
        }
        guard service.isManaged else {
            self.stepLeft =
                "Restart the relay, so that it uses its new host name or address. Until then, "
                + "posthouse dns and posthouse doctor judge the former one."
            return client
        }
        try service.whileStopped { () throws(CommandFailure) in }
        try service.start()
        return try self.awaitReadiness()
    }

    func stopIfOurs() {
        guard let child else { return }
        kill(child.pid, SIGTERM)
        while waitpid(child.pid, nil, 0) < 0, errno == EINTR {}
        close(child.input)
        unlink(self.log)
    }

    /// A node can check settings only when it has a leader and has opened its listeners.
    private func awaitReadiness() throws(CommandFailure) -> AdminClient {
        let deadline = self.terminal.now() + Self.startMillisecondsMax
        var failure = CommandFailure(.tryAgain, "the node does not answer; see its log")
        while self.terminal.now() < deadline {
            try self.checkChild()
            if let client = AdminClient.running(self.machine.file) {
                do throws(CommandFailure) {
                    var request = ConfigApplyRequest()
                    request.text = try client.call(API.showConfig).value.text
                    request.options.dryRun = true
                    request.options.force = true
                    _ = try client.call(API.applyConfig, body: request)
                    return client
                } catch {
                    guard error.status.isTransient else { throw error }
                    failure = error
                }
            }
            usleep(Self.pollMicroseconds)
        }
        throw failure
    }

    private func checkChild() throws(CommandFailure) {
        var status: Int32 = 0
        guard let child, waitpid(child.pid, &status, WNOHANG) == child.pid else { return }
        close(child.input)
        self.child = nil
        for line in (try SetupFiles.read(self.log) ?? "").split(separator: "\n")
        where !line.hasPrefix("{") && !line.hasPrefix("listening") {
            self.terminal.tell(String(line))
        }
        let code = ExitStatus(rawValue: (status >> 8) & 0xFF) ?? .ok
        throw CommandFailure(
            code == .ok ? .internalFault : code,
            "the relay does not start with \(self.machine.file); correct that, and repeat this")
    }

    private func spawn() throws(CommandFailure) {
        // The relay's user could not open what a child of root has written.
        guard try DataDirectory(self.machine).owner?.user ?? 0 == 0 else {
            throw CommandFailure(
                .noNodeReachable,
                "the relay does not run; start it, as with systemctl enable --now posthouse, and "
                    + "repeat this command")
        }
        var ends: [Int32] = [0, 0]
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else { throw .system("no socket") }
        defer { close(ends[0]) }
        var relay = ChildProcess([
            "/proc/self/exe", "serve", "--config", self.machine.file, "--until-input-ends",
        ])
        relay.input = ends[0]
        relay.log = (self.log, O_TRUNC | O_NOFOLLOW)
        do {
            self.child = (try relay.start("the relay"), ends[1])
        } catch {
            close(ends[1])
            throw error
        }
    }
}
