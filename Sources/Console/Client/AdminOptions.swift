// AdminOptions.swift - the options of every command that asks a node.

import ArgumentParser
import Operations
import Primitives
import Settings

enum OutputForm: String, ExpressibleByArgument, CaseIterable {
    case table, json
}

/// Which node is asked.
struct AdminAddress: ParsableArguments {
    @Option(help: "The node's admin URL; else $POSTHOUSE_SERVER, else this machine's node.")
    var server: String?

    @Option(help: "File whose first line is the admin token; else $POSTHOUSE_TOKEN_FILE.")
    var tokenFile: String?

    @Option(help: "PEM file of the authority to trust for https; else $POSTHOUSE_CA.")
    var ca: String?

    /// - Parameter config: the settings file that the command was given.
    func client(_ terminal: Terminal, config: String? = nil) throws(CommandFailure) -> AdminClient {
        if let text = self.server ?? terminal.environment("POSTHOUSE_SERVER") {
            return try self.client(at: text, terminal)
        }
        let named = config ?? terminal.environment("POSTHOUSE_CONFIG")
        // A slip in this name must not send the command to another node.
        if let named, !SetupFiles.exists(named) {
            throw CommandFailure(.noSuchThing, "$POSTHOUSE_CONFIG: cannot find \(named)")
        }
        return try AdminClient(
            localNodeOf: named ?? Installation.usualFile, token: self.token(terminal),
            authority: self.authority(terminal))
    }

    func client(at text: String, _ terminal: Terminal) throws(CommandFailure) -> AdminClient {
        guard let url = ServerURL(text) else {
            throw CommandFailure(
                .usage, "\(text) is not a URL; write it like http://127.0.0.1:8680")
        }
        return AdminClient(
            url: url, token: try self.token(terminal), authority: self.authority(terminal))
    }

    private func authority(_ terminal: Terminal) -> String? {
        self.ca ?? terminal.environment("POSTHOUSE_CA")
    }

    private func token(_ terminal: Terminal) throws(CommandFailure) -> String? {
        guard let file = self.tokenFile ?? terminal.environment("POSTHOUSE_TOKEN_FILE") else {
            return nil
        }
        let token = try AdminOptions.secret(in: file)
        guard JoinToken(token) == nil else {
            throw CommandFailure(
                .notPermitted,
                "\(file) holds a join token; this command needs the admin token, which is in the "
                    + "node's admin.token_file")
        }
        return token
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

    /// The one value in a file.
    static func secret(in path: String) throws(CommandFailure) -> String {
        try Self.secret(Self.bytes(of: path), from: path)
    }

    static func secret(_ bytes: [UInt8], from source: String) throws(CommandFailure) -> String {
        let line: String
        do {
            line = try SavedText.firstLine(bytes)
        } catch {
            throw CommandFailure(
                .badData, "\(source):\(error.line): \(error.what); save the file as UTF-8")
        }
        guard !line.isEmpty else { throw CommandFailure(.badData, "\(source) is empty") }
        return line
    }

    static func bytes(of path: String) throws(CommandFailure) -> [UInt8] {
        do {
            return try FileAccess.system.read(path)
        } catch {
            throw CommandFailure(
                error == .notPermitted ? .notPermitted : .noSuchThing, "\(path) \(error.text)")
        }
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
