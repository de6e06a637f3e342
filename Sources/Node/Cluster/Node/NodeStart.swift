// NodeStart.swift - node startup from a data directory, and shutdown.
//
// Start     1 Storage recovers its files. 2 The queue is restored from the newest checkpoint, and
//           the later log is read. 3 The node stands for election and stores its vote and its
//           term's first entry. That entry commits all earlier ones, which are then applied. 4 The
//           level is raised if it is below `FeatureLevel.oldestServed`. 5 The node session opens as
//           `replayed`: the previous session's leases are freed, and count as possible duplicates
//           when granted again. After disk damage, outcome notes may be missing, so those leases
//           wait for the hold-down first. 6 The node is ready.
// Stop      new mail is refused and deliveries end. The node session is closed (so its leases need
//           no hold-down). Then a checkpoint is written and the journal is closed
//           (Docs/Internals/Consensus.md, "Stop").

package import Logging
import MailQueue
package import NIOCore
package import Networking
import NodeAPI
import OpenSSL
package import Primitives
import QueueModel
import Raft
import Replication
package import Settings
package import Storage
import Synchronization

/// Why a node cannot start; the operator reads `remedy`.
package enum NodeStartError: Error {
    case storage(StorageError)
    /// The checkpoint is damaged, or another version wrote it.
    case state(CodecError)
    /// A problem with the cluster certificates or port; the text gives the remedy.
    case peers(String)

    /// Whether the settings are at fault: they are unusable or point to another node's data.
    package var isOfSettings: Bool {
        switch self {
        case .peers, .storage(.otherNode), .storage(.fenced): true
        case .storage, .state: false
        }
    }

    package var remedy: String {
        switch self {
        case .storage(let error): error.remedy
        case .state(let error) where error == .unknown("feature level"):
            "The queue was written by another version, a later one. Start that version."
        case .state(let error) where error == .draftOfTables:
            "The queue was written by an unreleased build, whose feature level 4 had other formats."
                + " Start that build and run `posthouse backup save`; then restore the backup with"
                + " this version, into an empty data directory."
        case .state:
            StorageError.checkpointDamaged(reason: "it is not what was written").remedy
        case .peers(let text): text
        }
    }
}

/// A started node and its interfaces.
package struct RunningNode: Sendable {
    package let intake: Intake
    package let deliveryLeases: DeliveryLeases
    package var access: NodeAccess { NodeAccess(node: self.node) }
    package var keys: ClusterDKIMKeys { ClusterDKIMKeys(node: self.node) }
    package var policies: ClusterSTSPolicies { ClusterSTSPolicies(node: self.node) }
    package var throttle: ClusterThrottle { ClusterThrottle(node: self.node) }
    let node: Node
}

extension RunningNode {
    /// Opens the data directory and restores the queue. Blocks, so never call it on an event loop.
    ///
    /// - Parameters:
    ///   - loops: the event loops of all SMTP sessions.
    ///   - ownLoop: for the node alone; without it, the node runs on the first of `loops`.
    ///   - files: the disk; a simulation has its own.
    ///   - wallClock: the system clock; tests supply their own.
    ///   - fault: called on disk failure. Nothing more is acknowledged; exit with status 70.
    package static func open(
        _ settings: Settings, loops: any EventLoopGroup, ownLoop: (any EventLoop)? = nil,
        logger: Logger, memory: MemoryLimit = .unlimited,
        options: StorageOptions = StorageOptions(), files: any FileSystem = DiskFiles(),
        wallClock: @escaping WallClock = { SystemClock.machineTime() },
        fault: @escaping @Sendable (StorageError) -> Void
    ) throws(NodeStartError) -> RunningNode {
        let storage: Storage
        let recovery: Recovery
        do {
            try Storage.checkFence(settings.node.data, files)
            (storage, recovery) = try Storage.open(
                directory: settings.node.data, node: settings.node.name,
                incarnation: Incarnation(raw: Secrets.randomWord() | 1),
                cluster: ClusterID(new: settings, random: Secrets.randomWord()), options: options,
                files: files)
        } catch {
            throw .storage(error)
        }
        let restored: Restored
        do {
            restored = try Restored(recovery)
        } catch let error as CodecError {
            throw .state(error)
        } catch let error as StorageError {
            throw .storage(error)
        } catch {
            unreachable("an error of another kind: \(error)")
        }
        let lateCommands = restored.lateCommands
        let node = Node(
            loop: ownLoop ?? loops.next(), storage: storage, identity: recovery.identity,
            settings: settings, clusterSettings: ClusterSettingsFile(settings),
            machine: restored.machine(recovery, wall: wallClock()), logger: logger,
            wallClock: wallClock, files: files)
        node.fit(into: memory)
        for late in lateCommands { node.context.machine.resume(late: late) }
        if settings.isClustered, let cluster = settings.cluster {
            do {
                try node.join(cluster, recovery)
            } catch {
                throw .peers("\(error)")
            }
            node.prepareEnrollment(settings, recovery, files)
        }
        Self.warn(of: recovery.damage, in: settings.node.data, logger)
        node.bodies.repairs.found(recovery.damage)
        node.fault = fault
        node.history.open(settings, files)
        storage.waitForSpace()
        storage.start(node.storageEvents(fault: fault))
        return RunningNode(
            intake: Intake(node: node, loops: loops), deliveryLeases: DeliveryLeases(node: node),
            node: node)
    }

