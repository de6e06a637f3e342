// AutoJoin.swift - before a node with `cluster.join` starts: it joins its cluster, or founds it.
//
// Takes     the settings; the answers at the addresses of `cluster.join`.
// Gives     certificates and a seed in the data directory, as `init` and `join` make them.
// Durable   nothing binds the node before its bootstrap record does. Until then, each start begins
//           anew.
// See       BootstrapRule (who founds), BootstrapListener;
//           Docs/Internals/Membership.md#autoscaling.

import API
import CLI
package import CommandIO
import Glibc
import MailQueue
import Networking
import NodeAPI
import OpenSSL
import Operations
import PeerProtocol
import Primitives
import QueueModel
package import Settings
import Storage

package struct AutoJoin {
    package struct Failure: Error {
        package var message: String
        package var status: ExitStatus
    }

    private static let pauseMicroseconds: UInt32 = 500_000
    /// How often the reason for waiting is repeated.
    private static let sayInterval = Duration.seconds(10)

    private let settings: Settings
    private let cluster: Settings.Cluster
    private let files: Settings.Cluster.JoinFiles
    private let say: (String) -> Void

    private var data: String { self.settings.node.data }
    private var address: Endpoint { self.cluster.advertise ?? self.cluster.listen }

    /// Blocks until the node can start, which may be for ever.
    package static func prepare(
        _ settings: Settings, say: @escaping (String) -> Void
    ) throws(Failure) {
        guard let cluster = settings.cluster, cluster.joinsBySecret else { return }
        let files = Settings.Cluster.JoinFiles(data: settings.node.data)
        do {
            try AutoJoin(settings: settings, cluster: cluster, files: files, say: say).run()
        } catch {
            throw Failure(message: error.message, status: error.status)
        }
    }

    /// Lets the next start set this disk aside and join anew.
    package static func noteRemoval(_ settings: Settings) throws(Failure) {
        do {
            let files = Settings.Cluster.JoinFiles(data: settings.node.data)
            try SetupFiles.write(files.removed, "", mode: 0o600)
        } catch {
            throw Failure(message: error.message, status: error.status)
        }
    }

    private func run() throws(CommandFailure) {
        try SetupFiles.makeFolder(self.data, mode: 0o700)
        let directory = DataDirectory(own: self.data)
        if SetupFiles.exists(self.files.removed) { try self.retire(directory) }
        let hasSeed = !self.cluster.seeds.isEmpty
        // A kill may have come between the steps of `setAside`.
        if SetupFiles.exists(self.data + "/identity.former") { try self.setAside(directory) }
        if hasSeed, SetupFiles.exists(self.data + "/founding") { return }
        let stake = directory.hasIdentity ? try self.stake(in: directory) : .nothing
        if hasSeed, stake != .nothing { return }
        let lock = try directory.lock()
        defer { close(lock) }
        if try self.enter(stake) { return }
        guard stake != .mail else {
            throw CommandFailure(
                .configuration,
                "cluster \(self.cluster.name) exists, and this node has queued mail of its own; "
                    + "run it without [cluster] until its queue is empty, "
                    + "or move \(self.data) aside"
            )
        }
        try self.setAside(directory)
        _ = try self.enter(.nothing)
    }

    /// What the disk has from running alone, or from a restored backup.
    private func stake(in directory: DataDirectory) throws(CommandFailure)
        -> BootstrapRule.LocalData
    {
        let hasSeed = !self.cluster.seeds.isEmpty
        let isAlone = !hasSeed && !SetupFiles.exists(self.data + "/founding")
        let (members, stake): ([NodeName], BootstrapRule.LocalData)
        do {
            let node = try OfflineNode(self.settings)
            guard node.header.cluster.raw != 0 else { return .nothing }
            members = node.members.filter { $0.desired != .removed }.map(\.name)
            stake = node.messageCount > 0 ? .mail : .data
        } catch StorageError.otherNode where isAlone {
            // The machine's image was made after a first start.
            try directory.whileEmpty { () throws(CommandFailure) in try self.setAside(directory) }
            return .nothing
        } catch {
            throw CommandFailure(.inputOutput, (error as? StorageError)?.remedy ?? "\(error)")
        }
        // A founder that has run alone has no bootstrap record.
        guard hasSeed || members.allSatisfy({ $0 == self.settings.node.name }) else {
            throw CommandFailure(
                .configuration,
                "\(self.data) belongs to a cluster that was made without cluster.join; give this "
                    + "node its former [cluster] table, or an empty data directory")
        }
        return stake
    }

    private func setAside(_ directory: DataDirectory) throws(CommandFailure) {
        let former = "\(self.data)/former.\(Secrets.randomWord())"
        try directory.retireNode(into: former)
        self.say("moved the former node's empty queue to \(former); you may delete it")
    }

    /// No message depends on a removed disk. Only the latest one is kept, so that they cannot fill
    /// the volume. The mark goes last.
    private func retire(_ directory: DataDirectory) throws(CommandFailure) {
        let lock = try directory.lock()
        defer { close(lock) }
        let former = self.data + "/removed"
        if directory.hasIdentity { try SetupFiles.removeTree(former) }
        try directory.retireNode(into: former)
        for path in [self.files.key, self.files.removed] { try SetupFiles.removeTree(path) }
        self.say("the cluster has removed this node; its data is now in \(former), to be deleted")
    }

    private func key() throws(CommandFailure) -> KeyPair {
        try SetupFiles.makeFolder(self.files.folder, mode: 0o700)
        let stored = try SetupFiles.read(self.files.key)
        let key = try Self.checked { try KeyPair(privateKey: stored) }
        if stored == nil { try SetupFiles.write(self.files.key, key.privateKey, mode: 0o600) }
        return key
    }

    // MARK: Asking.

    /// - Returns: false if there is a cluster, which a disk with a stake cannot join.
    private func enter(_ stake: BootstrapRule.LocalData) throws(CommandFailure) -> Bool {
        let permit = "\(self.data)/\(JoinProtocol.foundingPermit)"
        for path in [self.files.seed, self.files.caKey, permit] { try SetupFiles.removeTree(path) }
        let key = try self.key()
        var request = JoinRequest()
        (request.node, request.address) = (self.settings.node.name, "\(self.address)")
        request.publicKey = key.publicKey
        (request.stake, request.isDryRun) = (stake.rawValue, stake != .nothing)
        // Until it has a cluster, the node shows a certificate that nobody trusts.
        _ = try self.certify(key)
        let room = try BootstrapListener(self.cluster, own: BootstrapRule.Candidate(request))
        defer { room.close() }
        var said: (reason: String, at: Instant)?
        while true {
            let start = SystemClock.bootTime()
            let (replies, granted) = self.ask(request, also: room.visitors)
            if let granted {
                if stake == .nothing { try self.store(granted) }
                return stake == .nothing
            }
            guard let reason = room.decide(replies, begunAt: start) else {
                try self.found(key)
                return true
            }
            if said.map({ $0.reason != reason || start - $0.at >= Self.sayInterval }) ?? true {
                self.say("waiting for the cluster: \(Human.safe(reason))")
                said = (reason, start)
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    /// Asks until a member admits this node: those of `cluster.join`, then all that those name.
    private func ask(
        _ request: JoinRequest, also visitors: [BootstrapRule.Candidate]
    ) -> ([BootstrapRule.Reply], granted: JoinAnswer?) {
        guard let secret = self.cluster.readJoinSecret() else {
            let fault = "holds no secret of \(Settings.Cluster.joinSecretBytesMin) characters"
            return ([.init(self.cluster.joinSecretFile, .obstacle(fault))], nil)
        }
        var request = request
        request.secret = secret
        var replies: [BootstrapRule.Reply] = []
        var listed: [Endpoint] = []
        for entry in self.cluster.join {
            let found = SystemResolver.addresses(of: entry.host).map {
                Endpoint(host: $0, port: entry.port)
            }
            if found.isEmpty { replies.append(.init("\(entry)", .obstacle("has no address"))) }
            listed += found.filter { !listed.contains($0) }
        }
        // In any order, so that no member is asked by all, and none that hangs always comes first.
        var generator = Generator(seed: Secrets.randomWord())
        var open = listed.map { ($0, generator.next()) }.sorted { $0.1 < $1.1 }.map(\.0)
        var (named, asked) = (visitors, [BootstrapRule.Candidate(request)])
        while true {
            named.removeAll(where: asked.contains)
            if open.isEmpty, let next = named.first {
                asked.append(next)
                open = Settings.peerEndpoint(next.address).asArray
                continue
            }
            guard let address = open.popLast() else { return (replies, nil) }
            var reply = BootstrapRule.Reply("\(address)", .obstacle(""))
            reply.isListed = listed.contains(address)
            do {
                let answer = try JoinClient(address: address, secret: secret).ask(request)
                guard let peer = BootstrapRule.Candidate(line: answer.waiting.first ?? "") else {
                    return (replies, answer)
                }
                reply.state = .empty(peer)
                asked.append(peer)
                named += answer.waiting.compactMap(BootstrapRule.Candidate.init(line:))
            } catch {
                reply.state = .obstacle(error.message)
            }
            replies.append(reply)
        }
    }

    // MARK: Storing.

    private func store(_ answer: JoinAnswer) throws(CommandFailure) {
        try SetupFiles.write(self.files.ca, answer.authority, mode: 0o644)
        try SetupFiles.write(self.files.certificate, answer.certificate, mode: 0o644)
        try SetupFiles.write(self.files.seed, answer.issuer + "\n", mode: 0o644)
        self.say("joining cluster \(self.cluster.name) through \(Human.safe(answer.issuer))")
    }

    private func found(_ key: KeyPair) throws(CommandFailure) {
        let authority = try self.certify(key)
        try SetupFiles.write(self.files.ca, authority.certificate, mode: 0o644)
        try SetupFiles.write(self.files.caKey, authority.key, mode: 0o600)
        try SetupFiles.write("\(self.data)/\(JoinProtocol.foundingPermit)", "", mode: 0o600)
        let seed = "\(self.settings.node.name)@\(self.address)\n"
        try SetupFiles.write(self.files.seed, seed, mode: 0o644)
        self.say("founding cluster \(self.cluster.name)")
    }

    /// Writes a certificate of a new authority, and returns that.
    private func certify(_ key: KeyPair) throws(CommandFailure) -> IssuedCertificate {
        let now = SystemClock.wallTime()
        let authority = try Self.checked {
            try CertificateAuthority.make(
                name: "Posthouse CA",
                validity: .years(CertificateAuthority.authorityYears, from: now))
        }
        let certificate = try Self.checked {
            try CertificateAuthority.certify(
                publicKey: key.publicKey, by: authority, name: self.settings.node.name,
                hosts: [self.address.host, self.settings.node.hostname],
                validity: .years(CertificateAuthority.nodeYears, from: now))
        }
        try SetupFiles.write(self.files.certificate, certificate, mode: 0o644)
        return authority
    }

    private static func checked<Value>(_ body: () throws -> Value) throws(CommandFailure) -> Value {
        do {
            return try body()
        } catch {
            let detail = (error as? OpenSSLError)?.detail ?? "\(error)"
            throw CommandFailure(.badData, "\(detail); move pki out of the data directory")
        }
    }
}
