// NodeProcess.swift - a node as a child process of the demo.
//
// Never     outlives the demo. Its standard input is a socket whose other end only the demo holds.
//           The node exits at EOF, however the demo ends (`serve --until-input-ends`).
// Threads   one of `reapers` waits for each child.

import CommandIO
import Glibc
import NIOPosix
import Synchronization

/// Starts nodes, and knows which run.
final class NodeProcesses: Sendable {
    /// How a child has ended.
    struct End: Sendable {
        var place: Int
        var pid: pid_t
        /// "exit code 70", "signal 9".
        var text: String
    }

    private let nodes: [DemoNode]
    private let program: String
    private let lifeline: (read: Int32, write: Int32)
    private let reapers: NIOThreadPool
    /// Process ids by node index; nil if the node is not running.
    private let pids: Mutex<[pid_t?]>
    private let ended: @Sendable (End) -> Void

    /// - Parameter ended: called on a thread of its own when a child has ended.
    init(
        _ nodes: [DemoNode], ended: @escaping @Sendable (End) -> Void
    ) throws(CommandFailure) {
        var ends: [Int32] = [0, 0]
        // Unlike pipe(), socketpair() sets close-on-exec atomically, so no child inherits an end.
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else {
            throw CommandFailure(.inputOutput, "no pipe for the nodes: \(DemoFolder.reason())")
        }
        self.lifeline = (ends[0], ends[1])
        self.program = try Self.ownProgram()
        self.nodes = nodes
        self.pids = Mutex(nodes.map { _ in nil })
        self.ended = ended
        self.reapers = NIOThreadPool(numberOfThreads: nodes.count)
        self.reapers.start()
    }

    static func ownProgram() throws(CommandFailure) -> String {
        var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink("/proc/self/exe", &bytes, bytes.count)
        guard count > 0 else {
            throw CommandFailure(.internalFault, "cannot find this program: \(DemoFolder.reason())")
        }
        return String(decoding: bytes.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Process ids by node index; nil if the node is not running.
    var running: [pid_t?] { self.pids.withLock { $0 } }

    /// Starts the node unless it runs.
    func start(_ place: Int) throws(CommandFailure) {
        guard self.running[place] == nil else { return }
        let pid = try self.spawn(self.nodes[place])
        self.pids.withLock { $0[place] = pid }
        self.reapers.submit { _ in
            let status = ChildProcess.wait(for: pid)
            self.pids.withLock { $0[place] = nil }
            let number = status & 0x7F
            let text = number == 0 ? "exit code \((status >> 8) & 0xFF)" : "signal \(number)"
            self.ended(End(place: place, pid: pid, text: text))
        }
    }

    private func spawn(_ node: DemoNode) throws(CommandFailure) -> pid_t {
        var child = ChildProcess([
            self.program, "serve", "--config", node.settingsPath, "--until-input-ends",
        ])
        child.input = self.lifeline.read
        child.log = (node.logPath, O_APPEND)
        // NIO's sockets survive exec. A node would keep open a port that the demo has closed.
        child.closedFiles = DemoFolder.names(in: "/proc/self/fd").compactMap { Int32($0) }
            .filter { $0 > STDERR_FILENO }
        // Ctrl-C must reach only the demo, which stops the nodes gracefully.
        child.isDetached = true
        return try child.start("node \(node.name)")
    }

    /// - Parameter places: nil: all nodes.
    func signal(_ number: Int32, to places: [Int]? = nil) {
        // Hold the lock, because a reaped pid may be reused by another process.
        self.pids.withLock { pids in
            for case let pid? in places?.map({ pids[$0] }) ?? pids { kill(pid, number) }
        }
    }

    /// Call after all nodes have exited.
    func shutdown() async throws {
        try await self.reapers.shutdownGracefully()
        close(self.lifeline.read)
        close(self.lifeline.write)
    }
}
