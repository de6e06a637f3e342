// NodeJoining.swift - startup and shutdown of a node in a multi-node cluster.
//
// A node with peers cannot start Raft until it knows its cluster. It therefore starts in steps:
// 1. `join` creates the mesh of peer links, and `beginAmongOthers` opens the peer port.
// 2. NodeBootstrap founds a cluster with the peers, or joins their cluster.
// 3. `startAgreeing` starts Raft's ticks and the node's timers. A node that had no cluster also
//    gets an empty queue, with the cluster's first voters.
//
// At a stop, the node first closes its session (under which it holds its leases) in the log, and
// then closes its links. For example, a node that stops for an upgrade frees its leases at once. If
// there is no leader, or no answer within 2 seconds, the node stops anyway, and its session
// expires.

import Logging
import MailQueue
import NIOCore
import Networking
import OpenSSL
import Primitives
import Raft
import Replication
import Settings
import Storage
import Tables

extension Node {
    /// A stopping node waits this long for the log to close its session.
    private static let sessionCloseTimeout: TimeAmount = .seconds(2)

    /// Creates the peer mesh. `beginAmongOthers` starts it.
    func join(_ cluster: Settings.Cluster, _ recovery: Recovery) throws {
        self.bootstrap.own = recovery.bootstrap(random: Secrets.randomWord())
        self.mesh = try PeerMesh(
            settings: cluster, node: self.identity.node, data: self.options.data, loop: self.loop,
            logger: self.logger,
            hello: { [unowned self] in self.hello() }, events: self)
        if let record = recovery.bootstrap { self.context.cluster = record.cluster }
    }

    /// Opens the peer port and starts the bootstrap.
    func beginAmongOthers() {
        guard let mesh else { unreachable("a node of several has links") }
        self.leaderlessSince = SystemClock.bootTime()
        mesh.start().assumeIsolated().whenComplete { result in
            switch result {
            case .success(let port):
                self.logger.notice("listening for peers", metadata: ["port": "\(port)"])
                self.beginBootstrap()
            case .failure(let error): self.whenReady?(.failure(error))
            }
        }
    }

    /// Closes the session in the log, if there is a leader; then closes the links.
    func endAmongOthers(_ ended: @escaping () -> Void) {
        let bound = NIOLoopBound(ended, eventLoop: self.loop)
        let close: () -> Void = {
            guard let mesh = self.mesh, self.phase != .stopped else { return }
            mesh.stop().assumeIsolated().whenComplete { _ in bound.value() }
        }
        let closing = NIOLoopBound(close, eventLoop: self.loop)
        guard self.context.machine.hasLeader else { return close() }
        self.closeSession { closing.value() }
        // Without an answer the others let the session expire.
        self.loop.scheduleTask(in: Self.sessionCloseTimeout) { closing.value() }
    }

    /// Starts Raft with the bootstrap configuration, or with the checkpoint's.
    func startAgreeing(_ record: BootstrapRecord) {
        self.context.cluster = record.cluster
        self.context.record = record
        if self.context.machine.isUnfounded {
            let now = SystemClock.bootTime()
            self.context.machine = NodeMachine(
                queue: MailQueue(secret: .random()),
                options: Options(node: self.identity.incarnation),
                start: Start(configuration: record.configuration), known: [],
                clock: QueueClock(last: .zero, stopped: .zero, now: now),
                random: Secrets.randomWord())
        }
        self.startTicks()
        self.startTimers()
    }
}
