// FileStamp.swift - a value that changes with a file, and with any link on the way to it.

import Glibc

package struct FileStamp: Equatable, Sendable {
    private let numbers: [Int]

    /// Returns nil if the path leads to nothing.
    package init?(of path: String) {
        var facts = stat()
        guard stat(path, &facts) == 0 else { return nil }
        self.numbers = [
            Int(truncatingIfNeeded: facts.st_ino), facts.st_size, facts.st_ctim.tv_sec,
            facts.st_ctim.tv_nsec,
        ]
    }
}
