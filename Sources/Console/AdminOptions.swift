// AdminOptions.swift - the options of every command that asks a node.

import ArgumentParser
import Primitives
import Settings

enum OutputForm: String, ExpressibleByArgument, CaseIterable {
    case table, json
}

/// Which node is asked.
struct AdminAddress: ParsableArguments {
    @Option(help: "The node's admin URL; else $POSTHOUSE_SERVER, else http://127.0.0.1:8680.")
    var server: String?

    @Option(help: "File whose first line is the admin token; else $POSTHOUSE_TOKEN_FILE.")
    var tokenFile: String?

    @Option(help: "PEM file of the authority to trust for https.")
    var ca: String?

    func client(_ terminal: Terminal) throws(CommandFailure) -> AdminClient {
        let text =
            self.server ?? terminal.environment("POSTHOUSE_SERVER") ?? "http://127.0.0.1:8680"
        return try self.client(at: text, terminal)
    }

    func client(at text: String, _ terminal: Terminal) throws(CommandFailure) -> AdminClient {
        guard let url = ServerURL(text) else {
            throw CommandFailure(
                .usage, "\(text) is not a URL; write it like http://127.0.0.1:8680")
        }
        let file = self.tokenFile ?? terminal.environment("POSTHOUSE_TOKEN_FILE")
        let token = try file.map { path throws(CommandFailure) in try AdminOptions.secret(in: path)
        }
        return AdminClient(url: url, token: token, authority: self.ca)
    }
}

struct AdminOptions: ParsableArguments {
    @OptionGroup var node: AdminAddress

    @Option(name: [.short, .customLong("output")], help: "table or json.")
    var output = OutputForm.table

    func client(_ terminal: Terminal) throws(CommandFailure) -> AdminClient {
        try self.node.client(terminal)
    }

    /// An answer on standard output: as it came for scripts, or as `text` for people.
    func show<Value>(_ answer: Answer<Value>, _ terminal: Terminal, text: (Value) -> String) {
        switch self.output {
        case .json: terminal.writeBytes(answer.json.bytes + [10])
        case .table: terminal.write(text(answer.value))
        }
    }

    /// The first line of a file.
    static func secret(in path: String) throws(CommandFailure) -> String {
        let bytes: [UInt8]
        do {
            bytes = try FileAccess.system.read(path)
        } catch {
            throw CommandFailure(
                error == .notPermitted ? .notPermitted : .noSuchThing, "\(path) \(error.text)")
        }
        let line: String
        do {
            line = try SavedText.firstLine(bytes)
        } catch {
            throw CommandFailure(
                .badData, "\(path):\(error.line): \(error.what); save the file as UTF-8")
        }
        guard !line.isEmpty else {
            throw CommandFailure(.badData, "the first line of \(path) is empty")
        }
        return line
    }
}

/// A duration such as 90s, as an argument.
struct DurationArgument: ExpressibleByArgument, Equatable {
    var duration: Duration
    init?(argument: String) {
        guard let duration = Quantity.duration(argument) else { return nil }
        self.duration = duration
    }
}