    private static func warn(of damage: [Damage], in directory: String, _ logger: Logger) {
        for one in damage {
            logger.warning(
                "damage found at start",
                metadata: ["file": "\(one.file)", "offset": "\(one.offset)", "kind": "\(one.text)"])
        }
        guard !Storage.holdsReserve(in: directory) else { return }
        logger.warning(
            "the file system does not hold the disk reserve, so a full disk can stop the node",
            metadata: ["remedy": "give node.data its own volume; on ZFS, set refreservation"])
    }
}

extension ClusterID {
    /// The id for a new data directory. A single node picks its own. Multiple seeds leave it unset
    /// and agree on one later (`Bootstrap`).
    package init(new settings: Settings, random: UInt64) {
        self.init(raw: settings.isClustered ? 0 : random | 1)
    }
}

extension RunningNode {
    /// Opens the node session and returns when the node can accept mail. In a cluster, the node
    /// waits for its peers and reports that it is waiting.
    package func start() async throws {
        try await withCheckedThrowingContinuation {
            (continuation: CheckedContinuation<Void, any Error>) in
            self.start { continuation.resume(with: $0) }
        }
        _ = await self.access.seal.keyringSoon()
    }

    /// The same for a simulated event loop, which runs no tasks: `ready` is called on the loop.
    package func start(_ ready: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        self.node.onLoop { $0.begin(ready) }
    }

    /// From now on new mail is refused with 421; what is under way goes on.
    package func refuseNewMail() {
        self.node.onLoop {
            $0.phase = .stopping
            $0.updateObstacle()
        }
    }

    /// Closes the node session and the journal. Deliveries and SMTP sessions must have ended.
    package func stop() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.closeSession { continuation.resume() }
        }
        self.closeJournal()
    }

    /// The first half of `stop`. Calls `ended` on the loop after the final checkpoint.
    package func closeSession(_ ended: @escaping @Sendable () -> Void) {
        self.node.onLoop { $0.end(ended) }
    }

    /// The second half of `stop`. Blocks until storage threads exit; never call it on an event
    /// loop.
    package func closeJournal() {
        self.node.history.close()
        self.recordStop()
        self.node.storage.close()
    }

    /// Applies the reloadable settings: retry, expiry, notices, limits. The rest are unchanged.
    package func reload(_ settings: Settings) {
        let file = ClusterSettingsFile(settings)
        self.node.onLoop {
            $0.use(file)
            $0.mesh?.enrollment?.settings = settings
            $0.useQuota(settings.relay)
            $0.history.use(settings)
            $0.retention.use(settings)
            $0.mesh?.reloadCertificates()
        }
        self.node.shared.connectionsPerDestination.store(
            settings.delivery.ownConnectionsPerDestination, ordering: .relaxed)
    }
}

extension Node {
    func storageEvents(fault: @escaping @Sendable (StorageError) -> Void) -> StorageEvents {
        StorageEvents(
            progress: { self.journalProgressed(to: $0) },
            synced: {
                self.metrics.synced(in: $0)
                self.liveness.disk.synced(in: $0)
                self.bodies.synced()
                self.loadMeter.synced(in: $0)
            },
            fault: { error in
                self.loop.execute { self.liveness.announce(error) }
                fault(error)
            },
            relieved: { self.resumePaused() },
            level: { level in
                self.loop.execute { self.spaceChanged(to: level) }
            },
            checkpointWanted: { self.checkpoints.wanted(upTo: $0) },
            alarm: { cause in self.loop.execute { self.raise(cause) } },
            prove: { queueIDs, answer in
                self.context.slices.add { answer(self.prove(queueIDs)) }
            })
    }

