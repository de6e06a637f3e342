// ChildProcess.swift - starts another program, and waits for it.

package import Glibc

package struct ChildProcess {
    private let words: [String]
    /// Becomes the child's standard input.
    package var input: Int32?
    /// The file that gets the child's output and errors. The flags are added to those of `open`.
    package var log: (path: String, flags: Int32)?
    /// The child does not inherit these files.
    package var closedFiles: [Int32] = []
    /// The child has its own process group, so Ctrl-C does not reach it. It also does not inherit
    /// which signals are ignored.
    package var isDetached = false

    /// - Parameter words: the program and its arguments. A name without a slash is found in `PATH`.
    package init(_ words: [String]) { self.words = words }

    /// - Parameter name: what a failure calls the program.
    package func start(_ name: String) throws(CommandFailure) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input { posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) }
        if let log {
            let flags = O_WRONLY | O_CREAT | log.flags
            posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, log.path, flags, 0o600)
            posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO)
        }
        for file in self.closedFiles { posix_spawn_file_actions_addclose(&actions, file) }

        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // This thread may block signals; the child must not.
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let detaching = self.isDetached ? POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | detaching))

        let arguments: [UnsafeMutablePointer<CChar>?] = self.words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var child: pid_t = 0
        let code = posix_spawnp(&child, self.words[0], &actions, &attributes, arguments, environ)
        guard code == 0 else { throw .system("cannot start \(name)", code) }
        return child
    }

    /// Returns the status as `waitpid` gives it, which is 0 only after a success.
    package static func wait(for child: pid_t) -> Int32 {
        var status: Int32 = -1
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status
    }
}
