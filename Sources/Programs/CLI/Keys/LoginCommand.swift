// LoginCommand.swift - posthouse login and logout: address, authority and key, kept for one user.
//
// Order     1 The authority is settled. 2 The key is read, and tried. 3 All is kept.
// Never     takes a key from the command line, or sends it unencrypted to another machine.
// See       Logins; Docs/Guides/Console.md#remote-cli.

import API
package import ArgumentParser
package import CommandIO
import MemoryFiles
import Networking
import OpenSSL
import Primitives
import Settings

package struct LoginCommand: CLICommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "login", abstract: "Save a node's URL and your API key for later commands.",
        discussion: """
            The API key is read from the terminal, standard input or a file. If the system does \
            not trust the node's certificate, you must confirm the fingerprint of its CA. To print \
            the correct fingerprint, run 'posthouse ca show' on any node.
            """)
    package static let examples = [
        CommandExample("Confirm the CA, and paste the API key.", "login https://10.0.0.1:8680"),
        CommandExample(
            "Log in from a script.", "login https://10.0.0.1:8680 --ca ca.pem --token-file anna.key"
        ),
    ]

    @Argument(help: "The node's admin URL, or api.url for an account's API key.") var url: String
    @Option(help: "File whose first line is the API key's token, or the admin token.")
    var tokenFile: String?
    @Option(help: "PEM file of the CA to trust.") var ca: String?
    @Option(help: "Trust the CA that the node presents if it has this SHA-256 fingerprint.")
    var fingerprint: String?

    package init() {}

    package func validate() throws {
        if self.ca != nil, self.fingerprint != nil {
            throw ValidationError("give --ca or --fingerprint, not both")
        }
    }

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let url = try ServerURL(argument: self.url)
        guard url.isSecure || url.isLoopback && self.ca == nil && self.fingerprint == nil else {
            throw CommandFailure(
                .usage, "http does not protect the key; use https://\(url.authority)")
        }
        let logins = try Logins(required: terminal)
        let authority = try self.authority(of: url, kept: logins.authority(for: url), terminal)
        let key = try self.key(terminal)
        let file = authority.map(Self.file)
        defer { withExtendedLifetime(file) {} }
        let client = AdminClient(
            url: url, token: key, authority: file?.name, keyAdvice: "nothing was kept")
        let (caller, seesCluster) = try Self.caller(client)
        let cluster = seesCluster ? try client.call(API.clusterStatus).value : ClusterDocument()
        try logins.keep(url, key: key, authority: authority)
        LoginNodes(logins: logins, url: url, terminal: terminal).learnNodes(of: cluster)
        terminal.tell("logged in to \(url.text) as \(Human.safe(caller))")
        if SetupFiles.exists(SetupFiles.defaultSettings) {
            terminal.tell("commands ask it instead of this machine's node, until posthouse logout")
        }
        for name in [
            "POSTHOUSE_SERVER", "POSTHOUSE_CONFIG", "POSTHOUSE_TOKEN_FILE", "POSTHOUSE_CA",
        ]
        where terminal.environment(name) != nil {
            terminal.tell("posthouse: warning: $\(name) is set, and wins over the login")
        }
    }

    /// The PEM of an authority that verifies the node; nil for those of the system.
    private func authority(
        of url: ServerURL, kept: String?, _ terminal: Terminal
    ) throws(CommandFailure) -> String? {
        let client = AdminClient(
            url: url,
            advice:
                "check the URL, and the node's admin.listen. Without a port it means "
                + "8680, so add :443 to api.url"
        )
        if self.fingerprint == nil {
            let known = try (self.ca ?? kept).map(Self.certificates)
            if try Self.verifies(known, client) { return known }
            if let ca {
                throw CommandFailure(.notPermitted, "the node's authority is not in \(ca)")
            }
            if kept != nil, try Self.verifies(nil, client) { return nil }
        }
        let shown: PresentedCA
        do {
            shown = try PresentedCA.fetch(from: url)
        } catch {
            // A request has the better message.
            _ = try Self.verifies(nil, client)
            throw client.failure(error)
        }
        guard try Self.verifies(shown.pem, client) else {
            throw CommandFailure(
                .notPermitted, "\(url.authority) does not show its authority; name that with --ca")
        }
        if kept != nil, self.fingerprint == nil {
            terminal.tell("posthouse: warning: this is not the authority of your last login here")
        }
        try self.confirm(shown, terminal)
        return shown.pem
    }

    /// Sends a request without a key. Throws for any other fault than an unknown authority.
    private static func verifies(
        _ authority: String?, _ client: AdminClient
    ) throws(CommandFailure) -> Bool {
        var client = client
        let file = authority.map(Self.file)
        defer { withExtendedLifetime(file) {} }
        client.authority = file?.name
        do {
            _ = try client.exchange(HTTPClient.Request("GET", "/livez", bytesMax: nil))
            return true
        } catch {
            guard case .tls(let cause)? = (error as? HTTPFailure)?.kind,
                cause.label == "certificate_untrusted"
            else { throw client.failure(error) }
            return false
        }
    }

    private static func file(_ pem: String) -> MemoryFile {
        MemoryFile.holding(Array(pem.utf8), as: "ca.pem")
    }

    private func confirm(_ presented: PresentedCA, _ terminal: Terminal) throws(CommandFailure) {
        let shown = presented.fingerprint.hex
        if let fingerprint {
            // OpenSSL and browsers write capitals and colons.
            guard fingerprint.lowercased().filter({ $0 != ":" }) == shown else {
                throw CommandFailure(
                    .notPermitted,
                    "the node's authority has another fingerprint, \(shown); the key was not sent")
            }
            return
        }
        terminal.tell("The node's authority has the SHA-256 fingerprint\n    \(shown)")
        let command =
            presented.name == CertificateAuthority.selfSignedName ? "certificate list" : "ca show"
        terminal.tell("Compare it with what posthouse \(command) prints on a node.")
        try terminal.confirm(
            "Is it the same?", declined: "nothing was kept", hint: "state it with --fingerprint")
    }

    private func key(_ terminal: Terminal) throws(CommandFailure) -> String {
        if let tokenFile {
            return try AdminAddress.token(AdminOptions.bytes(of: tokenFile), from: tokenFile)
        }
        let bytes =
            terminal.isInteractive
            ? Array((terminal.askSecret("Key: ") ?? "").utf8)
            : terminal.readInput(FileAccess.limitBytes) ?? []
        return try AdminAddress.token(bytes, from: "the input")
    }

    /// Only certificates are kept, since the file may also hold the authority's key.
    private static func certificates(in file: String) throws(CommandFailure) -> String {
        let text = SavedText.readLeniently(try AdminOptions.bytes(of: file))
        do {
            return try CertificateAuthority.certificates(in: text)
        } catch {
            throw CommandFailure(.badData, "\(file): \(error.detail)")
        }
    }

    private static func caller(_ client: AdminClient) throws(CommandFailure) -> (
        name: String, seesCluster: Bool
    ) {
        let caller = try client.call(API.showCaller).value
        guard caller.keyID != nil || caller.name == "token" else {
            throw CommandFailure(
                .notPermitted, "that is no key of this node; make one with posthouse key create")
        }
        let name =
            "\(caller.name), role \(caller.role ?? "none")"
            + (caller.account.map { ", account \($0)" } ?? "")
            + (caller.expires.map { ", until \($0)" } ?? "")
        return (name, caller.permissions.contains(Permission.readCluster.rawValue))
    }
}

package struct LogoutCommand: CLICommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "logout", abstract: "Delete the saved login.",
        discussion: "The API key remains valid until you run 'posthouse key revoke'.")
    package static let examples = [CommandExample("Delete all saved logins.", "logout")]

    @Argument(help: "Delete only the login for this URL.") var url: String?

    package init() {}

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let url = try self.url.map(ServerURL.init(argument:))
        let count = try Logins(required: terminal).forget(url)
        if let url, count == 0 { throw CommandFailure(.noSuchThing, "no login at \(url.text)") }
        terminal.tell(count == 0 ? "there was no login" : "logged out")
    }
}

extension Logins {
    fileprivate init(required terminal: Terminal) throws(CommandFailure) {
        guard let logins = Logins(terminal) else {
            throw CommandFailure(
                .notPermitted, "logins are kept in $HOME/.config/posthouse, which is not yours")
        }
        self = logins
    }
}
