// CommandPath.swift - a command, with the words that lead to it.

import ArgumentParser
import Primitives

struct CommandPath {
    /// An existential, as ArgumentParser lists commands.
    private let command: any ParsableCommand.Type
    private(set) var words: [String] = []

    init(_ root: any ParsableCommand.Type) { self.command = root }

    /// The deepest command that `arguments` name.
    init(_ root: any ParsableCommand.Type, arguments: [String]) {
        self = arguments.reduce(Self(root)) { $0.child($1) ?? $0 }
    }

    var name: String { self.command._commandName }
    var line: String { (["posthouse"] + self.words).joined(separator: " ") }

    /// The subcommands that the help lists. `child` also finds the hidden ones.
    var children: [Self] { self.allChildren.filter { $0.command.configuration.shouldDisplay } }

    private var allChildren: [Self] {
        self.command.configuration.subcommands.map {
            var child = Self($0)
            child.words = self.words + [child.name]
            return child
        }
    }

    var descendants: [Self] { self.children + self.children.flatMap(\.descendants) }

    func child(_ name: String) -> Self? { self.allChildren.first { $0.name == name } }

    /// Those that the help shows, with their dashes.
    var options: [String] {
        guard case .success(let dump) = Result(catching: self.dump) else { return [] }
        let arguments = dump["command"]?["arguments"]?.asList ?? []
        let shown: [JSON] = arguments.filter { $0["shouldDisplay"] == true }
        let names: [JSON] = shown.flatMap { $0["names"]?.asList ?? [] }
        return names.map { (name: JSON) -> String in
            let dashes = name["kind"]?.asText == "long" ? "--" : "-"
            let text: String = name["name"]?.asText ?? ""
            return dashes + text
        }
    }

    private func dump() throws -> JSON { try JSON.parse(Array(self.command._dumpHelp().utf8)) }
}
