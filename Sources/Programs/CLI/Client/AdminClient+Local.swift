// AdminClient+Local.swift - finds this machine's node, so that commands on a node need no options.
//
// An operator on a node should need neither an address nor a credential, even while the settings
// file is broken. Each request therefore tries the Unix socket `admin.sock` in the node's data
// directory first, where the kernel identifies the user. Finding the socket requires only the
// setting `node.data`.
//
// For example, `sudo posthouse cluster status` still works after an edit has left a syntax error in
// the settings, because the command then searches the file line by line for `node.data`.
//
// Users without access to the socket need the TCP port in `[admin]` of the settings. The admin
// token of the settings is sent only to the address in the same settings. Over HTTPS, the node must
// have the private key of `admin.certificate`, or else of the node's own certificate. The names in
// the certificate therefore do not matter.

package import CommandIO
import Glibc
import Networking
import OpenSSL
import Primitives
import Settings

/// Describes how to reach this machine's node through its socket.
package struct LocalRoute {
    let socket: AdminSocket
    /// The token is set only if the user has given one. It limits the request to that key's rights.
    var token: String?
    /// The reason why the TCP port cannot be used instead of the socket.
    var failure: CommandFailure?
}

extension AdminClient {
    /// - Parameters: `token` and `authority`, if given, replace what the settings say.
    package init(localNodeOf file: String, token: String?, authority: String?)
        throws(CommandFailure)
    {
        let socket = Self.dataDirectory(of: file).map(AdminSocket.init)
        do {
            self = try Self(portOf: file, token: token, authority: authority)
            self.local = socket.map { LocalRoute(socket: $0, token: token) }
        } catch {
            guard let socket else { throw error }
            self = Self(only: LocalRoute(socket: socket, token: token, failure: error))
        }
    }

    /// Returns a client for the node of these settings, if it runs and this user needs no key.
    package static func running(_ file: String) -> AdminClient? {
        guard let socket = Self.dataDirectory(of: file).map(AdminSocket.init), socket.isOpen
        else { return nil }
        let failure = CommandFailure(.noNodeReachable, "the node has just stopped")
        return Self(only: LocalRoute(socket: socket, failure: failure))
    }

    private init(only local: LocalRoute) {
        self.init(url: ServerURL(isSecure: false, host: "localhost", port: 80), local: local)
    }

    private init(portOf file: String, token: String?, authority: String?) throws(CommandFailure) {
        var admin = Settings.Admin()
        var advice: String?
        do {
            admin = try SettingsParser.admin(in: file)
        } catch {
            // Only those who cannot read the usual file may try the usual port.
            if file != SetupFiles.systemSettings || access(file, R_OK) == 0 {
                throw CommandFailure(
                    .configuration,
                    "\(error)\nthe node's address is unknown: correct that, or use --server")
            }
            advice =
                errno == ENOENT
                ? "name a node with posthouse login URL, or with --server"
                : "cannot read its address from \(file); run this as root, or use --server"
        }
        var host = admin.listen.host
        if let address = IPAddress(host), address.isUnspecified {
            host = address.isV4 ? "127.0.0.1" : "::1"
        }
        // Off loopback, a port without a certificate of its own has that of the node.
        let isSecure =
            !admin.certificate.isEmpty || IPAddress(admin.listen.host)?.isLoopback == false
        let url = ServerURL(isSecure: isSecure, host: host, port: admin.listen.port)
        self.init(url: url, token: token, authority: authority, advice: advice)
        if token == nil, !admin.tokenFile.isEmpty {
            self.token = try AdminOptions.secret(in: admin.tokenFile)
        }
        guard url.isSecure, authority == nil else { return }
        // A fault in the files only leaves the system's authorities to check the node.
        let own = (try? SettingsParser.machine(in: file)).map {
            $0.cluster?.certificate ?? "\($0.node.data)/\(CertificateFiles.selfSignedName)"
        }
        guard let path = admin.certificate.isEmpty ? own : admin.certificate else { return }
        do {
            self.certificate = try CertificateInfo(file: path).keyFingerprint
        } catch {
            throw CommandFailure(.configuration, "\(error.detail); run this as root, or use --ca")
        }
    }

    /// Returns `node.data` even if the files have an error, since the node still runs with its
    /// earlier settings. Returns nil if the default could be the directory of another node.
    private static func dataDirectory(of file: String) -> String? {
        // Faults are reported only if the socket is not found.
        if let settings = try? SettingsParser.machine(in: file) { return settings.node.data }
        let folder = SettingsParser.folder(beside: file)
        // The folder is optional.
        let dropIns = ((try? SetupFiles.list(folder)) ?? [])
            .filter { $0.hasSuffix(".toml") && !$0.hasPrefix(".") }.map { "\(folder)/\($0)" }
        // A file that cannot be read states nothing.
        let stated = ([file] + dropIns).compactMap { try? FileAccess.system.read($0) }
            .map(SavedText.readLeniently)
            .compactMap(Self.dataDirectory(statedIn:))
        return stated.last ?? (file == SetupFiles.systemSettings ? Settings().node.data : nil)
    }

    /// Reads line by line, since the text as a whole may not be TOML.
    private static func dataDirectory(statedIn text: String) -> String? {
        var table = ""
        for line in SavedText.entries(of: text).map(\.text) {
            let bare = line.prefix { $0 != "#" }.filter { !$0.isWhitespace }
            if bare.hasPrefix("[") { table = bare.withoutBrackets + "." }
            guard (table + bare).hasPrefix("node.data="),
                let start = line.firstIndex(where: { $0 == "\"" || $0 == "'" })
            else { continue }
            return String(line[start...].dropFirst().prefix { $0 != line[start] })
        }
        return nil
    }
}
