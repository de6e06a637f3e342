// Restart.swift - replaces the process by a new start of the same program.
//
// Why       an exit would need a supervisor that starts the node again, and would count as a fault.
// Standard  execve(2): the process id stays, and so do open files and the mask of signals.

import Glibc
import Settings

enum Restart {
    private static let mark = "POSTHOUSE_RESTARTED"

    /// A process restarts itself once at most, so that no fault can make it loop.
    static var hasHappened: Bool { getenv(Self.mark) != nil }

    /// - Parameter counts: false if the node begins anew, as with an empty disk.
    /// - Returns: only after a failure, with its reason.
    static func replaceProcess(counts: Bool = true) -> String {
        // Not every library asks for this when it opens a file or a socket.
        for name in (try? FileAccess.system.list("/proc/self/fd")) ?? [] {
            if let file = Int32(name), file > STDERR_FILENO { _ = fcntl(file, F_SETFD, FD_CLOEXEC) }
        }
        // The threads of Swift's tasks block all signals.
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        if counts { setenv(Self.mark, "1", 1) } else { unsetenv(Self.mark) }
        // By its own path, since the process is named after it.
        guard let program = realpath("/proc/self/exe", nil) else {
            return String(cString: strerror(errno))
        }
        execv(program, CommandLine.unsafeArgv)
        return String(cString: strerror(errno))
    }
}
