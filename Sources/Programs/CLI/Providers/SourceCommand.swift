// SourceCommand.swift - posthouse source: shows, pauses and resumes source addresses.

import API
package import ArgumentParser
import CommandIO

package struct SourceCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "source", abstract: "List, pause and resume source IP addresses.",
        subcommands: [
            SourceListCommand.self, SourcePauseCommand.self, SourceResumeCommand.self,
        ])
    package static let examples = [
        CommandExample("See which addresses providers refuse, and why.", "source list"),
        CommandExample(
            "Send to one provider only from the pool's other addresses.",
            "source pause 192.0.2.7 --provider gmail.com"),
        CommandExample("Use an address again after its delisting.", "source resume 192.0.2.7"),
    ]

    package init() {}
}

struct SourceListCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the source addresses, starting with those that have problems.")

    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.listSources) { list in
            let rows = list.sources.map {
                [$0.source, $0.state, Self.list($0.pools), Self.list($0.nodes)]
            }
            return Human.table(["ADDRESS", "STATE", "POOLS", "NODES"], rows: rows)
                + list.sources.map(Self.details).joined()
        }
    }

    private static func list(_ names: [String]) -> String {
        names.isEmpty ? "-" : names.joined(separator: ", ")
    }

    private static func details(of source: SourcesDocument.Source) -> String {
        guard !source.restrictions.isEmpty else { return "" }
        var lines = ["", source.source]
        for restriction in source.restrictions {
            let scope = restriction.isOfOneClient ? " (applies to the mail of one client)" : ""
            lines.append("  \(restriction.sentence)\(scope)")
            if let reply = restriction.reply { lines.append("    reply: \(reply)") }
            if let time = restriction.nextProbe {
                lines.append("    probe: from \(time.prefix(19))Z")
            }
            lines.append("    next:  \(restriction.remedy)")
        }
        let rest = source.restrictionCount - source.restrictions.count
        if rest > 0 { lines.append("  and \(Human.count(rest)) more") }
        return Human.lines(lines)
    }
}

struct SourceOptions: ParsableArguments {
    @Argument(help: "An IP address, or the name of a node without a pool.")
    var address: String
    @Option(help: "Apply only to this provider, given as a name, a domain or HOST:PORT.")
    var provider: String?

    var request: SourceRequest {
        var request = SourceRequest()
        request.source = self.address
        request.provider = self.provider
        return request
    }
}

extension SourceChangeDocument {
    fileprivate func line(_ state: String) -> String {
        Human.safe("\(self.source) \(state)" + (self.provider.map { " for \($0)" } ?? "")) + "\n"
    }
}

struct SourcePauseCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "pause", abstract: "Stop sending from an address until you resume it.",
        discussion: """
            All mail moves to the other addresses in the IP pool, including bulk mail and deferred \
            mail. If all addresses in the pool are paused, the mail waits. A paused address also \
            prevents a pool that is warming up from using its overflow pool.
            """)

    @OptionGroup var server: AdminOptions
    @OptionGroup var options: SourceOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.client.call(API.pauseSource, body: self.options.request)
        api.show(answer) { $0.line($0.changed > 0 ? "is paused" : "was already paused") }
        if answer.value.isPoolPaused {
            api.terminal.tell("warning: no address of its pool is left, so that mail now waits")
        }
    }
}

struct SourceResumeCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume sending from an address, and clear the restrictions caused by rejections."
    )

    @OptionGroup var server: AdminOptions
    @OptionGroup var options: SourceOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.resumeSource, body: self.options.request) {
            $0.line($0.changed > 0 ? "is resumed" : "was not paused or restricted")
        }
    }
}
