// BodyReplicator.swift - replicates incoming bodies to R disks.
//
// Accepting  1 As the body arrives, it goes to the local journal and to the peers that
//            BodyPlacement chooses. 2 Each confirms after its sync. 3 After R confirmations the
//            Enqueue is proposed, or an overlapped message may be answered (NodeOverlaps). Fewer
//            never suffice, however long it takes (invariant 1).
// See        BodyPlacement (the rules), StreamSender, BodyReceiver (the other side),
//            Docs/Internals/Formats.md#peers.
// Full peer  is replaced by another one. If too few are left, new mail gets 452 (IntakeShortages).
//            Mail under way waits for `commit_timeout`, then gets 451.

import MailPolicy
import MailQueue
import NIOCore
import Networking
import NodeAPI
import PeerProtocol
import Primitives
import QueueModel
import Replication
import Spool
import Storage

/// Confined to the node's loop.
final class BodyReplicator {
    /// How long a slow peer is ranked last. A hung disk then costs each client one placement
    /// timeout in this period, instead of one for every other message.
    private static let slowFor = Duration.seconds(5)
    /// How long no body waits for the zone of a peer that was silent, unless the peer confirms one.
    private static let silentFor = Duration.seconds(30)

    /// A placement after `start`, and its actions. Without chunks, neither depends on the time.
    private typealias Start = (BodyPlacement, [BodyPlacement.Action])

    private let context: NodeContext
    private let waits: BodyWaits
    private var placings: [PlacingKey: Placing] = [:]
    /// Keys of streamed bodies that already have a queue id.
    private var keys: [QueueID: PlacingKey] = [:]
    private var senders: [StreamSender] = []
    private var nextStream: UInt64 = 0
    /// The start of a small body's placement. Bodies that are under way together use the same one
    /// for a tick, so that they go to the same peers and share their writes and syncs.
    private var usual: [(copies: Int, deliverer: Holder?, start: Start)] = []
    private var silent: [(holder: Holder, until: Instant)] = []

    init(_ context: NodeContext, _ waits: BodyWaits) {
        self.context = context
        self.waits = waits
    }

    private var copies: Int { self.context.copies }

    var isEmpty: Bool { self.placings.isEmpty && self.senders.isEmpty }

    /// The keys of placements that match `isMeant`. Sorted, because hash order must not affect peer
    /// messages or the log.
    private func sorted(_ isMeant: (Placing) -> Bool = { _ in true }) -> [PlacingKey] {
        self.placings.compactMap { isMeant($0.value) ? $0.key : nil }.sorted()
    }

    /// The complete body's details; nil if the client is still sending or the placement is gone.
    func ended(_ key: PlacingKey) -> Placing.Ended? { self.placings[key]?.ended }

    /// Returns a streamed body's chunk if the body is complete and still in memory.
    func chunk(_ number: Int, of key: PlacingKey) -> ByteBuffer? {
        guard let chunks = self.placings[key]?.chunks, number < chunks.count else { return nil }
        return chunks[number]
    }

    /// - Parameter deliverer: is asked first, if the zones allow it.
    private func placement(
        _ number: UInt64, for deliverer: Holder?, since now: Instant, isStream: Bool = false
    )
        -> BodyPlacement
    {
        let spared =
            self.context.isSpreading(at: now) ? self.context.spreading(at: now)?.sparedNode : nil
        var peers = self.context.bodyHolders(now)
        self.context.speeds.markSlow(&peers, retryingAt: isStream ? now : nil)
        return BodyPlacement(
            copies: self.copies, own: self.context.ownHolder,
            candidates: BodyCandidates.order(
                peers, own: self.context.ownHolder, stream: number,
                deliverer: deliverer, spared: spared),
            zones: self.context.zones, lastResorts: self.lastResorts(now))
    }

    private func usualStart(_ number: UInt64, for deliverer: Holder?, since now: Instant) -> Start {
        if self.placings.isEmpty { self.usual.removeAll(keepingCapacity: true) }
        let copies = self.copies
        if let known = self.usual.first(where: { $0.copies == copies && $0.deliverer == deliverer })
        {
            return known.start
        }
        var placement = self.placement(number, for: deliverer, since: now)
        let actions = placement.start(now: now)
        self.usual.append((copies, deliverer, (placement, actions)))
        return (placement, actions)
    }

    /// Plans the first leases.
    ///
    /// - Returns: the peer that should have a copy for them.
    private func plan(_ enqueue: inout Enqueue, _ queueID: QueueID, _ now: Instant) -> Holder? {
        enqueue.plan = self.context.planLeases(for: enqueue, at: now)
        guard enqueue.plan != nil,
            !self.context.read({ $0.queue.core.destinations.joinsBacklog(enqueue) })
        else {
            return nil
        }
        return self.context.machine.queue.roster.firstDeliverer(
            of: enqueue, besides: queueID.session)
    }