    /// Determines which bodies the applied state proves to be garbage (invariant 3). Outcome notes
    /// are checked too, and are kept while their late commands are pending.
    private func prove(_ queueIDs: [QueueID]) -> GarbageAnswer {
        let holder = self.ownHolder
        // The bodies of unconfirmed messages may never have arrived.
        let unchecked = self.context.machine.queue.uncheckedCount(on: holder)
        var answer = GarbageAnswer(
            mayDelete: queueIDs.map { id in
                self.context.read {
                    $0.queue.bodyState(id, on: holder) == .garbage && !$0.isLateCommandPending(id)
                }
            },
            live: max(0, self.context.machine.queue.core.liveBodies(on: holder) - unchecked))
        guard self.context.machine.queue.records.keptUsage.messages > 0 else { return answer }
        for (index, queueID) in queueIDs.enumerated() where answer.mayDelete[index] {
            guard let group = self.context.machine.queue.records.keptGroup(ofBody: queueID) else {
                continue
            }
            answer.mayDelete[index] = false
            if self.context.yieldingContent.contains(group) {
                answer.kept.append(queueID)
            } else {
                answer.spared.append(queueID)
            }
        }
        return answer
    }

    private func raise(_ alarm: StorageAlarm) {
        let name = self.identity.node
        let (kind, sentence): (ProblemKind, String) =
            switch alarm {
            case .bodyDamaged: (.bodyDamaged, "a message body on the disk of \(name) is damaged")
            case .garbageRefused:
                (
                    .garbageRefused,
                    "a safety check stopped \(name) from deleting message bodies that are still "
                        + "needed"
                )
            }
        self.logger.error("storage alarm", metadata: ["alarm": "\(sentence)"])
        self.context.raise(kind, sentence)
        if kind == .bodyDamaged { self.bodies.repairs.beginCensus() }
    }

    private func spaceChanged(to level: SpaceLevel) {
        self.updateObstacle()
        switch level {
        case .normal:
            self.logger.notice("disk space is no longer low")
            return self.context.end(.disk)
        case .low:
            self.logger.error("disk space is low: new mail is refused with 452")
        case .reserve:
            self.logger.error("disk is full: only outcomes are written, into the reserve")
        }
        self.context.raise(
            .disk, "disk space on \(self.identity.node) is low: it refuses new mail with 452")
    }

    fileprivate func begin(_ ready: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        self.checkpoints.begin()
        self.seal.begin()
        self.whenReady = ready
        guard self.mesh == nil else { return self.beginAmongOthers() }
        // A single node has no peers to wait for.
        self.context.machine.campaign()
        self.turn()
    }

    /// A new leader proposes its settings before any other command, so no message is checked
    /// against an unconfigured R. Only the `raise` to a served level precedes them.
    func proposeLeaderSettings() {
        guard self.context.read({ $0.hasServedLevel }) else { return self.members.raiseLevel() }
        guard self.context.read({ $0.isReadyLeader && $0.term != self.settingsProposedIn })
        else { return }
        self.settingsProposedIn = self.context.machine.term
        if let settings = self.context.newSettings {
            self.proposeAsLeader(Command(.settings(settings)))
        }
    }

    /// Runs after each turn: opens a node session, if needed, as soon as there is a leader.
    func openSessionIfNeeded() {
        guard self.phase == .starting || self.phase == .ready,
            self.context.machine.session == .none, self.context.read({ $0.hasServedLevel }),
            self.overlaps.isEmpty, !self.isReopening, !self.context.stalls.stopsRenewing
        else { return }
        // A single node first applies its whole log. In a cluster any leader will do, since the
        // OpenSession is ordered after all earlier entries.
        if self.mesh == nil ? self.context.machine.isReadyLeader : self.context.machine.hasLeader {
            if self.phase == .starting {
                self.openSession(replayed: !self.bodies.repairs.mayLackNotes)
            } else {
                self.reopenSession()
            }
        }
    }

    /// Handles a change or loss of leader.
    func leaderChanged(_ state: SoftState) {
        self.tables.scanUnapplied()
        if state.leader == .none {
            self.leaderlessSince = self.leaderlessSince ?? SystemClock.bootTime()
        } else {
            self.leaderlessSince = nil
            self.bootstrap.clusterWorks()
        }
    }

