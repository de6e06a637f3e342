// WebhookCommand.swift - posthouse webhook: the webhooks of accounts.

import API
package import ArgumentParser
import CommandIO
import Primitives
import Settings

package struct WebhookCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "webhook", abstract: "Post an account's events to its application.",
        subcommands: [
            WebhookCreate.self, WebhookList.self, WebhookShow.self, WebhookUpdate.self,
            WebhookTest.self, WebhookAttempts.self, WebhookReplayCommand.self, WebhookRotate.self,
            WebhookSkipCommand.self, WebhookDelete.self,
        ])
    package static let examples = [
        CommandExample(
            "Make a webhook for failed mail.",
            "webhook create https://shop.example/hooks --account shop --events returned,expired"),
        CommandExample(
            "Feed a bounce handler that was written for SES.",
            "webhook create https://me:secret@shop.example/ses --account shop --format ses"),
        CommandExample("Go on without the event that it refuses.", "webhook skip wh_C3P0R2D2BB8K2"),
        CommandExample("See which endpoints fail.", "webhook list"),
        CommandExample("Let its events wait.", "webhook update wh_C3P0R2D2BB8K2 --disable"),
        CommandExample("Send a day's events again.", "webhook replay wh_C3P0R2D2BB8K2 --since 1d"),
        CommandExample("See how far it has come.", "webhook show wh_C3P0R2D2BB8K2"),
        CommandExample("Try the endpoint.", "webhook test wh_C3P0R2D2BB8K2"),
        CommandExample("See what the endpoint answered.", "webhook attempts wh_C3P0R2D2BB8K2"),
        CommandExample(
            "Replace a secret that has leaked.", "webhook rotate wh_C3P0R2D2BB8K2 --overlap 0s"),
        CommandExample("End it.", "webhook delete wh_C3P0R2D2BB8K2 --yes"),
    ]
    package init() {}

}

struct WebhookOptions: ParsableArguments {
    @Option(help: "Only these kinds of event, with commas between them; '' for the usual ones.")
    var events: String?
    @Option(help: "Only mail with this tag, NAME or NAME=VALUE. Repeat it for more; '' for all.")
    var tag: [String] = []
    @Option(help: "Only mail that names one of these lists; '' for all.") var lists: String?
    @Option(help: "Only mail in one of these streams; '' for all.") var streams: String?
    @Option(help: "Only mail from these domains and their subdomains; '' for all.")
    var domains: String?
    @Option(help: "One line, for people.") var description: String?
    @Option(help: "Whose requests it sends: posthouse, ses or postmark.") var format: String?
    @Option(help: "A file with USER:PASSWORD for Basic authentication; '' for none.")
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
        commandName: "create", abstract: "Make a webhook, and print its secret once.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "Where events are posted.") var url: String
    @Option(help: "Whose events it gets. An account's own API key needs none.") var account: String?
    @OptionGroup var options: WebhookOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = NewWebhookRequest()
        (request.account, request.url) = (self.account, self.url)
        request.options = try self.options.change()
        try api.callAndShow(API.createWebhook, body: request) { $0.text }
    }
}

struct WebhookList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the webhooks of accounts.")
    @OptionGroup var server: AdminOptions
    @Option(help: "Only this account's.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        var (all, query) = (WebhooksDocument(), WebhooksQuery())
        (query.account, query.limit) = (self.account, 1000)
        try client.forEachPage(API.listWebhooks, query: query) { page in
            all.webhooks += page.webhooks
        }
        api.show(document: all) { all in
            var table = TextTable(
                ["ID", "ACCOUNT", "STATE", "WAITING SINCE", "URL"].map { ($0, .left) })
            table.rows = all.webhooks.map {
                [$0.id, $0.account, $0.state, $0.waitingSince ?? "-", $0.url].map { Human.safe($0) }
            }
            return table.text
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
        commandName: "update", abstract: "Change, disable or enable a webhook, and retry at once.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "Where events are posted.") var url: String?
    @OptionGroup var options: WebhookOptions
    @Flag(help: "Let its events wait.") var disable = false
    @Flag(help: "Go on where it has stopped.") var enable = false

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
        commandName: "test", abstract: "Post a test event, and show the answer.",
        discussion: "The exit code is 75 if the endpoint does not confirm it.")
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
        commandName: "attempts", abstract: "List a webhook's last requests, the newest first.")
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
        var table = TextTable(["TIME", "EVENTS", "TOOK", "RESULT", "ANSWER"].map { ($0, .left) })
        table.rows = attempts.map { one in
            let result = one.failure ?? "HTTP status \(one.status ?? 0)"
            let events = one.isTest ? "test" : one.eventID ?? "\(one.events)"
            return [one.time, events, "\(one.milliseconds) ms", result].map { Human.safe($0) }
                + [Human.safe(one.answer ?? "", limit: 60)]
        }
        return table.text
    }
}

struct WebhookReplayCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "replay", abstract: "Send the events from a time on again.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "An age such as 12h, or a time.") var since: String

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
        commandName: "skip", abstract: "Skip one event that the endpoint refuses.",
        discussion: "A replay sends it again.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Argument(help: "By default the event whose request has just failed.") var eventID: String?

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
        commandName: "rotate", abstract: "Give a webhook a new secret, and print it once.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Option(help: "How long the old secret signs too.") var overlap = "1d"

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
        commandName: "delete", abstract: "Delete a webhook. Events that wait are not sent.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var webhook: WebhookArgument
    @Flag(help: "Do not ask.") var yes = false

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
    fileprivate var text: String {
        func joined(_ texts: [String]) -> String? {
            texts.isEmpty ? nil : texts.joined(separator: ", ")
        }
        let lines: [(String, String?)] = [
            ("id", self.id), ("account", self.account), ("url", self.url),
            ("description", self.description.isEmpty ? nil : self.description),
            ("format", self.format), ("authentication", self.hasBasicAuth ? "Basic" : nil),
            ("events", joined(self.kinds) ?? "the usual ones"), ("tags", joined(self.tags)),
            ("streams", joined(self.streams)),
            ("lists", joined(self.lists)), ("domains", joined(self.domains)), ("state", self.state),
            ("waiting since", self.waitingSince), ("failing since", self.failingSince),
            ("failure", self.failure), ("events lost until", self.lostUntil),
            ("last skipped", self.skipped.last),
            ("old secret until", self.oldSecretUntil), ("secret", self.secret),
        ]
        return lines.compactMap { name, value in
            value.map {
                name + String(repeating: " ", count: 19 - name.count) + Human.safe($0) + "\n"
            }
        }.joined()
    }
}

extension WebhooksQuery: PagedQuery {}
extension WebhooksDocument: PagedDocument {}
