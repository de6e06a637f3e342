// StandardError.swift - unbuffered messages that bypass the log: `listening …`, `ready`, and why a
// start has failed.
//
// Gives     plain lines for people and scripts; JSON under journald, to match the log lines.

import Glibc
import Logging
import NIOPosix
import Networking
import Primitives

enum StandardError {
    /// Whether standard error is journald's stream, named in $JOURNAL_STREAM (systemd.exec(5)).
    static let isJournal: Bool = {
        guard let named = getenv("JOURNAL_STREAM") else { return false }
        var status = stat()
        guard fstat(STDERR_FILENO, &status) == 0 else { return false }
        return String(cString: named) == "\(status.st_dev):\(status.st_ino)"
    }()

    /// Whether a line can be written within a second. Nobody may be reading the pipe.
    static var hasRoom: Bool {
        var wanted = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
        return poll(&wanted, 1, 1000) != 0
    }

    /// Ends the process in five seconds. Call it before the last writes, which may block for ever.
    static func limitLastWrites(exitingWith status: Int32) {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            withExtendedLifetime(thread) {
                sleep(5)
                _exit(status)
            }
        }
    }

    static func write(_ bytes: UnsafeRawBufferPointer) {
        guard let base = bytes.baseAddress else { return }
        var offset = 0
        while offset < bytes.count {
            let n = Glibc.write(STDERR_FILENO, base + offset, bytes.count - offset)
            if n < 0 && errno == EINTR { continue }
            // Standard error is unwritable, so the failure cannot be reported.
            if n <= 0 { return }
            offset += n
        }
    }
}

/// One line on standard error, at once.
func say(_ text: String, _ level: Logger.Level = .notice) {
    var line: [UInt8] = []
    if StandardError.isJournal {
        line += "<\(level.severity)>".utf8
        let event: JSON = [
            "time": .text(SystemClock.wallTime().rfc3339), "level": .text(level.rawValue),
            "msg": .text(text),
        ]
        line += event.bytes
    } else {
        line += text.utf8
    }
    line.append(UInt8(ascii: "\n"))
    if StandardError.hasRoom { line.withUnsafeBytes(StandardError.write) }
}
