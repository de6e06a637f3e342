// NodeOwners.swift - refuses the mail of the largest owners when memory, queue or disk run short.
//
// Takes     each complete message of every submission method, and the limits as they are now.
// Gives     a refusal for that message's owner alone. NodeObstacle refuses everybody, which happens
//           only if a resource is used up in spite of this rule. The status gets a warning, and
//           the problem of the resource.
// Never     refuses a bounce that this cluster has written. Only delay notices give way.
// See       FairShare (the rule), MailShares; Docs/Internals/Storage.md#owners.

import Logging
import MailPolicy
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Replication
import SMTP
import Settings
import Spool
import Storage
import Synchronization

/// Confined to the node's loop.
final class NodeOwners {
    private let context: NodeContext
    private let memory: NodeMemory
    private var shares = MailShares()
    /// The limits on the number of messages and on their size.
    var quota: QueueQuota
    /// `relay.max_queued_messages`, if the settings have it.
    var statedMessagesMax: Int?
    private var members = 1
    private var lowWaterBytes = 0
    /// See `DiskRoom.limiting`.
    private var peerDisk: (node: NodeName, room: DiskRoom)?
    /// The queue's size in each of the last seconds, since a peer's figure can be that old.
    private var recentBytes: [Int] = []
    private static let figureSeconds = 3
    /// The resources that have run short, and have not recovered since.
    private var exhausted: Set<MailResource> = []
    /// The reply that this node's only sender gets. To the operator, mail has then stopped.
    private(set) var refusalOfOnlySender: IntakeRefusal?

    init(_ context: NodeContext, _ memory: NodeMemory, _ relay: Settings.Relay) {
        self.context = context
        self.memory = memory
        self.statedMessagesMax = relay.maxQueuedMessages
        // The default limit is known only when the state has been loaded.
        self.quota = QueueQuota(
            messagesMax: UInt64(relay.maxQueuedMessages ?? .max),
            bytesMax: UInt64(relay.maxQueuedBytes))
    }

    private var room: MailRoom {
        let load = self.context.machine.queue.load
        let used = MailUse(
            messages: load.messages, bytes: Int(clamping: load.storedBytes),
            memory: self.context.read { $0.queue.memoryForMail })
        let limit = MailUse(
            messages: Int(clamping: self.quota.messagesMax),
            bytes: Int(clamping: self.quota.bytesMax), memory: self.memory.bytesForMail)
        var room = MailRoom(used: used, limit: limit)
        room.members = self.members
        // A disk holds only its part of the copies.
        let copies = min(self.context.copies, self.members)
        let disk = self.limitingPeer?.room ?? self.ownDisk
        room.diskFreeBytes = disk.bytes * self.members / copies
        room.diskReserveMax = disk.reserveBytes * self.members / copies
        return room
    }

    /// Above the reserve, kept content and the history still have space to give up.
    private var ownDisk: DiskRoom {
        DiskRoom(bytes: self.context.storage.roomBytes, reserveBytes: self.lowWaterBytes / 2)
    }

    /// The peer that the copies need, if its disk has less room than this node's disk.
    private var limitingPeer: (node: NodeName, room: DiskRoom)? {
        guard var peer = self.peerDisk else { return nil }
        let stored = Int(clamping: self.context.machine.queue.load.storedBytes)
        peer.room.bytes -= max(0, stored - (self.recentBytes.first ?? stored))
        return peer.room.bytes < self.context.storage.roomBytes ? peer : nil
    }

    /// What a message takes, and who is charged for it while it is in flight.
    struct Charge {
        var use: MailUse
        var owner: ResourceOwner?
    }

    func admit(_ submission: IncomingMessage) -> Result<Charge, IntakeRefusal> {
        var room = self.room
        // The blocks of a large body have already taken their disk space.
        if case .streamed(let body) = submission.content {
            room.diskFreeBytes += Int(clamping: body.storedBytes)
        }
        var use = self.expectedUse(of: submission, isExact: false)
        let isShort = self.shares.isShort(adding: use, in: room)
        guard isShort || self.shares.needsOwner(in: room) else { return .success(Charge(use: use)) }
        let owner = self.context.machine.queue.owner(
            of: submission.envelope, receivedFrom: submission.receivedFrom)
        if isShort {
            use = self.expectedUse(of: submission, isExact: true)
            if let refusal = self.refusal(of: use, by: owner, submission.envelope, in: room) {
                return .failure(refusal)
            }
        }
        return .success(Charge(use: use, owner: owner))
    }

    /// Whether even the smallest message with this envelope would be refused.
    func refusal(of envelope: Envelope, receivedFrom: String) -> IntakeRefusal? {
        let room = self.room
        guard self.shares.isShort(adding: MailShares.least, in: room) else { return nil }
        let owner = self.context.machine.queue.owner(of: envelope, receivedFrom: receivedFrom)
        return self.refusal(of: MailShares.least, by: owner, envelope, in: room)
    }

    /// Delay notices are optional (RFC 3461 §5.2.5), and undeliverable ones would double a backlog.
    /// So an owner whose new mail is refused gets none.
    func refusesDelayNotice(about envelope: Envelope, receivedFrom: String) -> Bool {
        self.refusal(of: envelope, receivedFrom: receivedFrom) != nil
    }

    /// The admitted message has got its queue id.
    func begin(_ queueID: QueueID, _ charge: Charge) {
        self.shares.begin(queueID, charge.use, owner: charge.owner, now: SystemClock.bootTime())
    }

