// ReportCommands.swift - posthouse bounce list, show and drop: reports kept for a person.

import API
import ArgumentParser
import CommandIO
import Primitives
import SMTP

struct BounceList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the reports that are stored for manual review.")
    @OptionGroup var server: AdminOptions
    @Option(help: "List only reports about this account's mail.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var query = ReportsQuery()
        query.account = self.account
        try api.callAndShow(API.listReports, query: query) { all in
            guard !all.reports.isEmpty else { return "no reports are kept\n" }
            let titles = ["ID", "TIME", "CAUSE", "FROM", "ACCOUNT", "MESSAGE", "RECIPIENT"]
            return Human.table(
                titles,
                rows: all.reports.map {
                    let from = $0.from.isEmpty ? "<>" : $0.from
                    return [$0.id, $0.time, $0.cause, from, $0.account, $0.message, $0.recipient]
                })
        }
    }
}

struct BounceShow: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Print the beginning of a stored report, with its text decoded.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The report's id.") var id: String
    @Flag(help: "Print the report as it was received, including any control characters.")
    var raw = false

    func perform(_ api: APISession) throws(CommandFailure) {
        var path = ReportPath()
        path.id = self.id
        let answer = try api.client.call(API.showReport, path)
        let content = Base64.decode((answer.value.content ?? "").utf8) ?? []
        if self.raw { return api.terminal.writeBytes(content) }
        api.show(answer) { _ in Self.text(of: content) }
    }

    /// A code or a link is of no use to a person in base64 or quoted-printable.
    static func text(of content: [UInt8]) -> String {
        func header(_ fields: [MessageParts.Field]) -> [UInt8] {
            fields.filter { $0.name != "content-transfer-encoding" }
                .flatMap { Array("\($0.name): ".utf8) + $0.value + [0x0A] }
        }
        let message = MessageParts(content)
        var fields = message.fields
        if let subject = fields.firstIndex(where: { $0.name == "subject" }) {
            fields[subject].value = (message.text(of: "subject") ?? []).filter { $0 != 0x0A }
        }
        var bytes = header(fields)
        for part in message.parts {
            let isText = ["text", "message/", "multipart/"].contains { part.type.hasPrefix($0) }
            if !part.fields.isEmpty { bytes += [0x0A] + header(part.fields) }
            bytes.append(0x0A)
            bytes += isText ? part.text : Array("(no text; --raw prints it)\n".utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
            .split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            .map { Human.safe(String($0.map { $0 == "\t" ? " " : $0 })) + "\n" }.joined()
    }
}

struct BounceDrop: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "drop", abstract: "Delete one stored report, or all of them.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The report's id, or `all`.") var id: String
    @Flag(help: "Do not ask for confirmation.") var yes = false

    func perform(_ api: APISession) throws(CommandFailure) {
        if self.id == ReportPath.all, !self.yes {
            try api.terminal.confirm(
                "Delete all kept reports?", declined: "nothing changed; add --yes to delete all")
        }
        var path = ReportPath()
        path.id = self.id
        try api.callAndShow(API.dropReports, path) { "dropped \($0.dropped)\n" }
    }
}
