// ProviderCommand.swift - posthouse provider, and its verb `test`.
//
// See       Docs/Guides/Throttling.md#throttling.

import ArgumentParser
import CLI
import CommandIO
import Glibc
import NodeAPI
import Primitives
import ReportReader
import SMTP
import Settings
import Throttle

struct ProviderCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "provider",
        abstract: "Inspect the limits and state of mailbox providers.",
        subcommands: [
            ProviderListCommand.self, ProviderShowCommand.self, ProviderTestCommand.self,
            ProviderResumeCommand.self,
        ])
    static let examples = [
        CommandExample("Show the current state of each provider.", "provider list"),
        CommandExample("Show the limits for a provider.", "provider show gmail.com"),
        CommandExample(
            "Show how Posthouse handles a reply.",
            "provider test '421 4.7.28 Your mail has been rate limited' --provider gmail.com"),
        CommandExample(
            "Resume delivery after a provider has lifted its block.", "provider resume gmail.com"),
    ]
}

struct ProviderOptions: ParsableArguments {
    @Option(
        help: "The settings file. \(SetupFiles.defaultsText)")
    var config: String?
    @OptionGroup var output: OutputOption

    func settings(_ terminal: Terminal) throws(CommandFailure) -> Settings {
        let usual = SetupFiles.defaultSettings
        let named = self.config ?? terminal.namedSettingsFile
        if named == nil, access(usual, R_OK) != 0 {
            if errno != ENOENT { terminal.tell("note: \(usual) cannot be read; it is left out") }
            return Settings()
        }
        return try NodeSettings.load(named ?? usual, terminal)
    }
}

extension ProviderDirectory {
    /// By its name or a usual other name, in any case.
    func known(_ text: String) -> Provider? {
        let name = text.lowercased()
        return [name, Settings.Provider.aliases[name] ?? name].map(self.provider(named:)).first(
            where: \.isNamed)
    }

    func unknown(_ text: String) -> CommandFailure {
        CommandFailure(
            .noSuchThing,
            "no provider is named \(Human.safe(text)); give a domain, or one of "
                + self.names.joined(separator: ", "))
    }
}

struct ProviderTestCommand: CLICommand {
    private static let replyBytesMax = ReplyParser.Limit.replyBytes

    static let configuration = CommandConfiguration(
        commandName: "test",
        abstract: "Show how Posthouse classifies and handles a 4xx or 5xx reply.",
        discussion: "This command does not need a running node, and changes nothing.")
    @Argument(
        help: """
            The reply with its code, a log line that contains the reply, or - for standard input.
            """)
    var reply: [String]
    @Option(help: "Also apply the rules of this provider, given as a name or a domain.")
    var provider: String?
    @Option(help: "The SMTP stage of the reply: connect, mail, recipient or data.")
    var stage: String?
    @Option(help: "The kind of host that sent the reply: mx, route or smart-host.") var host = "mx"
    @OptionGroup var options: ProviderOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let directory = ProviderDirectory(try self.options.settings(terminal))
        let pasted = try self.pasted(terminal)
        var name = ""
        if let provider {
            name =
                (directory.known(provider) ?? directory.provider(ofDomain: provider))?.name
                ?? provider.lowercased()
            guard name.contains(".") || directory.known(name) != nil else {
                throw directory.unknown(provider)
            }
        }
        guard let role = HostRole(rawValue: self.host.lowercased()) else {
            throw CommandFailure(.usage, "--host takes mx, route or smart-host")
        }
        let stage = try self.stated() ?? pasted.stage
        let found = directory.judge(pasted.reply, at: stage, provider: name, role: role)
        let cause = RefusalCause(of: MaskedReply(pasted.reply), found, at: stage, role: role)
        let isUnclear = role != .exchanger && (cause == .unclear || cause == .temporary)
        let defers = pasted.reply.isTransient || found.action != .nothing || isUnclear
        let document: JSON = [
            "schema": "posthouse.site_test/1", "class": .text(found.replyClass.label),
            "scope": .text(found.scope.label), "action": .text("\(found.action)"),
            "rule": .text(found.rule), "alerts": .flag(found.alerts),
            "recipient": defers ? "deferred" : "failed",
        ]
        terminal.show(document, as: self.options.output.format) {
            """
            class      \(found.replyClass.label)
            scope      \(StoredNames.current(found.scope.label))
            action     \(found.action)\(found.alerts ? ", alert" : "")
            rule       \(Human.safe(StoredNames.current(found.rule)))
            recipient  \(defers ? "deferred: tried again later" : "failed: the sender is told")

            """
        }
    }

    private func pasted(_ terminal: Terminal) throws(CommandFailure) -> PastedReply {
        var text = self.reply.joined(separator: " ")
        if text == "-" {
            guard let bytes = terminal.readInput(Self.replyBytesMax) else {
                throw CommandFailure(.badData, "a reply has at most \(Self.replyBytesMax) bytes")
            }
            text = bytes.utf8Text
        }
        guard let pasted = PastedReply(text) else {
            throw CommandFailure(
                .badData, "there is no reply code; write it like \"550 5.1.1 User unknown\"")
        }
        guard pasted.reply.isTransient || pasted.reply.isPermanent else {
            throw CommandFailure(
                .badData, "\(pasted.reply.code) is no refusal; rules are for 4xx and 5xx replies")
        }
        return pasted
    }

    private func stated() throws(CommandFailure) -> ReplyStage? {
        guard let text = self.stage?.lowercased() else { return nil }
        let commands = ["greeting": ReplyStage.connect, "ehlo": .connect, "rcpt": .recipient]
        guard let stage = ReplyStage(rawValue: text) ?? commands[text] else {
            throw CommandFailure(.usage, "--stage takes connect, mail, recipient or data")
        }
        return stage
    }
}
