// NodeEnrollment+Keys.swift - allows peer links only for the recorded public keys of members.
//
// A removed machine may know the key of the cluster's CA, and so can sign itself a certificate. The
// cluster therefore records each member's public key in a table. AuthorizedKeys has the rules, and
// this file applies them. It checks the Hello that opens each link. Once a second, and when the
// table changes, it also checks the open links and updates this node's own row.
//
// For example, an operator removes node C. C keeps its links while it is in the Raft configuration,
// because the quorum may need it. When C has left and its links to the leader are closed, the
// leader deletes C's key. A later Hello of C is refused with `unknownKey`.
//
// See       Docs/Internals/Membership.md#the-ca.

import Logging
import MailQueue
import NIOCore
import Networking
import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Raft
import Replication
import Spool
import Tables

extension NodeEnrollment {
    private var ownKey: AuthorizedKeys.OwnKey? { self.context.mesh?.certificates.current.key }

    private var recordsKeys: Bool {
        self.context.machine.queue.records.tables.count(of: MemberKey.table) > 0
    }

    func pass(for peer: NodeName) -> Hello.Pass? {
        guard self.recordsKeys, let ownKey else { return nil }
        return self.context.authorized.pass(for: peer, ownKey)
    }

    func refusal(of peer: Hello, _ link: PeerLink) -> LinkRefusal? {
        guard self.recordsKeys else { return nil }
        // The quorum may need a removed peer until that peer has left the configuration.
        let isNeeded =
            self.context.machine.configuration.contains(peer.incarnation)
            && self.context.node?.members.isConfigured(peer.node) == true
        return self.refusal(of: peer, link, self.context.authorized, acceptsRevoked: isNeeded)
    }

    private func refusal(
        of peer: Hello, _ link: PeerLink, _ authorized: AuthorizedKeys, acceptsRevoked: Bool
    ) -> LinkRefusal? {
        let key = link.certificate?.keyFingerprint.bytes ?? []
        if !key.isEmpty, authorized[peer.node]?.fingerprint == key { link.hadRecordedKey = true }
        guard let ownKey, !key.isEmpty,
            authorized.admits(peer, fingerprint: key, ownKey, acceptsRevoked: acceptsRevoked)
        else {
            return LinkRefusal(
                .unknownKey,
                "\(authorized.own.node) does not know the key of \(peer.node): that node was "
                    + "removed or replaced, has another key, or has not joined with a token. If "
                    + "this lasts, stop \(peer.node), move its data directory aside, and run "
                    + "posthouse join there with a new token")
        }
        return nil
    }

    func watchKeys() {
        let bound = NIOLoopBound(self, eventLoop: self.context.loop)
        // The watch runs in the midst of a turn.
        self.context.node?.tables.watch(MemberKey.table) { [loop = self.context.loop] _ in
            guard bound.value.recordsKeys else { return }
            loop.execute { bound.value.keepKeys() }
        }
    }

    func keepKeys() {
        guard self.recordsKeys, let mesh = self.context.mesh, let ownKey else { return }
        let authorized = self.context.authorized
        for link in mesh.links where !link.isOver {
            // A node that has changed its own key keeps its links. If all nodes do so at once, the
            // last one needs them to record its key.
            if link.hadRecordedKey, let peer = link.hello, authorized.hasOwnRow(peer) { continue }
            // NodeRemovals closes the links of a removed node, after it has heard of its removal.
            guard let peer = link.hello,
                let refusal = self.refusal(of: peer, link, authorized, acceptsRevoked: true)
            else { continue }
            link.refuse(refusal)
        }
        if !self.ownKeys.contains(ownKey.fingerprint) { self.ownKeys.append(ownKey.fingerprint) }
        if self.ownKeys.count > 1,
            authorized[authorized.own.node]?.fingerprint == ownKey.fingerprint
        {
            self.ownKeys = [ownKey.fingerprint]
            self.context.logger.notice("the node's new key is recorded")
        }
        guard !self.isWritingKeys, self.context.phase == .ready, self.authority != nil,
            self.context.machine.session != .none, self.context.node?.hasQuorum == true
        else { return }
        var batch = TableBatch()
        let applied = self.context.machine.applied.index
        if let own = authorized.ownUpdate(ownKey, earlier: self.ownKeys, applied: applied) {
            batch.put(own.key, if: self.unchanged(own.key))
            batch.put(own.pass)
        }
        for key in authorized.keys where authorized.isLeader && authorized.isRevoked(key) {
            // The deletion makes all nodes change their passes, which the removed node must not
            // learn.
            let isLinked = PeerLinkKind.allCases.contains { mesh.isUp(key.node, $0) }
            guard !isLinked, self.context.node?.members.isConfigured(key.node) == false else {
                continue
            }
            batch.delete(MemberKey.self, key.key, if: self.unchanged(key))
            batch.delete(MemberPass.self, key.key)
        }
        guard !batch.isEmpty else { return }
        self.isWritingKeys = true
        self.context.propose(.change(batch), .answer { _ in self.isWritingKeys = false })
    }

    private func unchanged(_ row: MemberKey) -> TableBatch.Condition {
        let now = self.context.machine.queue.time
        let info = self.context.machine.queue.records.tables.info(
            in: MemberKey.table, row.key, at: now)
        return info.map { .version($0.version) } ?? .absent
    }
}
