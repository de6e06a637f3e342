// WebhookCommand.swift - posthouse webhook: creates, inspects and changes webhooks.

import API
package import ArgumentParser
import CommandIO
import Primitives

package struct WebhookCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "webhook", abstract: "Manage webhooks, which post events to applications.",
        subcommands: [
            WebhookCreate.self, WebhookList.self, WebhookShow.self, WebhookUpdate.self,
            WebhookTest.self, WebhookAttempts.self, WebhookReplayCommand.self, WebhookRotate.self,
            WebhookSkipCommand.self, WebhookDelete.self,
        ])
    package static let examples = [
        CommandExample(
            "Create a webhook for failed mail.",
            "webhook create https://shop.example/hooks --account shop --events returned,expired"),
        CommandExample(
            "Create a webhook for all mail.", "webhook create https://logs.example/hooks --all-mail"
        ),
        CommandExample(
            "Post events to a bounce handler that was written for SES.",
            "webhook create https://me:secret@shop.example/ses --account shop --format ses"),
        CommandExample("Skip an event that the endpoint rejects.", "webhook skip wh_C3P0R2D2BB8K2"),
        CommandExample("See which endpoints fail.", "webhook list"),
        CommandExample(
            "Disable a webhook, so that its events wait.",
            "webhook update wh_C3P0R2D2BB8K2 --disable"),
        CommandExample(
            "Resend the events of the last day.", "webhook replay wh_C3P0R2D2BB8K2 --since 1d"),
        CommandExample("Show a webhook's progress.", "webhook show wh_C3P0R2D2BB8K2"),
        CommandExample("Test the endpoint.", "webhook test wh_C3P0R2D2BB8K2"),
        CommandExample("Show the endpoint's responses.", "webhook attempts wh_C3P0R2D2BB8K2"),
        CommandExample(
            "Replace a secret that has leaked.", "webhook rotate wh_C3P0R2D2BB8K2 --overlap 0s"),
        CommandExample("Delete a webhook.", "webhook delete wh_C3P0R2D2BB8K2 --yes"),
    ]
    package init() {}

}

struct WebhookOptions: ParsableArguments {
    @Option(
        help: """
            Send only these event types, separated by commas. The type bounced means \
            hard_bounce,late_bounce. Use '' for the default types.
            """)
    var events: String?
    @Option(
        help: """
            Include only mail with this tag, as NAME or NAME=VALUE. Can be repeated. Use '' for \
            all mail.
            """)
    var tag: [String] = []
    @Option(help: "Include only mail for these mailing lists. Use '' for all mail.")
    var lists: String?
    @Option(help: "Include only mail in these streams. Use '' for all mail.") var streams: String?
    @Option(help: "Include only mail from these domains and their subdomains. Use '' for all mail.")
    var domains: String?
    @Option(help: "A one-line description of the webhook.") var description: String?
    @Option(help: "The request format: posthouse, ses or postmark.") var format: String?
    @Option(help: "A file with USER:PASSWORD for Basic authentication. Use '' for none.")
    var basicAuthFile: String?

    func change() throws(CommandFailure) -> WebhookChange {
        func words(_ text: String?) -> [String]? {
            text?.split { $0 == "," || $0 == " " }.map(String.init)
        }
        var change = WebhookChange()
        (change.kinds, change.lists) = (words(self.events), words(self.lists))
        (change.domains, change.description) = (words(self.domains), self.description)
        change.tags = self.tag.isEmpty ? nil : self.tag.filter { !$0.isEmpty }
        change.streams = words(self.streams)
        change.format = self.format
        if let basicAuthFile {
            change.basicAuth =
                basicAuthFile.isEmpty ? "" : try AdminOptions.secret(in: basicAuthFile)
        }
        return change
    }
}

struct WebhookArgument: ParsableArguments {
    @Argument(help: "The webhook's id.") var id: String

    var path: WebhookPath {
        var path = WebhookPath()
        path.id = self.id
        return path
    }
}

struct WebhookCreate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a webhook, and print its secret once.",
        discussion: "The exit code is 65 if the same webhook exists already.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The URL to which events are posted.") var url: String
    @Option(
        help: ArgumentHelp(
            "The account whose events are sent. Not needed with that account's own API key. "
                + "Once there is a customer, other keys need either this or --all-mail."))
    var account: String?
    @Flag(help: "Send the events of all mail, or with a platform's key of all its accounts.")
    var allMail = false
    @OptionGroup var options: WebhookOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = NewWebhookRequest()
        (request.account, request.url) = (self.account, self.url)
        request.isForAllMail = self.allMail ? true : nil
        request.options = try self.options.change()
        try api.callAndShow(API.createWebhook, body: request) { $0.text }
    }
}

struct WebhookList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List webhooks.")
    @OptionGroup var server: AdminOptions
    @Option(help: "Restrict the command to this account.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        var (all, query) = (WebhooksDocument(), WebhooksQuery())
        (query.account, query.limit) = (self.account, 1000)
        try client.forEachPage(API.listWebhooks, query: query) { page in
            all.webhooks += page.webhooks
        }
        api.show(document: all) { all in
            Human.table(
                ["ID", "ACCOUNT", "STATE", "WAITING SINCE", "URL", "NAME"],
                rows: all.webhooks.map {
                    [$0.id, $0.owner, $0.state, $0.waitingSince, $0.url, $0.name]
                })
        }
    }
}

