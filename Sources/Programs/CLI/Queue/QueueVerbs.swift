// QueueVerbs.swift - posthouse queue retry, hold, release, bounce, drop.
//
// Safeguards: a command without a filter needs --all. Without a terminal it needs --yes. At a
// terminal it does a dry run and asks for confirmation. An interrupt stops the node's work, and
// the command then prints how far it got.

import API
import ArgumentParser
import CommandIO
import Primitives
import Settings

extension QueueVerb {
    /// What was done: "dropped".
    var past: String {
        switch self {
        case .retry: "made due"
        case .hold: "held"
        case .release: "released"
        case .bounce: "bounced"
        case .drop: "dropped"
        case .move: "moved"
        case .limit: "limited"
        case .rewrite: "rewritten"
        }
    }

    /// What is being done: "dropping".
    var activity: String {
        switch self {
        case .retry: "retrying"
        case .hold: "holding"
        case .release: "releasing"
        case .bounce: "bouncing"
        case .drop: "dropping"
        case .move: "moving"
        case .limit: "limiting"
        case .rewrite: "rewriting"
        }
    }
}

extension ActionDocument {
    func requireCompletion() throws(CommandFailure) {
        guard self.isStopped == true else { return }
        throw CommandFailure(
            .tryAgain, "stopped before the end of the queue; repeat the command for the rest")
    }
}

/// For the verbs that can stand for future mail.
struct RuleOptions: ParsableArguments {
    @Option(
        name: .customLong("for"),
        help: "Also apply the action to matching mail that arrives within this time, such as 2h.")
    var time: DurationArgument?
}

struct QueueActionOptions: ParsableArguments {
    @OptionGroup var server: AdminOptions
    @OptionGroup var filter: FilterOptions
    @Flag(help: "Only list the matching recipients, without changing anything.")
    var dryRun = false
    @Flag(help: "Do not ask for confirmation.")
    var yes = false
    @Option(help: "The reason, recorded in the log and in bounce messages.")
    var reason: String?
    @Argument(help: "A message's queue id. This is the same as --id.")
    var message: String?

    mutating func validate() throws {
        if let message {
            if let id = self.filter.id, id != message {
                throw ValidationError("two queue ids are given")
            }
            self.filter.id = message
        }
        if self.filter.request == FilterRequest() {
            throw ValidationError("give a filter, or --all for all messages")
        }
    }

    /// - Parameter time: how long the verb also applies to new mail.
    func perform(
        _ verb: QueueVerb, steering: SteeringDocument = SteeringDocument(),
        for time: Duration? = nil, _ terminal: Terminal
    ) throws(CommandFailure) {
        try self.filter.request.refuse(in: time == nil ? .queue : .rule)
        if !self.dryRun && !self.yes && !terminal.isInteractive {
            throw CommandFailure(
                .notPermitted, "cannot confirm without a terminal: add --yes, or --dry-run to count"
            )
        }
        let api = APISession(self.server, terminal)
        var client = try api.client
        func act(
            dryRun: Bool, checksOnly: Bool = false
        ) throws(CommandFailure) -> Answer<ActionDocument> {
            var request = ActionRequest()
            request.filter = self.filter.request
            request.isDryRun = dryRun
            if checksOnly { request.isCheckOnly = true }
            request.reason = self.reason
            request.steering = steering
            request.forMilliseconds = time?.inMilliseconds
            return try client.call(API.changeQueue(verb), body: request)
        }
        // Only the node knows these names.
        if verb.steers || (self.filter.selector.pool ?? self.filter.selector.provider) != nil {
            _ = try act(dryRun: true, checksOnly: true)
        }
        // `sendmail -q` retries from cron, which would mail this line.
        if !self.yes || verb != .retry && verb != .release {
            terminal.tell(self.announcement(verb, steering, for: time))
        }
        var work = CountedWork(activity: self.dryRun ? "counting" : verb.activity)
        if !self.dryRun && !self.yes {
            let preview = try act(dryRun: true).value
            work.total = preview.recipients
            for note in StatusLine.list(preview.notes ?? []) where verb.steers {
                terminal.tell("warning: \(note.sentence)")
            }
            if preview.matched > 0 || time != nil {
                let span = time.map { Human.span(milliseconds: $0.inMilliseconds) }
                let more = span.map { ", and matching new mail for \($0)" } ?? ""
                try terminal.confirm("\(verb.rawValue) \(Self.count(preview))\(more)?")
            }
        }
        client.work = work
        try Interrupt.deferred(terminal) { () throws(CommandFailure) in
            try self.report(act(dryRun: self.dryRun), of: verb, for: time, api)
        }
    }

