// QueueCommand.swift - posthouse queue: what waits, and what to do with it.

import API
package import ArgumentParser
import CommandIO
import Primitives

package struct QueueCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "queue", abstract: "Inspect and manage the mail queue.",
        subcommands: [
            QueueList.self, QueueShow.self, QueueRetry.self, QueueHold.self,
            QueueRelease.self, QueueBounce.self, QueueDrop.self, QueueMove.self, QueueLimit.self,
            QueueRewrite.self, QueueSummaryCommand.self,
            QueueTranscribe.self, RuleCommand.self,
        ])
    package init() {}
}

struct QueueList: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List queued messages, oldest first.")
    /// Messages in one request of an export.
    private static let pageMessages = 20_000

    @OptionGroup var server: ListOptions
    @OptionGroup var filter: FilterOptions
    @Option(help: "The maximum number of messages to list. Defaults to 1000, or to all for CSV.")
    var limit: Int?
    @Option(help: "Continue from the cursor that the previous listing printed.")
    var after: String?

    func validate() throws {
        guard ListRequest.limits.contains(self.limit ?? 1) else {
            throw ValidationError("--limit takes 1 … \(ListRequest.limits.upperBound)")
        }
    }

    private func export(_ first: ListRequest, _ api: APISession) throws(CommandFailure) {
        var request = first
        var left = self.limit ?? .max
        var header = MailCSV.queueHeader
        repeat {
            request.limit = min(left, Self.pageMessages)
            let page = try api.client.call(API.listQueue, query: request).value
            api.terminal.write(header + MailCSV.lines(page.messages))
            header = ""
            left -= page.messages.count
            request.after = page.next
        } while request.after != nil && left > 0
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let api = self.server.session(terminal)
        var request = ListRequest()
        request.limit = self.limit ?? ListRequest.usualLimit
        request.after = self.after
        request.filter = self.filter.request
        if self.server.output == .csv { return try self.export(request, api) }
        let answer = try api.callAndShow(API.listQueue, query: request) { queue in
            var list = MessageTable(now: api.terminal.now())
            for message in queue.messages { list.add(message) }
            let accounts = queue.messages.flatMap {
                repeatElement($0.account, count: max(1, $0.deliveries.count))
            }
            return list.table.withAccounts(accounts).text
        }
        if answer.isStale == true {
            api.terminal.tell("This node has no quorum. It shows the queue as it last knew it.")
        }
        if api.output == .json { return }
        if let note = answer.note { terminal.tell(Human.safe("\(note.sentence); \(note.remedy)")) }
        let shown = answer.messages.count
        let total = answer.total ?? shown
        api.terminal.tell("\(Human.count(shown)) of \(Human.count(total)) shown")
        if let next = answer.next { terminal.tell("For more, add --after \(Human.safe(next))") }
    }
}

struct QueueShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show one message and its deliveries.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The message's queue id.") var id: String

    func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        let answer: Answer<MessageDocument>
        do { answer = try client.call(API.showMessage, MessagePath(argument: self.id)) } catch {
            throw error.pointingToTrace(self.id)
        }
        api.show(answer) { Self.text($0.message) }
    }

    private static func text(_ message: QueuedMail) -> String {
        var fields: [(String, String?)] = [
            ("ID", message.id),
            ("From", message.from.isEmpty ? "<>" : message.from),
            ("Header", message.headerFrom.flatMap { $0 == message.from ? nil : "From: \($0)" }),
            ("Subject", message.subject),
            ("Size", Human.bytes(message.size)),
            ("Accepted", message.acceptedAt),
            ("Send at", message.sendAt),
            ("Expires", message.expiresAt),
            ("Account", message.account),
            ("Stream", message.stream == "bulk" ? "bulk" : nil),
            ("List", message.list),
        ]
        for tag in message.tags?.lines ?? [] { fields.append(("Tag", tag)) }
        fields += [
            ("Test", message.isTest ? "sent with a test key; it never leaves" : nil),
            ("Signing", message.dkim.map { "dkim=\($0)" }),
        ]
        var text = Human.fields(width: 10, fields)
        for delivery in message.deliveries {
            fields = delivery.recipients.map { ("  To", $0) }
            fields += [
                ("  State", QueueState.text(delivery.state, cause: delivery.cause)),
                ("  Cause", delivery.cause),
                ("  Held by", delivery.heldBy),
            ]
            for rule in delivery.rules ?? [] {
                let label = rule.steering.rate == nil ? "  Moved" : "  Limited"
                fields.append((label, "\(rule.steering.words ?? ""), by rule \(rule.id)"))
            }
            fields += [
                ("  Attempts", "\(delivery.attempts)"),
                ("  Next", delivery.nextAttempt ?? "-"),
                ("  Node", delivery.node ?? "-"),
                ("  Last reply", delivery.lastReply ?? "-"),
            ]
            if delivery.cause == "retry" || delivery.cause == "source_paused" {
                fields.append(("  Details", "posthouse why \(shellWord(delivery.domain))"))
            }
            text += "\nDelivery to \(Human.safe(delivery.domain))\n"
            text += Human.fields(width: 13, fields)
        }
        return text
    }
}

