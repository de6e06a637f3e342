// NodePeers.swift - dispatches incoming peer messages and sends outgoing ones.
//
// Takes     link events and messages from the mesh; ticks.
// Gives     Raft messages, posts, status reports (`PeerStatus`).
// Never     treats peer input as fatal: invalid messages are dropped and counted.
// See       NodeBodies, NodeBootstrap, Docs/Internals/Formats.md#peers.

import Logging
import NIOCore
import Networking
package import PeerProtocol
package import Primitives
import Raft
import Replication
import Spool
import Storage
import Synchronization

extension Node: PeerEvents {
    package func peerUp(_ peer: Hello, _ link: PeerLinkKind) {
        self.directory.up(peer, link, at: SystemClock.bootTime())
        switch link {
        case .control:
            // Send the status first, so that a new leader knows its voters' clocks.
            _ = self.mesh?.send(.status(self.ownPeerStatus()), to: peer.node)
            self.inventories.linked(peer.node)
            self.controlLinkChanged(isUp: true)
            self.bootstrap.linked()
            self.members.introduce(peer.node)
            // Resend commands that were dropped while the link was down.
            self.context.machine.commandsMayBeLost()
            // It may be given work again.
            self.dispatch()
        case .bulk:
            self.bodies.placements.joined(Holder(node: peer.node, incarnation: peer.incarnation))
            self.bodies.repairs.planSoon()
        }
        self.planTurn()
    }

    package func peerDown(
        _ node: NodeName, _ incarnation: Incarnation, _ link: PeerLinkKind
    ) {
        self.directory.down(node, incarnation, link)
        self.snapshots.sender.lost(Holder(node: node, incarnation: incarnation))
        switch link {
        case .control:
            self.takePassedTicks(SystemClock.bootTime())
            self.bootstrap.lost(node)
            self.requests.lost(node)
            self.context.machine.linkBroke(to: incarnation)
            self.doubtLeasesIfCutOff()
            self.controlLinkChanged(isUp: false)
            self.compareClocks()
        case .bulk:
            self.bodies.lost(Holder(node: node, incarnation: incarnation))
        }
        self.planTurn()
    }

    package func received(
        _ message: PeerMessage, from node: NodeName, _ incarnation: Incarnation
    ) {
        let now = SystemClock.bootTime()
        self.directory.heard(node, at: now)
        switch message {
        case .raft(let bytes):
            // 1 The others have founded the cluster and have a leader; this disk has no record yet.
            // 2 Raft restarts from the record and would forget votes and entries accepted now. So
            // drop the message; it will be resent.
            guard !self.context.read({ $0.isUnfounded }) else { break }
            self.takePassedTicks(now)
            self.attempt(node) { node throws(NodeMachine.PeerError) in
                try node.context.machine.step(bytes, from: incarnation)
            }
            self.observeLag(of: incarnation, now)
            self.snapshots.receiver.takeIfReady()
        case .forward(_, let command):
            self.attempt(node) { node throws(NodeMachine.PeerError) in
                try node.context.machine.receiveCommand(
                    command, from: incarnation, at: node.clocks)
            }
        case .forwardRefused: self.context.machine.commandsMayBeLost()
        case .renew(let renewal):
            self.context.machine.receiveRenewal(
                renewal.session, sentAt: renewal.sentAt.nanoseconds, from: incarnation, now)
            self.connectionQuota.receiveReport(renewal, of: node, now)
        case .renewed(let answer): self.renewed(answer)
        case .status(let status):
            self.receiveStatus(node, status)
            // Applied entries are committed and synced on that disk, so it can never have fewer.
            // The leader learns this from acks; followers need it too, to detect a cloned disk.
            self.mesh?.acknowledged(
                incarnation, index: status.applied.index, term: status.applied.term,
                commit: status.applied.index)
        case .bootstrap(let bytes):
            self.attempt(node) { own throws(NodeMachine.PeerError) in
                try own.bootstrap.receive(bytes, from: node)
            }
        case .fetchEvents(let request, let after, let last):
            self.history.serve(request, after: after, last: last, for: node)
        case .fetchedEvents(let request, let blocks):
            self.history.fetched(request, blocks, from: node)
        case .signIn(let note): self.receive(note)
        case .inventory(let inventory):
            self.receive(inventory, of: node)
            self.context.shareHostnames(self.retention.hostnames)
        case .providerUse(let message): self.surveys.receive(message, from: node)
        case .exchange(let exchange): self.requests.receive(exchange, from: node, incarnation)
        case .referral(let name, let host, let port):
            self.members.dial(name, host: host, port: port)
        case .bodyOpen, .bodyChunk, .bodyEnd, .bodyWhole, .bodyStored, .bodyRefused,
            .bodyAbandoned, .fetchBody, .fetchedHead, .fetchedPiece, .fetchFailed, .fetchMore,
            .fetchEnded:
            self.bodies.receive(message, from: Holder(node: node, incarnation: incarnation))
        case .snapshotOffer, .snapshotPiece, .snapshotDone, .snapshotAnswer:
            self.snapshots.receive(message, from: Holder(node: node, incarnation: incarnation))
        }
        self.planTurn()
    }

