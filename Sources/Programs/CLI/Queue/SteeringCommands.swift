// SteeringCommands.swift - posthouse queue move and posthouse queue limit.

import API
import ArgumentParser
import CommandIO
import Primitives
import Settings

struct QueueMove: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "move", abstract: "Move messages to another IP pool or route.")
    @OptionGroup var options: QueueActionOptions
    @Option(help: "The name of the [[pool]] to send from.") var toPool: String?
    @Option(help: "The name of the [[route]] to use. The route's conditions are ignored.")
    var toRoute: String?
    @OptionGroup var rule: RuleOptions

    func validate() throws {
        guard (self.toPool == nil) != (self.toRoute == nil) else {
            throw ValidationError("give either --to-pool or --to-route")
        }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        var steering = SteeringDocument()
        steering.toPool = self.toPool
        steering.toRoute = self.toRoute
        try self.options.perform(.move, steering: steering, for: self.rule.time?.duration, terminal)
        guard self.options.filter.request.spansSendersChoices else { return }
        terminal.tell(
            "A customer's mail moves by tag, list, stream or key name only with --account.")
    }
}

struct QueueLimit: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "limit", abstract: "Temporarily limit the delivery rate of selected messages.")
    @OptionGroup var options: QueueActionOptions
    @Option(help: "The number of recipients per s, m, h or d across all nodes, such as 600/h.")
    var rate: String
    @Option(
        name: .customLong("for"),
        help: "How long the limit applies to queued and new mail, such as 2h.")
    var time: DurationArgument

    func validate() throws {
        guard Settings.Rate(self.rate) != nil else {
            throw ValidationError("--rate takes a number for each s, m, h or d, such as 600/h")
        }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        var steering = SteeringDocument()
        steering.rate = self.rate
        try self.options.perform(.limit, steering: steering, for: self.time.duration, terminal)
        guard self.options.filter.request.spansSendersChoices else { return }
        terminal.tell("The matching mail of all accounts shares this rate; --account selects one.")
    }
}

extension FilterRequest {
    /// Whether the filter has no account, and a value that any sender can give its mail.
    fileprivate var spansSendersChoices: Bool {
        self[.account] == nil
            && [MailCondition.tag, .list, .stream, .user].contains { self[$0] != nil }
    }
}
