// CommandHints.swift - names the command or option that somebody has probably meant.

package import ArgumentParser
import CommandIO
import Settings

package enum CommandHints {
    /// Words of like meaning. They differ too much to be run for each other.
    private static let kindred = [
        ["remove", "delete", "drop", "revoke", "cancel", "rm", "del", "purge", "clear"],
        ["add", "create", "new", "generate", "save", "issue"],
        ["show", "get", "describe", "info", "inspect", "view"],
        ["update", "edit", "set", "change", "apply"],
        ["hold", "pause", "suspend", "freeze"],
        ["release", "resume", "unhold", "unpause", "thaw"],
        ["retry", "flush", "requeue", "resend"],
        ["check", "test", "verify", "validate"],
        ["serve", "start", "run"], ["refresh", "reload"], ["events", "logs", "log", "tail"],
        ["trace", "search", "find"], ["queue", "mailq"],
        ["provider", "providers", "site", "sites"],
        ["cluster", "node", "nodes"], ["key", "apikey", "api-key"],
    ]
    /// What people look for under another name, and the commands that do it. The first row wins.
    private static let topics: [(typed: [String], meant: [String])] = [
        (["cert show", "cert list", "cert check", "cert status"], ["doctor"]),
        (
            ["cert", "certs", "certificate", "tls", "ssl", "renew"],
            ["certificate renew", "config refresh"]
        ),
        (["spf", "dmarc", "records"], ["dns", "doctor"]),
        (["dkim show", "dkim get", "dkim record", "dkim dns"], ["domain show"]),
        (["dkim list", "dkim ls"], ["domain list"]), (["dkim rotate"], ["domain rotate"]),
        (["dkim remove", "dkim delete"], ["domain remove"]),
        (["dkim check"], ["domain check"]), (["dkim import"], ["domain import"]),
        (["queue cat"], ["message cat"]),
        (["passwd", "password", "user passwd", "user password"], ["user add"]),
    ]
    private static let serviceVerbs = ["stop", "restart", "shutdown", "quit", "kill", "down"]
    /// Parts of options that people try with `serve`, and the variables that it reads instead.
    private static let variables: [(parts: [String], names: String)] = [
        (
            ["user", "pass", "login", "auth"],
            "POSTHOUSE_VIA_USER, and POSTHOUSE_VIA_PASSWORD or POSTHOUSE_VIA_PASSWORD_FILE"
        ),
        (["tls", "ssl"], "POSTHOUSE_VIA_TLS"), (["hostname", "helo"], "POSTHOUSE_HOSTNAME"),
    ]
    private static let hintsMax = 3

    /// - Parameter rest: the unknown word, and all that follows it.
    static func unknownCommand(
        _ rest: [String], below parent: CommandPath, root: any ParsableCommand.Type
    ) -> String {
        let typed = Human.safe((parent.words + rest.prefix(1)).joined(separator: " "))
        if parent.words.isEmpty, Self.serviceVerbs.contains(rest[0].lowercased()) {
            let verb = rest[0].lowercased() == "restart" ? "restart" : "stop"
            return "'\(typed)' is not a command. Use 'systemctl \(verb) posthouse' or "
                + "'docker \(verb)'; Ctrl-C and SIGTERM also end a node cleanly."
        }
        let meant = Self.guesses(rest, below: parent, all: CommandPath(root).descendants)
        guard (1...Self.hintsMax).contains(meant.count) else {
            return "'\(typed)' is not a command. '\(parent.line)' has these: "
                + parent.children.map(\.name).joined(separator: ", ")
        }
        return "'\(typed)' is not a command. Did you mean "
            + meant.map { "'\($0.line)'" }.joined(separator: " or ") + "?"
    }

    private static func guesses(
        _ rest: [String], below parent: CommandPath, all: [CommandPath]
    ) -> [CommandPath] {
        let word = rest[0].lowercased()
        let next = rest.dropFirst().first ?? ""
        // The right words in another order: `route check`, `list accounts`.
        let pair = parent.words.isEmpty ? [next, word] : [word, parent.name]
        let swapped = all.filter {
            $0.words == pair || $0.words == [String(pair[0].dropLast()), pair[1]]
        }
        let like = Self.kindred.first { $0.contains(word) } ?? [word]
        // Two wrong letters make another word of a short one.
        let near = parent.children.map(\.name).filter { (name: String) -> Bool in
            if word.count > 4 { return true }
            return editDistance(word, name) <= 1 || word.sorted() == name.sorted()
        }
        let spelling = nearest(word, among: near)
        let line = (parent.words + [word, next, ""]).joined(separator: " ")
        let topic = Self.topics.first { row in row.typed.contains { line.hasPrefix("\($0) ") } }
        if let topic { return all.filter { topic.meant.contains($0.words.joined(separator: " ")) } }
        // A mistyped `status` is often just as close to `stats`.
        if parent.words.isEmpty, editDistance(word, "status") <= 1 {
            return all.filter { $0.words == ["cluster", "status"] }
        }
        let ranks = [
            swapped,
            parent.children.filter { like.contains($0.name) },
            parent.descendants.filter { like.contains($0.name) },
            parent.children.filter { $0.name.hasPrefix(word) || word.hasPrefix($0.name) },
            parent.children.filter { $0.name == spelling },
            all.filter { $0.name == word },
        ]
        return (ranks.first { !$0.isEmpty } ?? []).map { $0.child(next) ?? $0 }
    }

    /// Tells of an unknown option, for which ArgumentParser would propose nearly any other.
    ///
    /// - Returns: the error to end with. Any other error is returned unchanged.
    package static func explain(
        _ error: any Error, of root: any ParsableCommand.Type, arguments: [String]
    ) -> any Error {
        guard root.exitCode(for: error) == .validationFailure else { return error }
        let parts = root.message(for: error).split(separator: "'")
        guard parts.count > 1, parts[0] == "Unknown option " else { return error }
        let command = CommandPath(root, arguments: arguments)
        let names = command.options.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2)) }
        let typed = String(parts[1])
        let variable = Self.variables.first { row in row.parts.contains { typed.contains($0) } }
        var hint =
            nearest(String(parts[1].drop { $0 == "-" }), among: names).map {
                "Did you mean '--\($0)'?"
            } ?? "It has these: --\(names.joined(separator: ", --"))"
        if command.words == ["serve"], let variable {
            hint = "In its environment, set \(variable.names)."
        }
        return OptionCheck.refusal(
            "'\(command.line)' has no option '\(Human.safe(typed))'. \(hint)")
    }
}