    /// A leaving node is among them: if it kept getting copies for its zone, it could never leave.
    private func lastResorts(_ now: Instant) -> [Holder] {
        guard !self.context.zones.isEmpty else { return [] }
        let unheard = self.context.directory.peers.filter {
            now - $0.heardAt >= MemberPeers.silenceMax && $0.hasBulk
                || self.context.isStalled($0.name)
        }
        return self.context.machine.queue.roster.leavingHolders + self.silent.map(\.holder)
            + unheard.map(\.holder)
    }

    /// A body has outgrown its first block. In a busy cluster it is copied only at its end, when
    /// its deliverer is known, or once it is too large to wait for that.
    func begin(_ stream: BodyStream) {
        if !self.context.isSpreading(at: SystemClock.bootTime()) { self.open(stream) }
    }

    /// Starts streaming a multi-block body to peers, unless that has begun.
    func open(_ stream: BodyStream, for deliverer: Holder? = nil) {
        guard self.context.mesh != nil, self.placings[.stream(stream)] == nil else { return }
        let now = SystemClock.bootTime()
        let placement = self.placement(stream.raw, for: deliverer, since: now, isStream: true)
        self.placings[.stream(stream)] = Placing(placement)
        self.change(.stream(stream)) { $0.start(now: now) }
    }

    /// Abandons a stream whose client disconnected or was refused.
    func abandon(_ stream: BodyStream) {
        self.change(.stream(stream)) { $0.giveUp() }
        self.placings[.stream(stream)] = nil
    }

    /// Sends a complete body, or its end, to peers. It ends at `position` in the local journal.
    func place(
        _ submission: IncomingMessage, queueID: QueueID, _ enqueue: Enqueue, head: ByteBuffer,
        memory: MessageBody?, position: UInt64, report: ReportID? = nil
    ) {
        let now = SystemClock.bootTime()
        var enqueue = enqueue
        let deliverer = report == nil ? self.plan(&enqueue, queueID, now) : nil
        func ended(_ blockCount: Int) -> Placing.Ended {
            Placing.Ended(
                queueID: queueID, client: submission.client, enqueue: enqueue, report: report,
                memory: memory,
                trailer: BodyTrailer(
                    head: Array(buffer: head), blockCount: UInt32(blockCount),
                    contentBytes: submission.contentBytes, digest: enqueue.receipt.digest),
                since: now)
        }
        self.waits.add(.own(queueID), at: position)
        switch submission.content {
        case .whole(let whole):
            let (placement, actions) = self.usualStart(queueID.sequence, for: deliverer, since: now)
            let placing = Placing(placement)
            placing.blocks = ByteBuffer(bytes: whole.blocks)
            placing.ended = ended(whole.blockCount)
            self.placings[.whole(queueID)] = placing
            _ = placing.placement.ended(now: now)
            self.carryOut(actions, .whole(queueID))
        case .streamed(let streamed):
            let key = PlacingKey.stream(streamed.stream)
            self.open(streamed.stream, for: deliverer)
            let ended = ended(streamed.blockCount)
            self.placings[key]?.ended = ended
            self.placings[key]?.chunks = streamed.blocks
            // Peers get chunks from the journal only after its sync, which must therefore not wait.
            if streamed.blocks == nil { self.context.flushSoon() }
            self.keys[queueID] = key
            self.change(key) { placement in
                // Each chunk is one block. All chunks are now available to send.
                while placement.chunkCount < streamed.blockCount {
                    _ = placement.appended(now: now)
                }
                return placement.ended(now: now)
            }
            for sender in self.senders where sender.key == key { sender.resume() }
        }
    }

    /// Proposes the Enqueue of a message that `place` has just taken, if exactly R holders are
    /// asked. Otherwise it is not yet known which of them will count.
    func overlap(_ queueID: QueueID) {
        guard let placing = self.placings[self.key(queueID)], let ended = placing.ended,
            case let asked = placing.placement.asked, asked.count == self.copies
        else { return }
        placing.isOverlapped = true
        self.context.node?.proposeOverlapped(self.enqueue(of: ended, heldBy: asked), ended)
    }

    /// Stops copying the body of an overlapped message. Its client is the caller's to answer.
    func drop(_ queueID: QueueID) {
        let key = self.key(queueID)
        self.change(key) { $0.giveUp() }
        self.forget(key)
    }

