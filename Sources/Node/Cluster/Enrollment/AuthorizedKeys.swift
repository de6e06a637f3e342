// AuthorizedKeys.swift - which public key may act as which member, by one node's applied state.
//
// A removed machine may know the key of the cluster's CA, and can then sign itself a certificate
// for any name. So a certificate is not enough: a peer gets links and secrets only if a replicated
// table lists its public key. These checks never need the seal key, which decrypts the cluster's
// secrets, because a node receives that key only after passing them.
//
// A node's table can be outdated. For example, D joins and becomes the leader while A is down. A
// would refuse D, and so never receive the entry with D's key. Each node therefore stores a secret,
// its pass, in another table. D's Hello carries an HMAC of D's public key under A's pass, which
// proves that D has read that table, and A admits the link.
//
// A node changes its pass whenever the other members' keys change, and accepts no older pass. The
// leader accepts no pass at all, so a removed machine never receives the log with a later one.
//
// A pass is derived from the node's private key and a log index. So the node recognizes a later
// pass of its own even if it was killed before it applied that entry.
//
// See       NodeEnrollment+Keys (the driver); Docs/Internals/Membership.md#the-ca.

import MailQueue
import OpenSSL
import PeerProtocol
package import Primitives
package import QueueModel
import Raft
import Replication
import Spool
import Storage
import Tables

