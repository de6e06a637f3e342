// Footer.swift - live lines at the bottom of a terminal. All other output scrolls above them.
//
// Threads   any; all output is under one lock.

import CommandIO
import Synchronization

final class Footer: Sendable {
    private let plain: Terminal
    private let lines = Mutex<[String]>([])

    init(_ terminal: Terminal) { self.plain = terminal }

    /// Whether anybody sees it.
    var isShown: Bool { self.plain.draw != nil && self.plain.environment("TERM") != "dumb" }

    /// Use this for all other output.
    var terminal: Terminal {
        var terminal = self.plain
        terminal.tell = { text in self.above { self.plain.tell(text) } }
        terminal.writeBytes = { bytes in self.above { self.plain.writeBytes(bytes) } }
        return terminal
    }

    func show(_ new: [String]) {
        guard self.isShown else { return }
        self.lines.withLock { lines in
            guard lines != new else { return }
            self.plain.draw?(Self.back(over: lines) + Self.drawing(new))
            lines = new
        }
    }

    private func above(_ write: () -> Void) {
        self.lines.withLock { lines in
            guard !lines.isEmpty else { return write() }
            self.plain.draw?(Self.back(over: lines) + Self.drawing([]))
            write()
            self.plain.draw?(Self.drawing(lines))
        }
    }

    private static func back(over lines: [String]) -> String {
        lines.isEmpty ? "" : "\r\u{1B}[\(lines.count)A"
    }

    /// Wrapping is off meanwhile, so that each line takes one row.
    private static func drawing(_ lines: [String]) -> String {
        "\u{1B}[?7l" + lines.map { $0 + "\u{1B}[K\n" }.joined() + "\u{1B}[J\u{1B}[?7h"
    }
}
