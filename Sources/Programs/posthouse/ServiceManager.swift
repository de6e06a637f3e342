// ServiceManager.swift - tells systemd whether the node has started.
//
// A playbook restarts one node after another, and must stop at the first that has a problem. So
// `systemctl restart` waits until the node is ready, and fails if the process exits before that.
// A node that only waits for its peers counts as started, since no boot may depend on them.
//
// A node can also refuse its files, or lack a port, and go on with the last version of the
// settings. systemd has no result for that, so the node takes two starts:
//
// 1. The first process leaves a mark in the unit's runtime directory, and exits. The command fails.
// 2. systemd starts another process, which finds the mark and goes on.
//
// Standard  sd_notify(3); RuntimeDirectory= in systemd.exec(5).

import CommandIO
import Glibc
import Logging
import Storage
import Synchronization

enum ServiceManager {
    /// A node whose peers are up has joined them by this time.
    private static let peerWait = Duration.seconds(5)

    private static let socket = getenv("NOTIFY_SOCKET").map { String(cString: $0) }
    private static let mark = getenv("RUNTIME_DIRECTORY").map { String(cString: $0) + "/refused" }
    /// The previous process has left the mark. Reading this removes the mark.
    private static let hasFailedOnce = Self.mark.map { rmdir($0) == 0 } ?? false
    private static let isStarted = Atomic<Bool>(false)

    /// Whether an operator's command may still wait for the result of this start.
    static var isWaiting: Bool {
        !Self.hasFailedOnce && Self.socket != nil && !Self.isStarted.load(ordering: .relaxed)
    }

    /// Reports the start as successful after `peerWait`, unless the task is cancelled.
    @discardableResult
    static func reportStartSoon() -> Task<Void, any Error> {
        Task {
            try await Task.sleep(for: Self.peerWait)
            Self.reportStart()
        }
    }

    static func reportStart() {
        guard let socket, !Self.isStarted.exchange(true, ordering: .relaxed) else { return }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        // An abstract address is written with `@` in place of its first byte, which is 0.
        let name = (socket.hasPrefix("@") ? [0] + socket.utf8.dropFirst() : Array(socket.utf8))
            .prefix(MemoryLayout.size(ofValue: address.sun_path))
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let file = Glibc.socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(file) }
        let (text, length) = ("READY=1", MemoryLayout<sa_family_t>.size + name.count)
        let sent = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(file, text, text.utf8.count, 0, $0, socklen_t(length))
            }
        }
        if sent < 0 { say("posthouse: cannot notify systemd: \(errorText(errno))", .warning) }
    }

    /// Returns the failure with which this start must end, or nil if the node should go on.
    static func failure(despite fault: String) -> StartFailure? {
        guard Self.isWaiting, let mark, mkdir(mark, 0o700) == 0 else { return nil }
        let next = "This start fails so that you notice. The next one tries the last settings."
        return StartFailure(remedy: "\(fault)\n\(next)", status: .tryAgain)
    }
}
