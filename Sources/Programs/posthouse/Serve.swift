// Serve.swift - posthouse serve: runs one node from startup to shutdown.
//
// Start     settings, storage, delivery, admin, node (waits for any peers, restores the queue,
//           opens the node session), listeners; then `ready` on standard error.
// Stop      SIGTERM or SIGINT: readiness fails, new SMTP sessions get 421, transactions finish,
//           deliveries finish or are released, the node session closes, a checkpoint is written.
// Reload    SIGHUP: settings, users, routes, relay rules, certificates, listeners; all or nothing.
//           A new version of the cluster's settings takes the same way (SettingsReloader).

import ArgumentParser
import CLI
import Cluster
import CommandIO
import Glibc
import Logging
import Metrics
import NIOPosix
import Networking
import NodeCommands
import Operations
import Primitives
import Settings
import Synchronization
import UnixSignals

struct Serve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a node in the foreground.",
        discussion: """
            SIGTERM drains and stops the node. SIGHUP reloads the settings.

            No settings file is needed if you use --via, --listen, --allow or --data, or their \
            environment variables. The node then also reads POSTHOUSE_VIA_USER, \
            POSTHOUSE_VIA_PASSWORD or POSTHOUSE_VIA_PASSWORD_FILE, POSTHOUSE_VIA_TLS and \
            POSTHOUSE_HOSTNAME. POSTHOUSE_SETTINGS can contain any other settings as TOML.
            """)

    @Option(help: "The settings file. Defaults to \(SetupFiles.systemSettings).")
    var config: String?

    @OptionGroup var relay: RelayOptions

    @Flag(
        help: """
            Exit as soon as standard input is closed, so that the node cannot outlive its parent.
            """)
    var untilInputEnds = false

    @Flag(
        help: ArgumentHelp(
            """
            Start with only this node's own files, so that you can repair the cluster's settings.
            """,
            discussion: "If the cluster stores settings, the node handles no mail in this mode."))
    var withoutClusterSettings = false

    @Flag(
        help: "Only print the data directory, the drop folder and the Maildirs, one on each line.")
    var printFolders = false

    func run() async throws {
        if self.printFolders {
            let lines = try self.relay.folders(config: self.config).map { $0 + "\n" }
            return Terminal.system.writeBytes(Array(lines.joined().utf8))
        }
        Self.warnIfUnoptimized()
        let path = try self.settingsFile()
        var found = try self.load(path)
        try Self.refuseDevData(found.loaded.settings)
        // A closed peer must fail one write, not terminate the process.
        signal(SIGPIPE, SIG_IGN)
        // Every connection needs a file descriptor.
        if !FileQuota.raise() { say("posthouse: the limit of open files stays low", .warning) }
        if self.untilInputEnds { Self.watchInput() }
        if found.needsVersion, let refusal = found.refusal { VersionWait.begin(despite: refusal) }
        if found.loaded.settings.cluster?.joinsBySecret == true {
            let timer = ServiceManager.reportStartSoon()
            defer { timer.cancel() }
            do {
                try Rejoining.prepare(found.loaded.settings)
            } catch {
                say("posthouse: \(error.message)", .critical)
                throw ExitCode(error.status.rawValue)
            }
            found = try self.load(path)
        }
        var settings = found.loaded.settings
        let shortages = settings.fitFiles()
        let sink = LogSink()
        let level = Logger.Level(rawValue: settings.node.log.rawValue) ?? .info
        LoggingSystem.bootstrap { label in
            LogLines(label: label, sink: sink, logLevel: level)
        }
        let log = Logger(label: "posthouse")
        log.warn(of: found.warnings + shortages)
        if let unused = found.unused {
            log.warning(
                "starting without the stored settings of the cluster",
                metadata: ["faults": "\(unused)"])
        }
        let start = StartSettings(
            found: found, settings: settings, path: path,
            ignoresCluster: self.withoutClusterSettings)
        let status = await Self.serve(start, sink: sink)
        StandardError.limitLastWrites(exitingWith: status.rawValue)
        sink.stop()
        if status != .ok { throw ExitCode(status.rawValue) }
    }

    /// Prints the failure, and returns the error that ends the process with its status.
    static func report(_ failure: CommandFailure) -> ExitCode {
        say("posthouse: \(failure.message)", .critical)
        return ExitCode(failure.status.rawValue)
    }

    static func warnIfUnoptimized() {
        guard !Version.isOptimized else { return }
        let (what, remedy) = Version.unoptimizedWarning
        say("posthouse: \(what); \(remedy)", .warning)
    }

    private func settingsFile() throws -> String {
        var terminal = Terminal.system
        terminal.tell = { say("posthouse: \($0)", .warning) }
        do {
            return try self.relay.settingsFile(config: self.config, terminal)
        } catch {
            throw Self.report(error)
        }
    }

    private static func refuseDevData(_ settings: Settings) throws {
        do {
            try DevOptions.refuseOwnData(settings.node.data)
        } catch {
            throw Self.report(error)
        }
    }

    private func load(_ path: String) throws -> StartingSettings {
        do {
            return try self.withoutClusterSettings
                ? StartingSettings(alone: path) : StartingSettings(path)
        } catch {
            say(error.description, .critical)
            throw ExitCode(ExitStatus.configuration.rawValue)
        }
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

    static func serve(_ start: StartSettings, sink: LogSink) async -> ExitStatus {
        Scheduling.preferBatches()
        let loops = MultiThreadedEventLoopGroup(
            numberOfThreads: Self.loopCount(start.settings), metricsDelegate: LoopTurns())
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup)
        sink.start()
        let (later, source) = AsyncStream<UnixSignal>.makeStream()
        let opened = Opened()
        Task {
            for await signal in signals {
                if signal == .sighup || opened.isOpen.load(ordering: .acquiring) {
                    source.yield(signal)
                } else {
                    // No mail was accepted yet, and the disk needs no clean shutdown. Exit now,
                    // because the wait for peers may never end.
                    StandardError.limitLastWrites(exitingWith: ExitStatus.ok.rawValue)
                    sink.flush()
                    say("stopped before it was ready")
                    _exit(ExitStatus.ok.rawValue)
                }
            }
        }
        let server: Server
        do {
            server = try await Server.open(start, loops: loops, sink: sink)
            if !start.ignoresCluster { try await server.checkOwnPorts(of: start.settings) }
            guard await Self.begin(server, submits: !start.ignoresCluster, sink: sink) else {
                return .internalFault
            }
            if start.found.needsVersion {
                VersionWait.end(hasVersion: await server.node.access.managedSettings() != nil)
            }
            try await server.checkRefusals()
        } catch {
            sink.flush()
            say("posthouse: \(error.remedy)", .critical)
            if start.found.loaded.hasStoredSettings,
                ![.internalFault, .tryAgain].contains(error.status)
            {
                say(
                    "posthouse: if the cluster's settings are at fault, start with "
                        + "--without-cluster-settings")
            }
            return error.status
        }
        opened.isOpen.store(true, ordering: .releasing)
        await server.node.recordStart()
        server.node.note(isListening: true)
        FreeMemory.startCollecting(on: loops.next())
        if start.settings.isDev { DevCommand.greet(server) }
        say("ready")
        ServiceManager.reportStart()
        for await signal in later {
            if signal == .sighup, !start.settings.isDev {
                await server.submitter.reload()
                continue
            }
            await server.stop()
            break
        }
        return .ok
    }

    /// Submits the node's files, and applies the cluster's newest settings. If some count only from
    /// a start on, as after `join`, the process starts again before it has handled any mail.
    ///
    /// - Returns: false if that has failed.
    private static func begin(_ server: Server, submits: Bool, sink: LogSink) async -> Bool {
        await server.reloader.attach(server)
        if submits { await server.submitter.start() }
        let keys = Restart.hasHappened ? [] : await server.reloader.prepareRestart()
        guard !keys.isEmpty else {
            await server.reloader.begin()
            return true
        }
        server.logger.notice(
            "starting again with the cluster's settings",
            metadata: ["keys": "\(keys.joined(separator: ", "))"])
        await server.stop()
        sink.flush()
        say("posthouse: cannot start again: \(Restart.replaceProcess())", .critical)
        return false
    }
}

