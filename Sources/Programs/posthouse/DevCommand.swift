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
            The command needs no settings, accepts any login or API key, and delivers nothing. \
            GET /v1/messages lists the mail, and DELETE /v1/messages deletes it. Events, webhooks \
            and simulated bounces work as in production. By default, the command listens only on \
            loopback. On another address, everyone who can connect can send, read and delete mail.
            """)

    @OptionGroup var options: DevOptions

    func run() async throws {
        Serve.warnIfUnoptimized()
        signal(SIGPIPE, SIG_IGN)
        // A low limit is enough for a few clients.
        _ = FileQuota.raise()
        let status: ExitStatus
        do throws(CommandFailure) {
            let data = try self.options.prepare(.system)
            status = await self.serve(SetupFiles.settings(inData: data))
            if self.options.data == nil { try SetupFiles.removeTree(data) }
        } catch {
            throw Serve.report(error)
        }
        if status != .ok { throw ExitCode(status.rawValue) }
    }

    private func serve(_ path: String) async -> ExitStatus {
        let found: StartingSettings
        do {
            found = try StartingSettings(alone: path)
        } catch {
            say(error.description, .critical)
            return .configuration
        }
        var settings = found.loaded.settings
        self.options.complete(&settings)
        _ = settings.fitFiles()
        let sink = LogSink()
        LoggingSystem.bootstrap { LogLines(label: $0, sink: sink, logLevel: .warning) }
        let start = StartSettings(
            found: found, settings: settings, path: path, ignoresCluster: true)
        let status = await Serve.serve(start, sink: sink)
        sink.stop()
        return status
    }

    static func greet(_ server: Server) {
        let smtp = server.reception.addresses.prefix(1).map {
            Endpoint(host: "\($0.address)", port: $0.port).description
        }
        let offersTLS = server.started.listeners.contains { $0.tls != .off }
        let tls = offersTLS ? "with optional STARTTLS" : "without TLS"
        var lines = [
            "", "Posthouse catches all mail, and delivers none. Press Ctrl-C to stop it.",
            "  Console, API, SES  \(server.started.api.url ?? server.admin.url)",
            "  SMTP               \(smtp.joined()), \(tls), with any login or none",
            "  sendmail           POSTHOUSE_DATA=\(server.started.node.data) posthouse sendmail",
        ]
        if offersTLS {
            lines.append("If a client rejects the self-signed certificate, add --no-starttls.")
        }
        if IPAddress(server.started.admin.listen.host)?.isLoopback != true {
            lines.append("Everyone who can reach the HTTP port can read and delete the mail.")
        }
        lines.append("")
        for line in lines { say(line) }
    }
}

extension DevCommand: CommandWithExamples {
    static let examples = [
        CommandExample("Catch mail on port 1025, and show it on port 8025.", "dev"),
        CommandExample("Keep the mail between runs.", "dev --data mail"),
        CommandExample(
            "Run in a container that other containers know as mail.",
            "dev --smtp 0.0.0.0:1025 --http 0.0.0.0:8025 --host mail"),
    ]
}
