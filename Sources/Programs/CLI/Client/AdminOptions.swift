// AdminOptions.swift - the options of every command that asks a node.
//
// Order     of node, key and authority, each by itself: 1 the option; 2 the variable; 3 the login;
//           4 this machine's node. A named settings file comes before the login.

package import ArgumentParser
package import CommandIO
import OpenSSL
import Primitives
import Settings

/// Which node is asked.
package struct AdminAddress: ParsableArguments {
    @Option(
        help: """
            The node's admin URL. Defaults to $POSTHOUSE_SERVER, then your saved login, then the \
            local node.
            """)
    package var server: String?

    @Option(help: "A file with an API key or the admin token. Defaults to $POSTHOUSE_TOKEN_FILE.")
    var tokenFile: String?

    @Option(help: "A PEM file with the CA to trust for HTTPS. Defaults to $POSTHOUSE_CA.")
    var ca: String?

    /// CommandAliases puts this for `--config`, where the command has no such option of its own.
    @Option(help: .hidden)
    var nodeConfig: String?

    package init() {}

    /// - Parameter config: the settings file that the command was given.
    package func client(_ terminal: Terminal, config: String? = nil) throws(CommandFailure)
        -> AdminClient
    {
        let variable = self.nodeConfig == nil ? terminal.statedVariable("POSTHOUSE_SERVER") : nil
        if let text = self.server ?? variable {
            return try self.client(at: text, terminal)
        }
        let given = config ?? self.nodeConfig
        let named = given ?? terminal.namedSettingsFile
        // A slip in this name must not send the command to another node.
        if let named, !SetupFiles.exists(named) {
            let source = given == nil ? "$POSTHOUSE_CONFIG" : "--config"
            throw CommandFailure(.noSuchThing, "\(source): cannot find \(named)")
        }
        if named == nil, let logins = Logins(terminal), let url = try logins.server() {
            var client = try self.client(at: url.text, terminal)
            client.login = LoginNodes(logins: logins, url: url, terminal: terminal)
            client.advice = "that is your login: log in to another node, or run posthouse logout"
            return client
        }
        return try AdminClient(
            localNodeOf: named ?? SetupFiles.defaultSettings, token: self.token(terminal),
            authority: self.authority(terminal))
    }

    package func client(at text: String, _ terminal: Terminal) throws(CommandFailure) -> AdminClient
    {
        let (url, logins) = (try ServerURL(argument: text), Logins(terminal))
        var client = AdminClient(
            url: url, token: try self.token(terminal),
            authority: self.authority(terminal) ?? logins?.authority(for: url))
        if client.token == nil, let key = try logins?.key(for: url) {
            client.token = key
            client.keyAdvice = "run posthouse login \(url.text) with a new key, or posthouse logout"
        }
        return client
    }

    private func authority(_ terminal: Terminal) -> String? {
        self.ca ?? terminal.statedVariable("POSTHOUSE_CA")
    }

    private func token(_ terminal: Terminal) throws(CommandFailure) -> String? {
        guard let file = self.tokenFile ?? terminal.statedVariable("POSTHOUSE_TOKEN_FILE") else {
            return nil
        }
        return try Self.token(AdminOptions.bytes(of: file), from: file)
    }

    static func token(_ bytes: [UInt8], from source: String) throws(CommandFailure) -> String {
        // A token is ASCII, so no invisible character can be a part of it.
        let token = SavedText.trimmed(try AdminOptions.secret(bytes, from: source)[...])
        guard JoinToken(token) == nil else {
            throw CommandFailure(
                .notPermitted,
                "\(source) holds a join token; this command needs the admin token, which is in the "
                    + "node's admin.token_file, or a key from posthouse key create")
        }
        return token
    }
}

package struct AdminOptions: ParsableArguments {
    @OptionGroup package var node: AdminAddress

    @Option(name: [.short, .customLong("output")], help: "The output format: table or json.")
    package var output = OutputFormat.table

    package init() {}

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

    package static func bytes(of path: String, advice: String = "") throws(CommandFailure)
        -> [UInt8]
    {
        do {
            return try FileAccess.system.read(path)
        } catch {
            throw CommandFailure(
                error == .notPermitted ? .notPermitted : .noSuchThing,
                "\(path) \(error.text)\(advice)")
        }
    }
}