extension MessagePath {
    init(argument: String) throws(CommandFailure) {
        guard let id = QueueID(text: String(argument.trimmingPrefix("id="))) else {
            throw CommandFailure(.noSuchThing, "\(argument.debugDescription) is not a queue id")
        }
        self.init(id)
    }
}

extension CommandFailure {
    /// A message that is not in the queue has usually been delivered.
    func pointingToTrace(_ id: String) -> CommandFailure {
        guard self.status == .noSuchThing, let id = QueueID(text: id) else { return self }
        return CommandFailure(
            .noSuchThing,
            "\(self.message); if it has left the queue, posthouse trace \(id.text) shows how")
    }
}

/// Messages as lines; one line for each delivery.
struct MessageTable {
    /// Milliseconds since 1970.
    let now: Int64
    private(set) var table = TextTable(["ID"])
        .adding(.right, ["AGE", "SIZE"])
        .adding(.left, ["FROM", "TO", "STATE"])
        .adding(.right, ["TRIES", "NEXT"])
        .adding(.left, ["NODE", "LAST REPLY"])

    mutating func add(_ message: QueuedMail) {
        let accepted = milliseconds(ofRFC3339: message.acceptedAt)
        let head = [
            Human.safe(message.id),
            accepted.map { Human.span(milliseconds: max(0, self.now - $0)) } ?? "-",
            Human.bytes(message.size),
            message.from.isEmpty ? "<>" : Human.safe(message.from, limit: 40),
        ]
        // All recipients have ended: a report to the sender is about to be made.
        if message.deliveries.isEmpty {
            self.table.rows.append(head + ["-", "reporting", "-", "-", "-", "-"])
        }
        for delivery in message.deliveries {
            let count = delivery.recipients.count
            let first = Human.safe(delivery.recipients.first ?? "-", limit: 40)
            let more = count > 1 ? " +\(count - 1)" : ""
            let next = delivery.nextAttempt.flatMap { milliseconds(ofRFC3339: $0) }
            self.table.rows.append(
                head + [
                    first + more,
                    QueueState.text(delivery.state, cause: delivery.cause), "\(delivery.attempts)",
                    next.map { Human.span(milliseconds: max(0, $0 - self.now)) } ?? "-",
                    Human.safe(delivery.node ?? "-"),
                    Human.safe(delivery.lastReply ?? "-", limit: 60),
                ])
        }
    }
}

extension QueueCommand: CommandWithExamples {
    package static let examples = [
        CommandExample(
            "List the queued mail for a domain.", "queue list --domain example.org"),
        CommandExample("Count the queued mail for each provider.", "queue summary"),
        CommandExample("Retry the mail for a domain now.", "queue retry --domain example.org"),
        CommandExample("Show a message's recipients and their last replies.", "queue show 2gpTQ1"),
        CommandExample(
            "Hold a sender's queued mail, and its new mail for the next hour.",
            "queue hold --from news@example.com --for 1h"),
        CommandExample("Release the mail that rule 32 has held.", "queue release --held-by 32"),
        CommandExample("Release a sender's held mail.", "queue release --from news@example.com"),
        CommandExample(
            "Bounce old mail for a domain that no longer exists.",
            "queue bounce --domain gone.example --older 1d --reason 'The domain has closed'"),
        CommandExample(
            "See what would be deleted.", "queue drop --from loop@example.com --dry-run"),
        CommandExample(
            "Send mail to one provider from another IP pool for two days.",
            "queue move --provider outlook --to-pool spare --for 2d"),
        CommandExample(
            "Limit one customer's delivery rate to one provider.",
            "queue limit --account shop --provider google --rate 600/h --for 1d"),
        CommandExample("Apply a new rewrite to waiting mail.", "queue rewrite --all"),
        CommandExample("List the rules that apply to new mail.", "queue rule list"),
        CommandExample(
            "Watch the SMTP sessions for one domain.",
            "queue transcribe --domain example.org --for 10m --follow"),
        CommandExample(
            "Print the transcripts that a rule has recorded.", "queue rule transcripts 4711"),
        CommandExample("Cancel a rule before it expires.", "queue rule cancel 4711"),
    ]
}