    private func key(_ queueID: QueueID) -> PlacingKey {
        self.keys[queueID] ?? .whole(queueID)
    }

    private func carryOut(_ actions: [BodyPlacement.Action], _ key: PlacingKey) {
        for action in actions {
            switch action {
            case .stream(let holder, _): self.sendBody(key, to: holder)
            case .abandon(let holder):
                for sender in self.senders where sender.key == key && sender.holder == holder {
                    sender.abandon()
                }
            case .short: continue
            case .placed(let holders): self.placed(key, holders)
            }
        }
        if case .stream? = actions.first, case .whole = key, let placing = self.placings[key] {
            self.context.probeSlowPeer(with: placing)
        }
    }

    private func change(
        _ key: PlacingKey, _ body: (inout BodyPlacement) -> [BodyPlacement.Action]
    ) {
        guard let placing = self.placings[key] else { return }
        self.carryOut(body(&placing.placement), key)
    }

    private func placed(_ key: PlacingKey, _ holders: [Holder]) {
        let isOverlapped = self.placings[key]?.isOverlapped == true
        guard let ended = self.forget(key) else { unreachable("only what has ended is placed") }
        guard !isOverlapped else {
            self.context.node?.overlapPlaced(ended.queueID, holders)
            return
        }
        let enqueue = self.enqueue(of: ended, heldBy: holders)
        if let report = ended.report {
            self.context.propose(ended.queueID, .report(of: report, message: enqueue), .nothing)
        } else {
            self.context.propose(
                ended.queueID, .enqueue(enqueue),
                .submission(ended.client, ended.memory, ended.queueID))
        }
    }

    private func enqueue(of ended: Placing.Ended, heldBy holders: [Holder]) -> Enqueue {
        var enqueue = ended.enqueue
        enqueue.receipt.holders = holders
        // The deliverer may have stalled, or its zone has a copy already.
        let own = ended.queueID.session
        if let deliverer = self.context.machine.queue.roster.firstDeliverer(
            of: enqueue, besides: own),
            !holders.contains(deliverer)
        {
            enqueue.plan = self.context.planLeases(for: enqueue, at: SystemClock.bootTime())
        }
        return enqueue
    }

    @discardableResult
    private func forget(_ key: PlacingKey) -> Placing.Ended? {
        let ended = self.placings.removeValue(forKey: key)?.ended
        if let ended, case .stream = key { self.keys[ended.queueID] = nil }
        return ended
    }

    private func sendBody(_ key: PlacingKey, to holder: Holder) {
        guard let placing = self.placings[key], let mesh = self.context.mesh else { return }
        if placing.isOverlapped, let queueID = placing.ended?.queueID {
            self.context.node?.overlaps.sentAgain(queueID)
        }
        switch key {
        case .whole(let queueID):
            guard let blocks = placing.blocks, let ended = placing.ended else {
                unreachable("a whole body has its end")
            }
            let message = PeerMessage.bodyWhole(queueID: queueID, ended.trailer, blocks: blocks)
            guard mesh.send(message, to: holder.node) else {
                return self.refused(key, holder, isBusy: true)
            }
            self.context.speeds.sent(queueID, to: holder, at: SystemClock.bootTime())
        case .stream(let stream):
            self.nextStream += 1
            placing.streams.append((number: self.nextStream, holder: holder))
            let sender = StreamSender(
                self, self.context, stream, to: holder, number: self.nextStream)
            self.senders.append(sender)
            sender.resume()
        }
    }

    /// Handles a peer's refusal. Deferred, so that it never re-enters BodyPlacement.
    func refused(_ key: PlacingKey, _ holder: Holder, isBusy: Bool = false) {
        self.context.loop.assumeIsolated().execute {
            self.change(key) { $0.refused(holder, isBusy: isBusy, now: SystemClock.bootTime()) }
        }
    }

    /// Records how many chunks from the local journal were sent to a peer.
    func taken(_ key: PlacingKey, _ holder: Holder, chunks: UInt32) {
        let now = SystemClock.bootTime()
        self.change(key) { placement in
            while placement.chunkCount < chunks { _ = placement.appended(now: now) }
            return placement.taken(holder, chunks: chunks, now: now)
        }
    }

    /// Refuses messages that have waited too long for R copies.
    private func giveUpOverdue(_ now: Instant) {
        let late = self.sorted { placing in
            guard let ended = placing.ended else { return false }
            return now - ended.since >= self.context.options.commitTimeout
                || self.context.read { $0.holdsOthersBack(ended.queueID) }
        }
        for key in late {
            if let ended = self.placings[key]?.ended { self.giveUp(key, ended) }
        }
    }