    /// Runs a peer's request. Protocol violations are counted and logged at debug level.
    func attempt(
        _ node: NodeName, _ body: (Node) throws(NodeMachine.PeerError) -> Void
    ) {
        do {
            try body(self)
        } catch {
            self.metrics.peerError(error.label)
            self.logger.debug(
                "a message of a peer is dropped",
                metadata: ["peer": "\(node)", "why": "\(error)"])
        }
    }

    /// Handles a peer's periodic status. A peer that has space again is asked for copies again.
    private func receiveStatus(_ node: NodeName, _ status: PeerStatus) {
        self.comparison.compare(node, status.state)
        let refused = self.directory[node]?.status?.refusesBodies ?? false
        let drained = self.directory[node]?.status?.isDraining ?? false
        self.directory.recordStatus(node, status)
        self.compareClocks()
        if drained, !status.isDraining { self.dispatch() }
        guard refused, !status.refusesBodies, let line = self.directory[node], line.hasBulk else {
            return
        }
        self.bodies.placements.joined(line.holder)
    }

    /// A full bulk link has become writable.
    package func peerDrained(_ node: NodeName) {
        self.bodies.drained(node)
        self.snapshots.sender.resume(to: node)
        if let line = self.directory[node], line.hasBulk {
            self.bodies.placements.joined(line.holder)
        }
    }

    /// Backpressure: bulk links are read only while the local journal keeps up.
    package func mayRead(from node: NodeName) -> Bool {
        if self.storage.mayTakeBytes { return true }
        // A tick resumes the link.
        self.shortenSleep()
        return false
    }

    /// Resumes reading paused links once the journal has caught up.
    func resumeLinks() {
        guard self.storage.mayTakeBytes, let mesh else { return }
        for line in self.directory.peers { mesh.resumeReading(from: line.name) }
    }

    // MARK: Lag of followers.

    func sampleLag(_ request: StoreRequest) {
        guard self.context.machine.isReadyLeader, let last = request.entries.last else { return }
        let followers = self.context.machine.configuration.voters.filter {
            $0 != self.context.machine.id
        }
        self.followerLag.appended(last.index, followers, at: SystemClock.bootTime())
    }

    private func observeLag(of follower: MemberID, _ now: Instant) {
        guard self.followerLag.isSampling else { return }
        let match = self.context.read { $0.match(of: follower) }
        if let lag = self.followerLag.acknowledged(follower, match, at: now) {
            self.metrics.followed(in: lag)
        }
    }

    func tickLag(_ now: Instant) {
        guard self.context.read({ $0.isReadyLeader }) else { return self.followerLag.end() }
        guard let (age, count) = self.followerLag.tick(now) else { return }
        for _ in 0..<count { self.metrics.followed(in: age) }
    }

    // MARK: Out.

    /// Sends a Raft message. It may be lost; Raft retransmits. A snapshot message is held until its
    /// file has been transferred.
    func send(_ message: Message) {
        if case .snapshot(let snapshot) = message.body {
            return self.snapshots.sender.send(message, snapshot)
        }
        self.context.sendDirectly(message)
    }

