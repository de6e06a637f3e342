// CACommand.swift - posthouse ca: the cluster's own authority and its nodes' certificates.
//
// `DIR/ca.pem`, `DIR/ca.key`, `DIR/NAME.pem`, `DIR/NAME.key`; keys with mode 0600, nothing is
// overwritten.

import ArgumentParser
import CLI
import CommandIO
import Glibc
import NodeAPI
import OpenSSL
import Primitives
import Settings

struct CACommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "ca", abstract: "Create the cluster's CA and node certificates.",
        subcommands: [CAInit.self, CAIssue.self, CAShow.self])
    static let examples = [
        CommandExample("Create a CA in the directory pki.", "ca init pki"),
        CommandExample(
            "Issue a certificate for node a.", "ca issue pki --node a --address 10.0.0.1"),
        CommandExample("On a node, print the fingerprint to confirm during a login.", "ca show"),
    ]
}

struct CAInit: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Create a certificate authority (CA).",
        discussion: """
            Do not store DIR/ca.key on the nodes, because anyone who has this key can join the \
            cluster.
            """)
    @Argument(help: "The CA's directory, which is created if it does not exist.")
    var directory: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        if mkdir(self.directory, 0o700) != 0 && errno != EEXIST {
            throw CommandFailure(
                .inputOutput, "cannot make \(self.directory): \(String(cString: strerror(errno)))")
        }
        for name in ["ca.pem", "ca.key"] where access("\(self.directory)/\(name)", F_OK) == 0 {
            throw CommandFailure(
                .badData, "\(self.directory)/\(name) exists; a second authority needs another DIR")
        }
        let now = terminal.wallTime
        let authority: IssuedCertificate
        do {
            authority = try CertificateAuthority.make(
                name: "Posthouse CA",
                validity: .years(CertificateAuthority.authorityYears, from: now))
        } catch {
            throw CommandFailure(.internalFault, error.description)
        }
        try CertificateFolder.write(authority, to: self.directory, name: "ca")
        terminal.tell("made \(self.directory)/ca.pem and ca.key")
    }
}

struct CAIssue: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "issue", abstract: "Create a node's private key and certificate.")
    @Argument(help: "The CA's directory.") var directory: String
    @Option(help: "The node's name (node.name).") var node: String
    @Option(help: "A host name or IP address of the node. Can be repeated.")
    var address: [String] = []

    func validate() throws {
        guard Settings.isName(self.node), self.node != "ca",
            self.node.utf8.first != UInt8(ascii: ".")
        else {
            throw ValidationError("--node takes 1 … 63 letters, digits, \"-\", \"_\", \".\"")
        }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let authority = IssuedCertificate(
            certificate: try CertificateFolder.read("\(self.directory)/ca.pem"),
            key: try CertificateFolder.read("\(self.directory)/ca.key"))
        let now = terminal.wallTime
        let issued: IssuedCertificate
        do {
            issued = try CertificateAuthority.issue(
                by: authority, name: self.node, hosts: [self.node] + self.address,
                validity: .years(CertificateAuthority.nodeYears, from: now))
        } catch {
            throw CommandFailure(.badData, error.description)
        }
        try CertificateFolder.write(issued, to: self.directory, name: self.node)
        terminal.tell("made \(self.directory)/\(self.node).pem and \(self.node).key")
    }
}

struct CAShow: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Print the fingerprint of this node's CA.",
        discussion: """
            The fingerprint is the SHA-256 hash of the first certificate in cluster.ca. 'posthouse \
            login' asks you to confirm it.
            """
    )
    @Option(
        help: "The settings file. \(SetupFiles.defaultsText)"
    )
    var config: String?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let file = self.config ?? terminal.settingsFile
        guard let cluster = try Installation(file, terminal).settings.cluster else {
            throw CommandFailure(
                .configuration, "this machine belongs to no cluster; run posthouse init first")
        }
        terminal.write(try Self.fingerprint(cluster.ca) + "\n")
    }

    static func fingerprint(_ file: String) throws(CommandFailure) -> String {
        do {
            return try CertificateInfo(file: file).fingerprint.hex
        } catch {
            throw CommandFailure(.configuration, "\(error.detail); correct cluster.ca")
        }
    }
}

private enum CertificateFolder {
    static func read(_ path: String) throws(CommandFailure) -> String {
        try AdminOptions.bytes(of: path, advice: "; posthouse ca init makes an authority").utf8Text
    }

    /// The key first: a certificate without its key would be of no use.
    static func write(
        _ issued: IssuedCertificate, to directory: String, name: String
    ) throws(CommandFailure) {
        try Self.create("\(directory)/\(name).key", issued.key, mode: 0o600)
        try Self.create("\(directory)/\(name).pem", issued.certificate, mode: 0o644)
    }

    private static func create(
        _ path: String, _ text: String, mode: mode_t
    ) throws(CommandFailure) {
        do {
            try AtomicFile.create(path, with: Array(text.utf8), mode: mode)
        } catch {
            throw CommandFailure(
                error.code == EEXIST ? .badData : .inputOutput,
                "cannot write \(path): \(String(cString: strerror(error.code)))")
        }
    }
}
