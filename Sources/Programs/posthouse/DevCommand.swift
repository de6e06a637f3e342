// DevCommand.swift - posthouse dev: the real node, as a mail catcher for development and tests.
//
// See       DevOptions; Docs/Internals/Access.md#posthouse-dev.

import ArgumentParser
import CLI
import CommandIO
import Glibc
import Logging
import Networking
import NodeCommands
import Operations
import Primitives
import Reception
import Settings

struct DevCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dev", abstract: "Catch your application's mail, and show it in the console.",
        discussion: """
            Needs no settings and no root, listens on loopback, takes any login or key, and \
            delivers nothing. GET /v1/messages lists the mail, and DELETE /v1/messages \
            removes it. Events, webhooks and simulated bounces work as in production.
            """)

    @OptionGroup var options: DevOptions

    func run() async throws {
        signal(SIGPIPE, SIG_IGN)
        // A low limit is enough for a few clients.
        _ = FileQuota.raise()
        let status: ExitStatus
        do throws(CommandFailure) {
            let data = try self.options.prepare(.system)
            status = await Self.serve(SetupFiles.settings(inData: data))
            if self.options.data == nil { try SetupFiles.removeTree(data) }
        } catch {
            say("posthouse: \(error.message)", .critical)
            throw ExitCode(error.status.rawValue)
        }
        if status != .ok { throw ExitCode(status.rawValue) }
    }

    private static func serve(_ path: String) async -> ExitStatus {
        let loaded: LoadedSettings
        do {
            loaded = try LoadedSettings.atStart(path, ignoresCluster: true).0
        } catch {
            say(error.description, .critical)
            return .configuration
        }
        var settings = loaded.settings
        settings.isDev = true
        settings.api.url = "http://\(settings.admin.listen)"
        _ = settings.fitFiles()
        let sink = LogSink()
        LoggingSystem.bootstrap { LogLines(label: $0, sink: sink, logLevel: .warning) }
        let start = StartSettings(
            loaded: loaded, settings: settings, path: path, ignoresCluster: true)
        let status = await Serve.serve(start, sink: sink)
        sink.stop()
        return status
    }

    static func greet(_ server: Server) {
        let smtp = server.reception.addresses.prefix(1).map {
            Endpoint(host: "\($0.address)", port: $0.port).description
        }
        let lines = [
            "", "Posthouse catches all mail, and delivers none. Ctrl-C ends it.",
            "  Console, API, SES  \(server.admin.url)",
            "  SMTP               \(smtp.joined()), without TLS, with any login or none",
            "  sendmail           POSTHOUSE_DATA=\(server.started.node.data) posthouse sendmail",
            "",
        ]
        for line in lines { say(line) }
    }
}

extension DevCommand: CommandWithExamples {
    static let examples = [
        CommandExample("Catch mail on port 1025, and show it on port 8025.", "dev"),
        CommandExample("Keep the mail between runs.", "dev --data mail"),
    ]
}
