// Serve.swift - posthouse serve: runs one node from startup to shutdown.
//
// Start     settings, storage, delivery, admin, node (waits for any peers, restores the queue,
//           opens the node session), listeners; then `ready` on standard error.
// Stop      SIGTERM or SIGINT: readiness fails, new SMTP sessions get 421, transactions finish,
//           deliveries finish or are released, the node session closes, a checkpoint is written.
// Reload    SIGHUP: settings, users, routes, relay rules, certificates, listeners; all or nothing.

import ArgumentParser
import Console
import Glibc
import Logging
import Metrics
import NIOCore
import NIOPosix
import Networking
import Primitives
import Settings
import Synchronization
import UnixSignals

struct Serve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a node in the foreground.",
        discussion: "SIGTERM drains and ends it, SIGHUP reloads the settings.")

    @Option(help: "The settings file.")
    var config = "/etc/posthouse/posthouse.toml"

    @Flag(
        help: "End at once when standard input ends, so that the node cannot outlive its parent.")
    var untilInputEnds = false

    func run() async throws {
        var settings: Settings
        do {
            settings = try SettingsParser.load(self.config)
        } catch {
            say(error.description, .critical)
            throw ExitCode(ExitStatus.configuration.rawValue)
        }
        // A closed peer must fail one write, not terminate the process.
        signal(SIGPIPE, SIG_IGN)
        // Every connection needs a file descriptor.
        if !FileQuota.raise() { say("posthouse: the limit of open files stays low", .warning) }
        let shortages = settings.fitFiles()
        if self.untilInputEnds { Self.watchInput() }
        let sink = LogSink()
        let level = Logger.Level(rawValue: settings.node.log.rawValue) ?? .info
        LoggingSystem.bootstrap { label in
            LogLines(label: label, sink: sink, logLevel: level)
        }
        let log = Logger(label: "posthouse")
        log.warn(of: settings.warnings + shortages)
        let status = await Self.serve(settings, path: self.config, sink: sink)
        sink.stop()
        if status != .ok { throw ExitCode(status.rawValue) }
    }

    /// A thread waits for the end of standard input for as long as the process lives.
    private static func watchInput() {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            // The pool must outlive this job, which never returns.
            withExtendedLifetime(thread) {
                var bytes = [UInt8](repeating: 0, count: 512)
                var count = 1
                while count > 0 || count < 0 && errno == EINTR {
                    count = read(STDIN_FILENO, &bytes, bytes.count)
                }
                // The parent is gone, so skip the drain. All acknowledged mail is on disk.
                _exit(ExitStatus.ok.rawValue)
            }
        }
    }

    /// Event loops: what is set, else one less than the cores (the journal needs one too).
    private static func loopCount(_ settings: Settings) -> Int {
        guard settings.node.loops == 0 else { return settings.node.loops }
        return min(max(1, UsableCores.count - 1), Settings.Node.loopsMax)
    }

    private static func serve(
        _ settings: Settings, path: String, sink: LogSink
    ) async -> ExitStatus {
        Scheduling.preferBatches()
        let loops = MultiThreadedEventLoopGroup(numberOfThreads: Self.loopCount(settings))
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup)
        sink.start()
        let (later, source) = AsyncStream<UnixSignal>.makeStream()
        let opened = Opened()
        Task {
            for await signal in signals {
                if opened.isOpen.load(ordering: .acquiring) {
                    source.yield(signal)
                } else if signal != .sighup {
                    // No mail was accepted yet, and the disk needs no clean shutdown. Exit now,
                    // because the wait for peers may never end.
                    sink.flush()
                    say("stopped before it was ready")
                    _exit(ExitStatus.ok.rawValue)
                }
            }
        }
        let server: Server
        do {
            server = try await Server.open(settings, loops: loops, sink: sink)
        } catch {
            say("posthouse: \(error.remedy)", .critical)
            return error.status
        }
        opened.isOpen.store(true, ordering: .releasing)
        FreeMemory.startCollecting(on: loops.next())
        say("ready")
        for await signal in later {
            if signal == .sighup {
                await server.reload(path: path)
                continue
            }
            await server.stop()
            break
        }
        return .ok
    }
}

/// Whether the node has come up.
private final class Opened: Sendable {
    let isOpen = Atomic<Bool>(false)
}

extension Logger {
    /// Logs the warnings of `check config` at each start and reload.
    func warn(of faults: [SettingsFault]) {
        for fault in faults {
            self.warning(
                "a setting is allowed and dangerous",
                metadata: [
                    "reason": "\(fault.what)", "remedy": "\(fault.remedy)", "line": "\(fault.line)",
                    "file": "\(fault.file ?? "")",
                ])
        }
    }
}