/// What a process starts with.
struct StartSettings {
    var found: StartingSettings
    /// Those of `found`, fitted to the limit of open files.
    var settings: Settings
    var path: String
    var ignoresCluster: Bool
}

/// Whether the node has come up.
private final class Opened: Sendable {
    let isOpen = Atomic<Bool>(false)
}

extension Logger {
    private static let loggedHints = Mutex<Set<String>>([])

    static func isNew(hint: String) -> Bool {
        Self.loggedHints.withLock { $0.insert(hint).inserted }
    }

    /// Logs the warnings of `check config`. A reload repeats none that this process has logged.
    func warn(of faults: [SettingsFault]) {
        for fault in faults where Self.isNew(hint: "\(fault.line): \(fault.what)") {
            self.warning(
                "a setting is valid, but may need attention",
                metadata: [
                    "reason": "\(fault.what)", "remedy": "\(fault.remedy)", "line": "\(fault.line)",
                    "file": "\(fault.file ?? "")",
                ])
        }
    }
}

extension Serve: CommandWithExamples {
    static let examples = [
        CommandExample(
            "Relay a network's mail to a smart host, without a settings file.",
            "serve --via smtp://smtp.example.net:25 --allow 10.0.0.0/24"),
        CommandExample(
            "Run a node with a settings file in the current directory.",
            "serve --config posthouse.toml"),
    ]
}
