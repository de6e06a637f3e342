// StatusWatch.swift - `cluster status --watch`: asks again and again, until a signal ends it.
//
// Gives     a screen on a terminal; else a line, or a document, for each answer.
// Never     leaves a mode of the terminal changed, so no signal needs a handler.

import API
import CommandIO
import Glibc
import Primitives

struct StatusWatch {
    static let intervals = Duration.milliseconds(200) ... .seconds(3600)
    /// The providers cost a node more than the status does.
    private static let providersMilliseconds: Int64 = 5000
    /// Then a node that hangs shows as one that does not answer.
    private static let silenceMax = Duration.seconds(5)

    var client: AdminClient
    let interval: Duration
    let output: OutputFormat
    let terminal: Terminal
    var isWide = false

    /// - Throws: if the first request fails, or the key stops working.
    mutating func run() throws(CommandFailure) -> Never {
        self.client.silenceMax = Self.silenceMax
        var answer: Answer<ClusterDocument>? = try self.client.call(API.clusterStatus)
        var screen = WatchScreen(answer?.value ?? ClusterDocument())
        screen.isWide = self.isWide
        var (answeredAt, providersAt) = (self.terminal.now(), Int64(0))
        // What was on the screen scrolls up, and is not overwritten.
        if let size = self.size { self.terminal.write(String(repeating: "\n", count: size.rows)) }
        while true {
            let now = self.terminal.now()
            screen.time = WallTime(milliseconds: now)
            screen.curves.add(answer?.value, atMilliseconds: now)
            if let answer { (screen.status, screen.silence, answeredAt) = (answer.value, nil, now) }
            if self.size != nil, answer != nil, abs(now - providersAt) >= Self.providersMilliseconds
            {
                screen.providers =
                    screen.status.health == .noQuorum
                    ? SlowProviders(unknown: "no quorum") : SlowProviders(asking: self.client)
                providersAt = now
            }
            // NIO ignores SIGPIPE, so the command would outlive a reader such as `head`.
            let handler = signal(SIGPIPE, SIG_DFL)
            self.show(screen, answer?.json)
            signal(SIGPIPE, handler)
            usleep(UInt32(clamping: self.interval.inMilliseconds * 1000))
            do {
                answer = try self.client.call(API.clusterStatus)
            } catch {
                if error.status == .notPermitted { throw error }
                if self.size == nil, answer != nil {
                    self.terminal.tell("posthouse: \(error.message)")
                }
                (answer, screen.silence) = (nil, (error.message, self.terminal.now() - answeredAt))
            }
        }
    }

    /// Nil unless a screen is drawn.
    private var size: (columns: Int, rows: Int)? {
        self.output == .table && self.terminal.environment("TERM") != "dumb"
            ? self.terminal.screen() : nil
    }

    private func show(_ screen: WatchScreen, _ json: JSON?) {
        if self.output == .json {
            if let json { self.terminal.write(json: json) }
        } else if let (columns, rows) = self.size {
            // Wrapping is off meanwhile, since a character may be two columns wide. The last column
            // stays free: erasing the rest of a full line would take its last character.
            let lines = screen.lines(columns: columns - 1, rows: rows).map { $0 + "\u{1B}[K\n" }
            self.terminal.write("\u{1B}[H\u{1B}[?7l" + lines.joined() + "\u{1B}[J\u{1B}[?7h")
        } else {
            self.terminal.write(screen.line + "\n")
        }
    }
}
