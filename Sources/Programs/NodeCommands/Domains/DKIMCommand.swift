// DKIMCommand.swift - posthouse domain, and the commands for DKIM keys in this machine's files.

import ArgumentParser
import CLI
import CommandIO
import DKIM
import Glibc
import OpenSSL
import Primitives
import Settings

struct DomainCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "domain", abstract: "Manage sender domains and their DKIM keys.",
        subcommands: DomainSubcommands.all + [DKIMCheck.self, DKIMImport.self])
    static let examples: [CommandExample] =
        DomainSubcommands.examples + [
            CommandExample(
                "Check whether the published records match the DKIM keys.",
                "domain check example.com"),
            CommandExample(
                "Import the DKIM keys from OpenDKIM.", "domain import /etc/opendkim.conf"),
        ]
}

/// The help omits this command, because most users need `domain add` and no key file.
struct DKIMCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dkim",
        abstract: "Create DKIM key files on this machine. See also 'posthouse domain'.",
        shouldDisplay: false, subcommands: [DKIMNew.self])
}

struct DKIMNew: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "new", abstract: "Create a DKIM key file, and print its DNS record.",
        discussion: """
            A running relay detects the new key, and signs with it once the DNS record is \
            published.
            """
    )
    @Argument(help: "The domain of your From addresses. The DKIM key also signs for subdomains.")
    var domain: String
    @Option(help: "The DKIM selector. By default, it is derived from the current year.")
    var selector: String?
    @Flag(
        name: .customLong("ed25519"),
        help: "Create an Ed25519 key, and also an RSA key if the domain has none.")
    var ed25519 = false
    @OptionGroup var options: KeyFileOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let settings = try self.options.settings(terminal)
        let domain = try KeyName.checkedDomain(self.domain)
        let files = KeyFiles(settings.dkim.keys).files.filter { $0.name?.domain == domain }
        let hasRSA = files.contains { $0.content?.key.publicKey.kind == .rsa }
        let kinds: [PublicKey.Kind] =
            !self.ed25519 ? [.rsa] : hasRSA ? [.ed25519] : [.rsa, .ed25519]
        let taken = Set(files.compactMap { $0.name?.selector })
        for kind in kinds {
            let stem = (kind == .rsa ? "s" : "ed") + "\(Civil(milliseconds: terminal.now()).year)"
            let unused = (1...).lazy.map { $0 == 1 ? stem : "\(stem)-\($0)" }
                .first { !taken.contains($0) }
            let chosen = self.selector.map { kind == kinds[0] ? $0 : $0 + "-ed" }
            guard let name = KeyName(domain: domain, selector: chosen ?? unused ?? stem),
                settings.dkim.keys.canHold(selector: name.selector)
            else {
                throw CommandFailure(.usage, "--selector takes 1 … 63 letters, digits and \"-\"")
            }
            guard !taken.contains(name.selector) else {
                throw CommandFailure(.badData, "the key \(name) exists; choose another --selector")
            }
            let key: SigningKey
            do { key = try .generate(kind) } catch {
                throw CommandFailure(.internalFault, "\(error)")
            }
            terminal.tell("made \(try key.store(as: name, settings)); publish this record:")
            terminal.write(KeyRecord.zoneLine(name, key.publicKey) + "\n")
            terminal.tell("for a form with one field: \(KeyRecord.value(for: key.publicKey))")
        }
        KeyFileOptions.warnOfOwner(settings, terminal)
        terminal.tell("if that name already has a record, keep it and use another --selector")
        if settings.isClustered {
            terminal.tell("copy the file to all other nodes that have settings files")
        }
        terminal.tell("then run: posthouse domain check \(domain)\(self.options.words)")
    }
}

struct DKIMCheck: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Compare the DKIM keys with their DNS records.",
        discussion: """
            Checks this machine's key files, and also the cluster's keys if a node is reachable. \
            The exit code is 65 if a record does not match, and 75 if the DNS does not answer.
            """)
    @Argument(help: "Check only the DKIM keys that can sign for this domain.") var domain: String?
    @OptionGroup var options: KeyFileOptions
    @OptionGroup var server: AdminAddress
    @OptionGroup var output: OutputOption

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let settings = try self.options.settings(terminal)
        let domain = try self.domain.map(KeyName.checkedDomain)
        let known = KnownDomains(for: domain, self.options, self.server, terminal)
        let findings = KeyCheck(settings, for: domain, known: known.all, try DNSClient(settings))
            .findings
        guard !findings.isEmpty else {
            let path = settings.dkim.keys.path(domain: domain ?? "*", selector: "*")
            throw CommandFailure(.noSuchThing, "no key at \(path); \(known.remedy)")
        }
        try Finding.report(findings, as: self.output.format, terminal)
    }
}

struct DKIMImport: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import DKIM keys from OpenDKIM or rspamd as key files on this machine.",
        discussion: """
            The selectors are preserved, so no DNS record needs to change. A running node stores \
            the keys in the cluster. To manage them with 'posthouse domain' afterwards, run \
            'posthouse config adopt'. The exit code is 65 if a DKIM key cannot be imported.
            """)
    @Argument(help: "The path of opendkim.conf, or of rspamd's dkim_signing.conf.") var file: String
    @OptionGroup var options: KeyFileOptions

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let settings = try self.options.settings(terminal)
        let found = try ImportedKeys(self.file)
        var faults = found.faults
        for entry in found.entries {
            do {
                terminal.write("\(entry.name) \(try Self.copy(entry, settings))\n")
            } catch {
                faults.append("\(entry.name): \(error.message)")
            }
        }
        if !found.entries.isEmpty { KeyFileOptions.warnOfOwner(settings, terminal) }
        for note in found.notes { terminal.tell("note: \(Human.safe(note))") }
        for fault in faults { terminal.tell("not imported: \(Human.safe(fault))") }
        guard faults.isEmpty else { throw CommandFailure(.badData) }
        guard !found.entries.isEmpty else {
            throw CommandFailure(.badData, "\(self.file) names no key of OpenDKIM or rspamd")
        }
    }

    private static func copy(
        _ entry: ImportedKeys.Entry, _ settings: Settings
    ) throws(CommandFailure) -> String {
        let pattern = settings.dkim.keys
        guard pattern.canHold(selector: entry.name.selector) else {
            throw CommandFailure(.badData, "the selector would be ambiguous in \(pattern.text)")
        }
        let path = pattern.path(domain: entry.name.domain, selector: entry.name.selector)
        guard access(path, F_OK) == 0 else {
            return "copied to \(try entry.key.store(as: entry.name, settings))"
        }
        let present: SigningKey
        do { present = try KeyFiles.key(at: path) } catch {
            throw CommandFailure(.badData, "\(path) exists, and \(error)")
        }
        guard present.publicKey == entry.key.publicKey else {
            throw CommandFailure(.badData, "\(path) holds another key")
        }
        return "is already at \(path)"
    }
}