    private func report(
        _ result: Answer<ActionDocument>, of verb: QueueVerb, for time: Duration?,
        _ api: APISession
    ) throws(CommandFailure) {
        api.show(result) {
            self.summary(verb, $0) + Self.notes($0) + ($0.rule?.text ?? "")
        }
        try result.value.requireCompletion()
        if let count = result.value.unresolvedDomains {
            api.terminal.tell(
                "the DNS has not named the provider of \(Human.count(count)) queued "
                    + "\(Human.plural(count, "domain")); try again for that mail"
            )
        }
        if time != nil, self.filter.selector.account == nil,
            let user = self.filter.selector.user, !KeyToken.isID(user)
        {
            api.terminal.tell(
                "if --user names a customer's key, the rule needs --account or the key's id")
        }
        if time != nil, result.value.matched == 0 {
            api.terminal.tell("no queued mail matches this filter; check it if some should")
        }
        if let id = self.filter.id, result.value.matched == 0 {
            throw CommandFailure(.noSuchThing, "no message \(Human.safe(id)) matches")
                .pointingToTrace(id)
        }
    }

    private func announcement(_ verb: QueueVerb, _ steering: SteeringDocument, for time: Duration?)
        -> String
    {
        let future = time.map {
            ", and all such future mail that arrives in the next \(Quantity.print($0))"
        }
        var opening = "This \(self.dryRun ? "would" : "will") \(verb.rawValue)"
        if self.yes, !self.dryRun {
            opening = verb.activity.prefix(1).uppercased() + String(verb.activity.dropFirst())
        }
        let target = steering.words.map { ", \(Human.safe($0))" } ?? ""
        return "\(opening) \(self.filter.words)\(future ?? "")\(target)."
    }

    /// Such as "3 recipients of 1 message", or "2 deliveries" if the answer counts no messages.
    static func count(_ result: ActionDocument) -> String {
        guard let recipients = result.recipients, let messages = result.messages else {
            return Human.counted(result.matched, "delivery", "deliveries")
        }
        return Human.counted(recipients, "recipient") + " of "
            + Human.counted(messages, "message")
    }

    /// Why some of the mail does not go all the same.
    private static func notes(_ result: ActionDocument) -> String {
        StatusLine.list(result.notes ?? []).map { $0.text(titled: "But") }.joined()
    }

    /// One line for each recipient that is meant.
    private static func names(_ result: ActionDocument) -> String {
        let rows = (result.named ?? []).flatMap { message in
            message.recipients.map { [message.id, $0] }
        }
        guard !rows.isEmpty else { return "" }
        let more = (result.recipients ?? 0) - rows.count
        return Human.table(["ID", "TO"], rows: rows)
            + (more > 0 ? "and \(Human.count(more)) more\n" : "")
    }

    private func summary(_ verb: QueueVerb, _ result: ActionDocument) -> String {
        let matched = Human.count(result.matched)
        let inFlight = Human.count(result.inFlight)
        if self.dryRun {
            return "matched \(matched), \(inFlight) in flight. Nothing changed.\n"
                + Self.names(result)
        }
        let recipients = result.recipients == nil ? "" : Self.count(result) + "\n"
        let isHeld =
            verb == .retry && result.changed == 0 && result.inFlight == 0 && result.matched != 0
        let due = result.alreadyDue.map { "\(Human.count($0)) due already, " } ?? ""
        var hint = isHeld ? "to deliver held mail, run posthouse queue release\n" : ""
        if !due.isEmpty { hint = "to see what due mail waits for, run posthouse why DOMAIN\n" }
        return "matched \(matched), \(verb.past) \(Human.count(result.changed)), "
            + "\(due)\(inFlight) in flight\n" + recipients + hint
    }
}

struct QueueRetry: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "retry", abstract: "Retry deferred messages now.")
    @OptionGroup var options: QueueActionOptions
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.options.perform(.retry, terminal)
    }
}

struct QueueRewrite: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "rewrite", abstract: "Put waiting mail through the current sender rewrites.")
    @OptionGroup var options: QueueActionOptions
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.options.perform(.rewrite, terminal)
    }
}

struct QueueHold: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "hold", abstract: "Suspend delivery of messages until they are released.")
    @OptionGroup var options: QueueActionOptions
    @OptionGroup var rule: RuleOptions
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.options.perform(.hold, for: self.rule.time?.duration, terminal)
    }
}

struct QueueRelease: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "release", abstract: "Resume delivery of held messages.")
    @OptionGroup var options: QueueActionOptions
    @Flag(
        help: """
            First drop the recipients that a history from before a recovery records as delivered. \
            Use this if you have copied that history to this node after the recovery.
            """)
    var skipDelivered = false
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        if self.skipDelivered { try self.options.dropDelivered(terminal) }
        try self.options.perform(.release, terminal)
    }
}

struct QueueBounce: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "bounce", abstract: "Bounce messages to their senders.")
    @OptionGroup var options: QueueActionOptions
    @OptionGroup var rule: RuleOptions
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.options.perform(.bounce, for: self.rule.time?.duration, terminal)
    }
}

struct QueueDrop: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "drop", abstract: "Delete messages without notifying their senders.")
    @OptionGroup var options: QueueActionOptions
    @OptionGroup var rule: RuleOptions
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        try self.options.perform(.drop, for: self.rule.time?.duration, terminal)
    }
}
