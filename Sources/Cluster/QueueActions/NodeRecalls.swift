// NodeRecalls.swift - deliveries that operators want back from who holds their leases.
//
// Takes     effects of operators' verbs, on every node.
// Gives     the holder's half: what Delivery has not begun is given back, and the verb counts. The
//           asked node's half: what has come back since. A line of the log for each recipient that
//           no next host has ended.
// Why       a lease is granted long before its mail has a connection: else `drop` would drop
//           nothing that is about to leave.
// See       QueueVerbs, MailQueue's Asks; Docs/Delivery.md.

import Logging
import MailQueue
import Primitives
import SMTP

/// Verbs of operators that this node was asked for, and leases that stand in their way.
struct Recalls {
    private struct Watch {
        var number: UInt64
        /// Of the command that is under way.
        var named: Set<DeliveryID> = []
        /// In flight when the verb was applied, and not over since.
        var open: Set<DeliveryID> = []
        /// Their leases are over.
        var over = 0
        /// And the verb had an effect on them.
        var done = 0
    }
    private var watches: [Watch] = []
    private var next: UInt64 = 1

    mutating func begin() -> UInt64 {
        defer { self.next += 1 }
        self.watches.append(Watch(number: self.next))
        return self.next
    }

    mutating func end(_ number: UInt64) { self.watches.removeAll { $0.number == number } }

    mutating func watch(_ deliveries: [DeliveryID], _ number: UInt64) {
        guard let place = self.watches.firstIndex(where: { $0.number == number }) else { return }
        self.watches[place].named = Set(deliveries)
    }

    mutating func asked(_ delivery: DeliveryID) {
        for place in self.watches.indices where self.watches[place].named.contains(delivery) {
            self.watches[place].open.insert(delivery)
        }
    }

    mutating func done(_ delivery: DeliveryID) {
        for place in self.watches.indices
        where self.watches[place].open.remove(delivery) != nil {
            self.watches[place].over += 1
            self.watches[place].done += 1
        }
    }

    /// - Parameter isAsked: the lease lasts.
    mutating func state(
        _ number: UInt64, isAsked: (DeliveryID) -> Bool
    ) -> (open: Int, over: Int, done: Int) {
        guard let place = self.watches.firstIndex(where: { $0.number == number }) else {
            return (0, 0, 0)
        }
        let ended = self.watches[place].open.filter { !isAsked($0) }
        self.watches[place].open.subtract(ended)
        self.watches[place].over += ended.count
        let watch = self.watches[place]
        return (watch.open.count, watch.over, watch.done)
    }
}

/// Confined to the node's loop.
final class NodeRecalls {
    private let context: NodeContext
    private var rules = Recalls()
    /// An operator wants something else of a lease of this node's.
    private var isWanted = false
    /// Leases of this node's that were asked back.
    private var askedCount: UInt64 = 0

    init(_ context: NodeContext) { self.context = context }

    // MARK: Of the asked node.

    func begin() -> UInt64 { self.rules.begin() }

    func end(_ number: UInt64) { self.rules.end(number) }

    func watch(_ deliveries: [DeliveryID], _ number: UInt64) {
        self.rules.watch(deliveries, number)
    }

    func state(_ number: UInt64) -> (open: Int, over: Int, done: Int) {
        self.rules.state(number) { self.context.machine.queue.isAsked($0) }
    }

    func done(_ delivery: DeliveryID) { self.rules.done(delivery) }

    // MARK: Of the holder.

    /// - Parameter isOwn: this node has the lease.
    func asked(_ delivery: DeliveryID, isOwn: Bool) {
        self.rules.asked(delivery)
        guard isOwn else { return }
        self.askedCount += 1
        self.isWanted = true
    }

    func want() { self.isWanted = true }

    /// Another one means that leases were asked back since; nil: some are to be asked for now.
    var mark: UInt64? { self.isWanted ? nil : self.askedCount }

    func askIfWanted() { if self.isWanted { self.ask() } }

    /// Asks Delivery for all leases that operators want something else of. Again and again does no
    /// harm: it has them, and has not begun, or it has nothing to give back.
    func ask() {
        self.isWanted = false
        let session = self.context.machine.session
        guard session != .none, let taker = self.context.taker else { return }
        let asked = self.context.machine.queue.askedLeases(of: session)
        if !asked.isEmpty { taker.recall(asked) }
    }
}

extension Node {
    /// One line for each recipient, by the node whose command has ended it.
    func tell(_ all: [EndedRecipients], endedBy command: Command) {
        let isOwn =
            command.origin.map { $0.session == self.context.machine.session }
            ?? self.context.machine.isReadyLeader
        guard isOwn, self.logger.logLevel <= .info else { return }
        for ended in all {
            var metadata: Logger.Metadata = [
                "id": .string(ended.delivery.message.text), "result": .string(ended.cause.label),
            ]
            if !ended.by.isEmpty { metadata["by"] = .string(ended.by) }
            for recipient in ended.recipients {
                metadata["to"] = .string(recipient.address)
                metadata["reply"] = recipient.reply.map { .string($0.summary) }
                self.logger.info("delivery ended", metadata: metadata)
            }
        }
    }
}

extension EndedRecipients.Cause {
    fileprivate var label: String {
        switch self {
        case .dropped: "dropped"
        case .returned: "returned"
        case .expired: "expired"
        }
    }
}