package struct AuthorizedKeys: Sendable {
    /// What a node knows of its own private key.
    struct OwnKey: Equatable {
        var fingerprint: [UInt8]
        /// A digest of the private key. Passes come from it, so the node need not store them.
        var secret: [UInt8]

        func pass(_ number: UInt64) -> [UInt8] {
            HMACSHA256.authenticate(Array("pass \(number)".utf8), key: self.secret).bytes
        }
    }

    var own: Holder
    /// The keys are sorted by node name.
    package var keys: [MemberKey]
    var passes: [MemberPass] = []
    var views: [MemberView]
    /// First voters that are still in the configuration. They may have no row yet.
    var founders: [NodeName] = []
    /// This node has applied all that is committed.
    var isLeader = false

    package subscript(name: NodeName) -> MemberKey? { self.keys.first { $0.node == name } }

    func pass(of name: NodeName) -> MemberPass? { self.passes.first { $0.node == name } }

    private func view(of name: NodeName) -> MemberView? { self.views.first { $0.name == name } }

    /// The names that the cluster has admitted and not removed.
    package var members: [NodeName] {
        self.views.filter { $0.desired != .removed }.map(\.name)
            + self.founders.filter { self.view(of: $0) == nil }
    }

    package func isRevoked(_ key: MemberKey) -> Bool {
        guard let view = self.view(of: key.node), view.desired == .removed else { return false }
        return view.retired.last != key.afterRemovalOf
    }

    /// The row for a machine that joins now.
    package func enrolling(_ name: NodeName, fingerprint: [UInt8]) -> MemberKey {
        var key = MemberKey(node: name, fingerprint: fingerprint)
        if let view = self.view(of: name), view.desired == .removed, let disk = view.retired.last {
            key.afterRemovalOf = disk
        }
        return key
    }

    /// The row of this name if it allows this key, also if it is revoked.
    package func key(of name: NodeName, fingerprint: [UInt8]) -> MemberKey? {
        self[name].flatMap { $0.fingerprint.isEmpty || $0.fingerprint == fingerprint ? $0 : nil }
    }

    /// Whether a peer may be given secrets. A pass does not count here.
    func isMember(_ name: NodeName, fingerprint: [UInt8]) -> Bool {
        guard self.view(of: self.own.node)?.desired != .removed else { return false }
        guard self[self.own.node] != nil else { return self.members.contains(name) }
        return self.key(of: name, fingerprint: fingerprint).map { !self.isRevoked($0) } ?? false
    }

    // MARK: Links.

    /// A new disk replays the tables of long ago, and must not judge its leader by them. So it
    /// begins once it has applied a row that it wrote itself.
    var guardsLinks: Bool {
        guard self[self.own.node] != nil else { return false }
        return self.isLeader || self.pass(of: self.own.node)?.disk == self.own.incarnation
    }

    /// - Parameter acceptsRevoked: a node that is being removed keeps its links for a moment.
    func admits(_ peer: Hello, fingerprint: [UInt8], _ ownKey: OwnKey, acceptsRevoked: Bool) -> Bool
    {
        guard self.guardsLinks else { return true }
        if let key = self.key(of: peer.node, fingerprint: fingerprint) {
            if acceptsRevoked || !self.isRevoked(key) { return true }
        }
        // Only the leader sends the log. Since it takes no pass, a machine that it does not know
        // never learns a later one.
        guard !self.isLeader, let shown = peer.pass,
            let least = self.pass(of: self.own.node)?.number,
            shown.number >= least
        else { return false }
        return Secrets.equal(shown.proof, Self.proof(ownKey.pass(shown.number), fingerprint))
    }

    /// Whether the peer itself has written the key of its name. A join deletes the pass.
    func hasOwnRow(_ peer: Hello) -> Bool {
        self[peer.node] != nil && self.pass(of: peer.node)?.disk == peer.incarnation
    }

    /// What this node shows to a peer that may not know it yet. It is of no use with another key.
    func pass(for peer: NodeName, _ ownKey: OwnKey) -> Hello.Pass? {
        self.pass(of: peer).map {
            Hello.Pass(number: $0.number, proof: Self.proof($0.secret, ownKey.fingerprint))
        }
    }

    private static func proof(_ secret: [UInt8], _ fingerprint: [UInt8]) -> [UInt8] {
        HMACSHA256.authenticate(fingerprint, key: secret).bytes
    }

    // MARK: This node's own row.

    /// Returns the rows to write, or nil if they are correct or this node may not write them.
    ///
    /// - Parameter earlier: the keys that this process has had before `ownKey`.
    func ownUpdate(_ ownKey: OwnKey, earlier: [[UInt8]], applied: UInt64) -> (
        key: MemberKey, pass: MemberPass
    )? {
        let old = self[self.own.node]
        let isOurs = old.map { ([[], ownKey.fingerprint] + earlier).contains($0.fingerprint) }
        // The only member may have been restored on another machine.
        guard isOurs == true || self.members == [self.own.node], old.map(self.isRevoked) != true
        else { return nil }
        let digest = self.digestOfOthers
        if old?.fingerprint == ownKey.fingerprint, let pass = self.pass(of: self.own.node),
            pass.roster == digest,
            pass.disk == self.own.incarnation, pass.secret == ownKey.pass(pass.number)
        {
            return nil
        }
        var row = old ?? MemberKey(node: self.own.node)
        row.fingerprint = ownKey.fingerprint
        let pass = MemberPass(
            node: self.own.node, disk: self.own.incarnation, number: applied,
            secret: ownKey.pass(applied),
            roster: digest)
        return (row, pass)
    }

    /// The retired disks tell of a machine that came and went while this node was away.
    private var digestOfOthers: UInt64 {
        var writer = ByteWriter()
        for key in self.keys where key.node != self.own.node {
            writer.string(key.node)
            writer.blob(key.fingerprint)
        }
        for view in self.views { writer.u64(view.retired.last?.raw ?? 0) }
        return SHA256.digest(writer.bytes).a
    }
}

extension NodeContext {
    var authorized: AuthorizedKeys {
        let configuration = self.machine.configuration
        let founders = self.record?.members.filter { configuration.contains($0.incarnation) } ?? []
        return AuthorizedKeys(
            own: self.ownHolder,
            keys: self.machine.queue.records.rows(MemberKey.self).all(),
            passes: self.machine.queue.records.rows(MemberPass.self)
                .all(),
            views: self.machine.queue.roster.memberViews, founders: founders.map(\.name),
            isLeader: self.machine.isReadyLeader)
    }

    /// Whether a peer is a present member, by this node's applied state.
    ///
    /// - Parameter certificate: the one of its link; nil for this node itself.
    func isMember(_ name: NodeName, certificate: CertificateInfo?) -> Bool {
        guard let certificate else { return name == self.identity.node }
        return self.authorized.isMember(name, fingerprint: certificate.keyFingerprint.bytes)
    }
}

extension NodeAccess {
    /// See `NodeContext.isMember`.
    package func isFromMember(_ request: PeerRequest) async -> Bool {
        await self.onLoop { $0.context.isMember(request.node, certificate: request.certificate) }
    }
}
