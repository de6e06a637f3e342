// MessageCommand.swift - posthouse message: lists, shows and resends messages with their content.

import API
package import ArgumentParser
import CommandIO

package struct MessageCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "message", abstract: "Read or resend queued and retained messages.",
        subcommands: [
            MessageList.self, MessageShow.self, MessageCat.self, MessageResend.self,
            MessageClear.self,
        ])
    package static let examples = [
        CommandExample(
            "List the retained messages for a recipient.", "message list --to dana@example.org"),
        CommandExample("Read a message.", "message show 1D-4KZ"),
        CommandExample("Print an attachment.", "message cat 1D-4KZ --part 2"),
        CommandExample("Resend a message.", "message resend 1D-4KZ --to dana@example.org"),
        CommandExample("Delete all retained content.", "message clear"),
    ]

    package init() {}
}

struct MessageList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the retained messages, newest first.")
    @OptionGroup var server: AdminOptions
    @Option(help: "List only messages to this address.") var to: String?
    @Option(help: "List only messages from this address or @domain.") var from: String?
    @Option(help: "List only messages whose recorded subject contains these words.")
    var subject: String?
    @Option(help: "Restrict the command to this account.") var account: String?
    @Option(help: "The maximum number of messages to list.") var limit = 50

    func validate() throws {
        if self.limit < 1 { throw ValidationError("--limit must be at least 1") }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = KeptQuery()
        query.filter.to = self.to
        query.filter.from = self.from
        query.filter.subject = self.subject
        query.filter.account = self.account
        var all = KeptListDocument()
        repeat {
            query.limit = min(self.limit - all.messages.count, 1000)
            query.after = all.next
            let page = try api.client.call(API.listKept, query: query).value
            all.messages += page.messages
            all.next = page.next
        } while all.next != nil && all.messages.count < self.limit
        api.show(document: all) { all in
            guard !all.messages.isEmpty else {
                return "no kept message matches; history.keep_content says what is kept\n"
            }
            var table = TextTable(["ID", "ACCEPTED", "FROM", "TO", "SUBJECT"])
            table.rows = all.messages.map { mail in
                let others = mail.recipients > 1 ? " +\(mail.recipients - 1)" : ""
                let to = (mail.to.first ?? "-") + others
                let from = mail.headerFrom ?? mail.from
                let cells = [mail.id, mail.acceptedAt, from, to, mail.subject ?? "-"]
                return cells.map { Human.safe($0, limit: 60) }
            }
            return table.withAccounts(all.messages.map(\.account)).text
        }
    }
}

struct MessageShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Print a message's text, and list its attachments.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The message's queue id.") var id: String

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.showContent, MessagePath(argument: self.id), text: Self.text)
    }

    private static func text(of content: ContentDocument) -> String {
        let shown = ["date", "from", "reply-to", "to", "cc", "subject"]
        var lines = content.header.filter { shown.contains($0.name.lowercased()) }
            .map { "\($0.name): \($0.value)" }
        lines.append("")
        lines += (content.text ?? content.html ?? "")
            .split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            .map { line in String(line.map { $0 == "\t" ? " " : $0 }) }
        lines += content.attachments.map {
            let size = Human.bytes(UInt64(clamping: $0.size))
            return "[part \($0.part): \($0.name ?? $0.file), \($0.type), \(size)]"
        }
        lines += content.cut.map { "[\($0): cut; posthouse message cat prints all]" }
        return Human.lines(lines)
    }
}

struct MessageCat: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "cat", abstract: "Print a message in .eml format, or print one attachment.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The message's queue id.") var id: String
    @Option(help: "The attachment's number, as listed by `message show`.") var part: Int?

    func perform(_ api: APISession) throws(CommandFailure) {
        let message = try MessagePath(argument: self.id)
        guard let part else {
            return api.terminal.writeBytes(try api.client.bytes(API.rawMessage, message))
        }
        var path = PartPath()
        path.id = message.id
        path.part = part
        api.terminal.writeBytes(try api.client.bytes(API.messagePart, path))
    }
}

struct MessageResend: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "resend", abstract: "Resend a retained message, and print the new queue id.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The message's queue id.") var id: String
    @Option(help: "Resend only to this original recipient instead of all. Can be repeated.")
    var to: [String] = []
    @Flag(help: "Do not ask for confirmation before sending to all recipients.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        let path = try MessagePath(argument: self.id)
        if self.to.isEmpty, !self.yes,
            case let count = try api.client.call(API.showContent, path).value.resendTo.count,
            count > 1
        {
            try api.terminal.confirm(
                "Send it again to \(count) recipients?",
                declined: "nothing is sent; add --to ADDRESS, or --yes for \(count) recipients")
        }
        var request = ResendRequest()
        request.to = self.to.isEmpty ? nil : self.to
        let answer = try api.callAndShow(API.resendMessage, path, body: request) {
            Human.safe($0.accepted.messages.first?.id ?? "") + "\n"
        }
        for address in answer.waiting {
            api.terminal.tell(
                "posthouse: \(Human.safe(address)) is left out: the original still waits for it")
        }
        for entry in answer.accepted.messages where entry.status == "suppressed" {
            api.terminal.tell("posthouse: \(Human.safe(entry.to)) is left out: it is suppressed")
        }
    }
}

struct MessageClear: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "clear", abstract: "Delete all retained content. Queued mail is not affected.")
    @OptionGroup var server: AdminOptions
    @Flag(help: "Do not ask for confirmation.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        if !self.yes {
            try api.terminal.confirm("Delete the kept content of all accounts?", hint: "add --yes")
        }
        try api.callAndShow(API.clearKept) {
            "deleted \($0.messages) \(Human.plural($0.messages, "message"))\n"
        }
    }
}