    /// - Parameter replayed: all outcome notes of the previous node session are in the log or will
    ///   be sent first.
    func openSession(replayed: Bool, resuming resumption: OpenSession.Resumption? = nil) {
        if self.phase == .starting { self.phase = .opening }
        var open = OpenSession(
            node: self.identity.node, incarnation: self.identity.incarnation,
            boot: self.boot, nonce: Secrets.randomWord(), credit: self.options.credit,
            replayed: replayed, delivers: self.options.delivers)
        open.resumption = resumption
        self.context.machine.openSession(open)
        self.planTurn()
    }

    /// Handles the result of this node's OpenSession.
    func sessionOpened(_ result: CommandResult) {
        self.isReopening = false
        guard case .sessionOpened = result else {
            invariant(self.mesh != nil, "the only node's session is refused: \(result)")
            self.sessionRefused(result)
            return
        }
        self.shortages.sessionSince = nil
        self.lease.begin(self.context.machine.timing)
        guard self.phase == .opening else {
            self.updateObstacle()
            self.enqueueSessionless()
            return
        }
        // A new node has just learned who votes, and needs their time before it accepts mail.
        if self.mesh != nil { self.compareClocks() }
        self.phase = .ready
        self.members.beginServing()
        self.zones.keep()
        self.memory.keep()
        self.owners.keep()
        self.retention.keep()
        self.signingKeys.tellHolder()
        self.feedback.makeSecretIfWanted()
        self.throttle.eachSecond()
        self.checkQuota()
        if self.mesh == nil { self.startTimers() }
        self.updateObstacle()
        self.context.vitals.tellCondition()
        self.whenReady?(.success(()))
        self.whenReady = nil
    }

    /// Handles the end of this node's session. Only its late commands can still take effect.
    func sessionClosed() {
        self.endOverlaps()
        self.heldBack = HeldBackWork()
        for number in self.waiters.numbers {
            guard let waiter = self.waiters[number] else { continue }
            if case .submission(_, _, let id) = waiter.purpose, self.overlaps.contains(id) {
                continue
            }
            _ = self.waiters.remove(number)
            self.answer(waiter.purpose, .refused(.sessionClosed))
        }
        self.withheld.removeAll()
        self.bodies.sessionClosed()
        self.lease.end()
        self.connectionQuota.lapse()
        self.shortages.sessionSince = SystemClock.bootTime()
        self.updateObstacle()
    }

    /// Handles a refused OpenSession. Either this disk is no longer a member, or it was copied or
    /// rolled back and already has a session with a higher boot number.
    private func sessionRefused(_ result: CommandResult) {
        self.isReopening = true
        self.shortages.isSessionRefused = true
        self.giveUpSessionless(nil)
        self.updateObstacle()
        let finder = "its session is refused: \(result)"
        if result == .refused(.notMember) {
            self.context.noteRemoval(finder)
        } else {
            self.context.noteRolledBackDisk(finder)
        }
    }

    fileprivate func end(_ ended: @escaping @Sendable () -> Void) {
        self.phase = .stopping
        self.updateObstacle()
        self.giveUpSessionless(nil)
        self.workTimer.cancel()
        guard self.mesh == nil else {
            return self.handOverFirst {
                self.giveUpRefused { self.endAmongOthers { self.close(ended) } }
            }
        }
        self.giveUpRefused { self.closeSession { self.close(ended) } }
    }

    private func close(_ ended: @escaping @Sendable () -> Void) {
        guard self.phase != .stopped else { return }
        self.phase = .stopped
        // The timers were needed until now to resend declined commands.
        self.context.stopTimers()
        self.ticks.timer?.cancel()
        self.shared.lapsesAt.store(0, ordering: .relaxed)
        self.lastCheckpoint(ended)
    }

    /// A final checkpoint speeds up the next start. Without space for it, the journal is replayed.
    private func lastCheckpoint(_ ended: @escaping @Sendable () -> Void) {
        guard !self.checkpoints.isRunning else {
            self.loop.scheduleTask(in: .milliseconds(10)) { self.lastCheckpoint(ended) }
            return
        }
        self.checkpoints.make { _ in ended() }
    }

    fileprivate func use(_ settings: ClusterSettingsFile) {
        self.context.clusterSettings = settings
        if self.phase == .ready, let settings = self.context.newSettings {
            self.proposeAsLeader(Command(.settings(settings)))
        }
    }
}