    private func giveUp(_ key: PlacingKey, _ ended: Placing.Ended) {
        guard self.placings[key]?.isOverlapped != true else {
            self.context.node?.timeOut(ended.queueID)
            return
        }
        self.change(key) { $0.giveUp() }
        self.forget(key)
        self.context.machine.giveUp(ended.queueID)
        if ended.report == nil { ended.client.refuse(.unavailable) }
        // This command voids the queue id, so that peers can delete their copies. For a report, no
        // client waits, but this node session must release the report's lease.
        let reports = ended.report.map { [$0] } ?? []
        self.context.propose(.giveBack(deliveries: [], reports: reports), .nothing)
    }

    /// Complete client messages that are still waiting for R copies.
    var ofClients: [(queueID: QueueID, client: IncomingMessage.Client)] {
        self.sorted { $0.ended?.report == nil }.compactMap { key in
            self.placings[key]?.ended.map { ($0.queueID, $0.client) }
        }
    }

    /// Abandons the placement of a message whose client was refused.
    ///
    /// - Returns: false if no such placement is in progress.
    func giveUp(_ queueID: QueueID) -> Bool {
        let key = self.key(queueID)
        guard let ended = self.placings[key]?.ended else { return false }
        self.giveUp(key, ended)
        return true
    }

    /// Refuses complete messages when the node session closes, since its queue ids are now void.
    /// Messages still arriving get a queue id from the next session.
    func end() {
        for key in self.sorted({ $0.ended != nil }) {
            guard let ended = self.placings[key]?.ended else { continue }
            self.change(key) { $0.giveUp() }
            self.forget(key)
            ended.client.refuse(.unavailable)
        }
    }

    // MARK: Journal, peers and time.

    /// The local journal has synced the body.
    func stored(_ queueID: QueueID) { self.confirmed(queueID, by: self.context.ownHolder) }

    func confirmed(_ queueID: QueueID, by holder: Holder) {
        self.silent.removeAll { $0.holder == holder }
        self.context.speeds.confirmed(queueID, by: holder, at: SystemClock.bootTime())
        self.change(self.key(queueID)) { $0.confirmed(holder) }
    }

    func refused(_ queueID: QueueID, by holder: Holder) {
        self.context.speeds.forget(holder)
        self.refused(self.key(queueID), holder)
    }

    func tick(_ now: Instant) {
        self.usual = []
        self.silent.removeAll { $0.until <= now }
        for key in self.sorted({ $0.placement.wake.map { $0 <= now } ?? false }) {
            guard let placing = self.placings[key] else { continue }
            self.carryOut(placing.placement.tick(now: now), key)
            for holder in placing.placement.slow {
                self.context.directory.markSlow(holder, until: now + Self.slowFor)
                self.context.placement.peersChanged()
            }
            for holder in placing.placement.silent
            where !self.silent.contains(where: { $0.holder == holder }) {
                self.silent.append((holder, now + Self.silentFor))
            }
        }
        self.giveUpOverdue(now)
    }

    func joined(_ holder: Holder) {
        self.usual = []
        guard self.context.machine.queue.roster.members.contains(holder) else { return }
        let now = SystemClock.bootTime()
        for key in self.sorted() { self.change(key) { $0.joined(holder, now: now) } }
    }

    /// Discards the confirmations of a holder that is no longer a member.
    func removed(_ holder: Holder) {
        self.context.speeds.forget(holder)
        self.usual = []
        let now = SystemClock.bootTime()
        for key in self.sorted() {
            self.change(key) { $0.lost(holder, .incarnation, now: now) }
        }
    }

    /// The link to a peer is down.
    func lost(_ holder: Holder) {
        self.context.speeds.forget(holder)
        self.context.placement.peersChanged()
        self.usual = []
        self.silent.removeAll { $0.holder == holder }
        let now = SystemClock.bootTime()
        for sender in self.senders where sender.holder == holder { sender.end() }
        for key in self.sorted() { self.change(key) { $0.lost(holder, .link, now: now) } }
    }

    func refused(_ number: UInt64, by holder: Holder) {
        for sender in self.senders where sender.number == number { sender.end() }
        let key = self.placings.first { _, placing in
            placing.streams.contains { $0.number == number && $0.holder == holder }
        }?.key
        if let key { self.refused(key, holder) }
    }

    // MARK: Senders.

    func ended(_ sender: StreamSender) { self.senders.removeAll { $0 === sender } }

    /// Resumes senders when the bulk link becomes writable.
    func resume(to node: NodeName) {
        for sender in self.senders where sender.holder.node == node { sender.resume() }
    }

    /// Wakes the senders after a journal write.
    func wake() { for sender in self.senders { sender.wake() } }
}
