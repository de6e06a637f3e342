// TokenCommand.swift - posthouse token: tokens with which machines join the cluster.

import API
import ArgumentParser
import CLI
import CommandIO
import OpenSSL
import Operations
import Primitives
import QueueModel
import Settings
import Storage

struct TokenCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create and revoke tokens for joining the cluster.",
        discussion: "A join token is not the admin token, which is in admin.token_file.",
        subcommands: [TokenCreate.self, TokenRevoke.self])
    static let examples = [
        CommandExample("Create a join token for one new machine.", "token create > join.token"),
        CommandExample("Revoke all join tokens after one has leaked.", "token revoke"),
    ]
}

struct TokenCreate: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a token that allows one machine to join.",
        discussion: """
            Any node can create join tokens if the cluster stores its CA key, as it does after \
            'posthouse init'. Otherwise, use a node that has cluster.ca_key. Keep the join token \
            secret.
            """)

    private static let alone = CommandFailure(
        .configuration, "this machine belongs to no cluster; run posthouse init first")

    @Option(help: "The settings file of this machine's node.") var config: String?
    @Option(help: "How long the join token is valid. The default and the maximum are 1h.")
    var ttl: DurationArgument?
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let lifetime = self.ttl?.duration ?? JoinTokenRecord.lifetimeMax
        guard lifetime > .zero, lifetime <= JoinTokenRecord.lifetimeMax else {
            throw CommandFailure(.usage, "--ttl must be more than 0s and at most 1h")
        }
        var request = JoinTokenRequest()
        request.lifetimeMilliseconds = max(1, lifetime.inMilliseconds)
        if let config, self.server.node.server == nil {
            // A machine without a cluster has no node that is worth asking.
            guard try Installation(config, api.terminal).settings.isClustered else {
                throw Self.alone
            }
        }
        let made: Answer<JoinTokenDocument>
        let client = try self.server.node.client(api.terminal, config: self.config)
        do {
            made = try client.call(API.createJoinToken, body: request)
        } catch {
            // The files are of this machine's cluster, and do not make up for a refused key.
            guard client.local != nil, error.status != .notPermitted else { throw error }
            made = Answer(try self.makeInFolder(lifetime, after: error, api.terminal).json)
        }
        api.show(made) { Human.safe($0.token) + "\n" }
        api.terminal.tell(
            Human.safe(
                "valid once, until \(made.value.expires). Next, on the new machine: posthouse join "
                    + "\(made.value.address) --join-token-file FILE"))
    }

    /// For a node that is not running yet.
    private func makeInFolder(
        _ lifetime: Duration, after failure: CommandFailure, _ terminal: Terminal
    ) throws(CommandFailure) -> JoinTokenDocument {
        let file = self.config ?? terminal.settingsFile
        let machine = try Installation(file, terminal)
        guard let cluster = machine.settings.cluster else {
            if !machine.hasFile, failure.status != .noNodeReachable {
                throw failure
            }
            throw Self.alone
        }
        guard !cluster.caKey.isEmpty else { throw failure }
        let data = try DataDirectory(machine)
        let token: JoinToken
        do {
            let files = CertificateFiles(cluster, data: data.path)
            token = JoinToken(
                fingerprint: try CertificateInfo(file: files.certificate).fingerprint.bytes,
                address: "\(cluster.advertise ?? cluster.listen)")
        } catch {
            throw CommandFailure(.configuration, "\(error.detail); correct cluster.certificate")
        }
        let now = terminal.wallTime
        let folder = JoinTokenFolder(data: data.path)
        try data.asOwner { () throws(CommandFailure) in
            do throws(FileFault) {
                try folder.add(token.record(until: now + lifetime), now: now)
            } catch {
                throw SetupFiles.failure("write", folder.path, error.errno)
            }
        }
        return token.document(until: now + lifetime)
    }
}

struct TokenRevoke: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke all join tokens.",
        discussion:
            "A machine that has used a join token but is not yet a member must then join again.")

    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.revokeJoinTokens) { revoked in
            "revoked \(revoked.tokens) unused \(Human.plural(revoked.tokens, "token"))\n"
                + revoked.nodes.map { "revoked the key of \(Human.safe($0))\n" }.joined()
        }
    }
}