    /// The command with this id has been applied.
    func end(_ queueID: QueueID) { self.shares.end(queueID) }

    private func expectedUse(of submission: IncomingMessage, isExact: Bool) -> MailUse {
        let storedBytes =
            switch submission.content {
            case .whole(let whole): whole.blocks.count
            case .streamed(let streamed): Int(clamping: streamed.storedBytes)
            }
        return self.context.read {
            $0.queue.expectedUse(
                of: submission.envelope, destinations: submission.destinations,
                storedBytes: storedBytes, isExact: isExact)
        }
    }

    private func refusal(
        of use: MailUse, by owner: ResourceOwner, _ envelope: Envelope, in room: MailRoom
    ) -> IntakeRefusal? {
        guard
            let resource = self.shares.refusal(
                of: use, by: owner, in: room, self.context.machine.queue,
                now: SystemClock.bootTime())
        else { return nil }
        if resource == .disk {
            // Refused uploads could fill the reserve before `keep` notices the shortage.
            self.context.shared.refusesOwners.store(true, ordering: .relaxed)
            // Another node may have more disk space, so a client should learn of that cause.
            return .full
        }
        // An account that has nothing queued is refused because others have filled the queue.
        let isCause = envelope.facts.has(.customerIndex) && self.shares.isHeld(resource, by: owner)
        return isCause ? .accountQuota : .overQuota
    }

    /// Call when the node is ready, and once a second.
    func keep() {
        self.quota.messagesMax =
            self.statedMessagesMax.map(UInt64.init)
            ?? QueueQuota.messagesMax(
                inBudget: self.memory.smallest.limit.queueBytes,
                atLeast: Settings.Relay.queuedMessagesLeast)
        self.members = max(1, self.context.machine.queue.roster.members.count)
        self.lowWaterBytes = self.context.storage.lowWaterBytes
        self.compareDisks()
        let shortages = self.shares.review(
            self.room, self.context.machine.queue, now: SystemClock.bootTime())
        self.context.shared.refusesOwners.store(!shortages.isEmpty, ordering: .relaxed)
        let disk = self.limitingPeer?.node ?? self.context.identity.node
        let reasons = shortages.prefix(1).map {
            StatusReason($0, on: disk, smallest: self.memory.smallest.node)
        }
        self.context.vitals.set(reasons, from: "owners")
        self.sound(shortages)
    }

    private func compareDisks() {
        let vitals = self.context.vitals
        let own = self.ownDisk
        vitals.figures[DiskRoom.bytesFigure] = UInt64(max(0, own.bytes))
        vitals.figures[DiskRoom.reserveFigure] = UInt64(own.reserveBytes)
        let names = self.context.machine.queue.roster.members.map(\.node)
        let peers = names.filter { $0 != self.context.identity.node && vitals[$0] != nil }.map {
            (node: $0, room: vitals.disk(of: $0))
        }
        self.peerDisk = DiskRoom.limiting(among: peers, copies: self.context.copies)
        self.context.shortDisks = peers.filter(\.room.isShort).map(\.node)
        let hasRoomElsewhere = peers.count - self.context.shortDisks.count >= self.context.copies
        let prefersPeers = hasRoomElsewhere && own.isShort && self.exhausted.contains(.disk)
        self.context.shared.prefersPeers.store(prefersPeers, ordering: .relaxed)
        self.recentBytes.append(Int(clamping: self.context.machine.queue.load.storedBytes))
        if self.recentBytes.count > Self.figureSeconds { self.recentBytes.removeFirst() }
        let uploads = self.context.shared.uploads
        let reserve = (self.limitingPeer?.room ?? own).reserveBytes
        uploads.reserveBytes.store(reserve, ordering: .relaxed)
        uploads.peerRoomBytes.store(self.peerDisk?.room.bytes ?? 1 << 50, ordering: .relaxed)
    }

    // MARK: Problems.

    /// These problems only inform, because the node still takes the mail of other owners. They
    /// become critical only as the cause of `mail_refused`.
    private var problems: [StatusReason] {
        let name = self.context.identity.node
        var causes: [(kind: ProblemKind, text: String)] = []
        if !self.exhausted.isDisjoint(with: [.messages, .bytes]) {
            causes.append((.quota, "the queue is almost full"))
        }
        if self.exhausted.contains(.disk) {
            causes.append(
                self.limitingPeer == nil
                    ? (.disk, "disk space on \(name) is low")
                    : (.noCopies, "too few nodes have room for copies"))
        }
        return causes.filter { !self.context.has($0.kind) }.map { kind, text in
            StatusReason(kind, on: name, "\(text): some new mail is refused with 452").unconfirmed
        }
    }

    private func sound(_ shortages: [MailShares.Shortage]) {
        for shortage in shortages where !self.exhausted.contains(shortage.resource) {
            self.context.logger.error(
                "the queue is full: new mail of the largest owners is refused with 452",
                metadata: ["resource": "\(shortage.resource)", "owners": "\(shortage.summary)"])
        }
        let room = self.room
        self.exhausted = self.exhausted.filter { !self.shares.hasRecovered($0, in: room) }
        self.exhausted.formUnion(shortages.map(\.resource))
        self.memory.isExhausted = self.exhausted.contains(.memory)
        self.context.vitals.set(self.problems, from: "exhausted")
        let now = SystemClock.bootTime()
        let stopping = shortages.first { self.shares.isOnlySender($0.largest, now: now) }
        self.refusalOfOnlySender = stopping.map { $0.resource == .disk ? .full : .overQuota }
    }
}