struct WebhookShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a webhook and its state.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.showWebhook, self.webhook.path) { $0.text }
    }
}

struct WebhookUpdate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "update",
        abstract: "Change, disable or enable a webhook, and retry its pending events now.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "The URL to which events are posted.") var url: String?
    @OptionGroup var options: WebhookOptions
    @Flag(help: "Disable a webhook, so that its events wait.") var disable = false
    @Flag(help: "Enable the webhook, and continue from where it stopped.") var enable = false

    func validate() throws {
        if self.enable, self.disable {
            throw ValidationError("give --enable or --disable, not both")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var change = try self.options.change()
        change.url = self.url
        change.isEnabled = self.enable || self.disable ? self.enable : nil
        try api.callAndShow(API.updateWebhook, self.webhook.path, body: change) { $0.text }
    }
}

struct WebhookTest: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "test", abstract: "Post a test event, and show the response.",
        discussion: "The exit code is 75 if the endpoint does not accept the event.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument

    func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.callAndShow(API.testWebhook, self.webhook.path) {
            WebhookAttempts.text(of: [$0])
        }
        guard answer.isConfirmed else {
            throw CommandFailure(.tryAgain, "the endpoint has not confirmed the event")
        }
    }
}

struct WebhookAttempts: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "attempts", abstract: "List a webhook's recent requests, newest first.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument

    func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.callAndShow(API.listWebhookAttempts, self.webhook.path) {
            Self.text(of: $0.attempts)
        }
        if !answer.isComplete {
            api.terminal.tell("A node has not answered; some may be missing.")
        }
    }

    fileprivate static func text(of attempts: [WebhookAttemptDocument]) -> String {
        var table = TextTable(["TIME", "EVENTS", "TOOK", "RESULT", "ANSWER"])
        table.rows = attempts.map { one in
            let result = one.failure ?? "HTTP status \(one.status ?? 0)"
            let events = one.isTest ? "test" : one.eventID ?? "\(one.events)"
            return [one.time, events, "\(one.milliseconds) ms", result].safeToPrint
                + [Human.safe(one.answer ?? "", limit: 60)]
        }
        return table.text
    }
}

struct WebhookReplayCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "replay", abstract: "Resend all events since a given time.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "The starting point, as an age such as 12h or as a time.") var since: String

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = WebhookReplay()
        let now = api.terminal.now()
        let age = try api.terminal.age(self.since)
        request.since = WallTime(milliseconds: max(0, now - age)).rfc3339
        try api.callAndShow(API.replayWebhook, self.webhook.path, body: request) {
            Human.safe("\($0.id) gets the events since \(request.since) again") + "\n"
        }
    }
}

struct WebhookSkipCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "skip", abstract: "Skip one event that the endpoint rejects.",
        discussion: "`webhook replay` can resend a skipped event.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Argument(help: "The event to skip. Defaults to the event whose request has just failed.")
    var eventID: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = WebhookSkip()
        request.eventID = self.eventID
        try api.callAndShow(API.skipWebhookEvent, self.webhook.path, body: request) {
            Human.safe("skipped \(self.eventID ?? $0.skipped.last ?? "")") + "\n"
        }
    }
}

struct WebhookRotate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Replace a webhook's secret, and print the new secret once.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "How long requests are also signed with the old secret.") var overlap = "1d"

    func validate() throws {
        guard DurationArgument(argument: self.overlap) != nil else {
            throw ValidationError("--overlap takes a duration such as 0s or 7d")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = WebhookRotation()
        request.overlapMilliseconds =
            DurationArgument(argument: self.overlap)?.duration.inMilliseconds
        try api.callAndShow(API.rotateWebhook, self.webhook.path, body: request) { $0.text }
    }
}

struct WebhookDelete: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a webhook. Its pending events are not sent.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Flag(help: "Do not ask for confirmation.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        if !self.yes {
            try api.terminal.confirm(
                "Delete the webhook \(Human.safe(self.webhook.id))?",
                declined: "nothing changed; add --yes to delete it")
        }
        try api.callAndShow(API.deleteWebhook, self.webhook.path) {
            Human.safe("deleted \($0.id)") + "\n"
        }
    }
}

extension WebhookDocument {
    fileprivate var owner: String { self.account.isEmpty ? "(operator)" : self.account }

    fileprivate var text: String {
        func joined(_ texts: [String]) -> String? {
            texts.isEmpty ? nil : texts.joined(separator: ", ")
        }
        let lines: [(String, String?)] = [
            ("id", self.id), ("name", self.name), ("account", self.owner), ("url", self.url),
            ("description", self.description.isEmpty ? nil : self.description),
            ("format", self.format), ("authentication", self.hasBasicAuth ? "Basic" : nil),
            (
                "events",
                joined(self.kinds.map { EventKind(label: $0)?.title ?? $0 }) ?? "the usual ones"
            ), ("tags", joined(self.tags)),
            ("streams", joined(self.streams)),
            ("lists", joined(self.lists)), ("domains", joined(self.domains)), ("state", self.state),
            ("waiting since", self.waitingSince), ("failing since", self.failingSince),
            ("failure", self.failure), ("events lost until", self.lostUntil),
            ("last skipped", self.skipped.last),
            ("old secret until", self.oldSecretUntil), ("secret", self.secret),
        ]
        return Human.fields(width: 19, lines)
    }
}

extension WebhooksQuery: PagedQuery {}
extension WebhooksDocument: PagedDocument {}