    /// Sends the machine's posts, including those addressed to this node.
    func sendOutgoing() {
        self.context.machine.takeOutgoing(&self.current.outgoing)
        for pending in self.current.outgoing { self.send(pending) }
        self.current.outgoing.removeAll(keepingCapacity: true)
    }

    private func send(_ pending: OutgoingMessage) {
        if case .renewed(_, let session, let sentAt) = pending,
            pending.to == self.context.machine.id
        {
            self.answerOwnRenewal(session, sentAt: Instant(nanoseconds: sentAt))
            return
        }
        guard let mesh, let name = self.directory.name(of: pending.to) else { return }
        let isSent: Bool
        switch pending {
        case .forward(_, let command):
            isSent = mesh.send(.forward(number: 0, command: command), to: name)
        case .declined:
            isSent = mesh.send(.forwardRefused(number: 0, leader: .none), to: name)
        case .renew(_, let session, let sentAt):
            let renewal = self.connectionQuota.renewal(
                of: session, sentAt: Instant(nanoseconds: sentAt))
            isSent = mesh.send(.renew(renewal), to: name)
        case .renewed(_, let session, let sentAt):
            let answer = self.connectionQuota.answer(
                to: session, sentAt: Instant(nanoseconds: sentAt))
            isSent = mesh.send(.renewed(answer), to: name)
        }
        if !isSent { self.context.machine.commandsMayBeLost() }
    }

    /// The leader has answered a renewal of ours.
    func renewed(_ answer: RenewalAnswer) {
        guard answer.session == self.context.machine.session,
            answer.sentAt >= self.lease.clock.doubtedAt
        else { return }
        self.lease.renewed(sentAt: answer.sentAt, hasOthers: true)
        self.observer?.renewed(answer, by: self)
        self.connectionQuota.adopt(answer)
    }

    /// The leader renews its own session through the same steps, without a link.
    private func answerOwnRenewal(_ session: SessionID, sentAt: Instant) {
        let renewal = self.connectionQuota.renewal(of: session, sentAt: sentAt)
        self.connectionQuota.receiveReport(renewal, of: self.identity.node, SystemClock.bootTime())
        self.renewed(self.connectionQuota.answer(to: session, sentAt: sentAt))
    }

    // MARK: Time.

    /// Starts the Raft and status timers of a node in a multi-node cluster.
    func startTicks() {
        self.sleepUntilTick()
        self.context.every(.seconds(1), after: .zero) { self.sendStatus() }
    }

    func sendStatus() {
        guard let mesh else { return }
        self.members.noteAcknowledged()
        if let leader = self.leaderName { self.members.referNewcomers(to: leader) }
        let status = self.ownPeerStatus()
        for line in self.directory.peers where line.hasControl {
            _ = mesh.send(.status(status), to: line.name)
        }
    }

    private func ownPeerStatus() -> PeerStatus {
        let disk = self.storage.statistics()
        let applied = self.context.machine.applied
        return PeerStatus(
            applied: applied, durable: self.context.machine.durable,
            sessionsIn: UInt32(clamping: self.shared.sessionsIn.load(ordering: .relaxed)),
            sessionsOut: UInt32(clamping: self.shared.connectionsOut.load(ordering: .relaxed)),
            diskFreePermille: UInt16(
                clamping: disk.freeBytes / max(1, disk.totalBytes / 1000)),
            refusesBodies: self.storage.level != .normal,
            isDraining: self.phase == .stopping || self.members.controller.drainingSince != nil
                || self.shared.isLeaving.load(ordering: .relaxed),
            state: self.checkpoints.hashes.newest, wall: self.context.machineClock())
    }

    /// This node's handshake message.
    func hello() -> Hello {
        Hello(
            cluster: self.cluster, node: self.identity.node,
            incarnation: self.identity.incarnation, boot: self.boot,
            durableIndex: self.context.machine.durable.index, durableTerm: self.stores.durable.term)
    }
}

extension NodeContext {
    /// Sends any Raft message immediately, even a snapshot message.
    func sendDirectly(_ message: Message) {
        guard let mesh, let name = self.directory.name(of: message.to) else { return }
        var writer = ByteWriter(capacity: 256)
        message.encode(into: &writer)
        _ = mesh.send(.raft(writer.bytes), to: name)
    }
}
