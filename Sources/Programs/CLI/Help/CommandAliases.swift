// CommandAliases.swift - turns the spellings that people try into those that the commands have.
//
// Takes     a command line, such as `-c relay.toml account add shop --json`.
// Gives     `account create --node-config relay.toml shop --output json`.
// Never     runs a guess: a mistyped command is refused, with a hint from CommandHints.swift.

package import ArgumentParser

package enum CommandAliases {
    private static let phrases: [[String]: [String]] = [
        ["status"]: ["cluster", "status"],
        ["config", "check"]: ["check", "config"],
        ["queue", "flush"]: ["queue", "retry"],
    ]
    /// Each word stands for the others of its group, where the command lacks it.
    private static let verbs = [["add", "create", "new"], ["remove", "delete"], ["list", "ls"]]
    /// It reads as if it deleted the cluster.
    private static let misleading = ["cluster", "delete"]
    private static let options = [
        "--json": "--output", "-c": "--config", "--config": "--config", "-y": "--yes",
        "--yes": "--yes", "--since": "--newer",
        "--newer": "--since", "--event": "--outcome", "--outcome": "--event",
    ]
    /// The options that may precede the command, and how many words each takes up.
    private static let leadingOptions = [
        "--server": 2, "--token-file": 2, "--ca": 2, "--config": 2, "-c": 2, "--output": 2, "-o": 2,
        "--json": 1, "--yes": 1, "-y": 1,
    ]

    /// - Parameter root: an existential, as ArgumentParser lists commands.
    package static func expand(
        _ arguments: [String], below root: any ParsableCommand.Type
    ) throws(ExitCode) -> [String] {
        var rest = arguments[...]
        let help = rest.first == "help" && rest.last != "help" ? [rest.removeFirst()] : []
        var leading = Self.takeLeadingOptions(&rest)
        let isFlush = rest.starts(with: ["queue", "flush"])
        if let phrase = Self.phrases.first(where: { rest.starts(with: $0.key) }) {
            rest = phrase.value[...] + rest.dropFirst(phrase.key.count)
        }
        var command = CommandPath(root)
        while !command.children.isEmpty {
            leading += Self.takeLeadingOptions(&rest)
            guard let word = rest.first, !word.hasPrefix("-") else { break }
            if word == "help" { return [word] + command.words + rest.dropFirst() }
            guard let child = Self.child(word, of: command) else {
                throw OptionCheck.refusal(
                    CommandHints.unknownCommand(Array(rest), below: command, root: root))
            }
            command = child
            rest.removeFirst()
        }
        let verbatim = Array(rest.drop { $0 != "--" })
        var own = Array(rest.dropLast(verbatim.count))
        if command.words == ["check", "config"], own.first?.hasPrefix("-") == false {
            own.insert("--config", at: 0)
        }
        // Like `postqueue -f`, it needs neither a filter nor a confirmation.
        if isFlush && help.isEmpty {
            let hasState = own.contains { $0 == "--all" || $0.hasPrefix("--state") }
            leading += hasState ? ["--yes"] : ["--yes", "--state", "deferred"]
        }
        return help + command.words + Self.expand(options: leading + own, of: command) + verbatim
    }

    private static func takeLeadingOptions(_ rest: inout ArraySlice<String>) -> [String] {
        var taken: [String] = []
        while let word = rest.first, let length = Self.leadingOptions[Self.name(of: word)] {
            let count = word.contains("=") ? 1 : length
            taken += rest.prefix(count)
            rest = rest.dropFirst(count)
        }
        return taken
    }

    private static func child(_ word: String, of command: CommandPath) -> CommandPath? {
        if let child = command.child(word) { return child }
        guard command.words + [word] != Self.misleading else { return nil }
        return Self.verbs.first { $0.contains(word) }?.compactMap(command.child).first
    }

    /// ArgumentParser takes no word with a leading dash as a value, so no value is changed.
    private static func expand(options words: [String], of command: CommandPath) -> [String] {
        guard words.contains(where: { Self.options[Self.name(of: $0)] != nil })
        else { return words }
        let known = command.options
        return words.flatMap { word -> [String] in
            let name = Self.name(of: word)
            if known.contains(name) { return [word] }
            if let meant = Self.options[name], known.contains(meant) {
                return word == "--json" ? [meant, "json"] : [meant + word.dropFirst(name.count)]
            }
            if Self.options[name] == "--config", known.contains("--server") {
                return ["--node-config" + word.dropFirst(name.count)]
            }
            // A script may agree where no question is asked.
            return word == "--yes" || word == "-y" ? [] : [word]
        }
    }

    private static func name(of option: String) -> String { String(option.prefix { $0 != "=" }) }
}
