// BodyCache.swift - caches newly accepted bodies for their first delivery attempt.
//
// Limits    `capacity` in all; the oldest go first. Losing one costs a read, never mail.

import DequeModule
import NIOCore
import NodeAPI
import Primitives

/// A FIFO cache, bounded in bytes.
struct BodyCache {
    /// Maximum total size of the cached bodies, on a node with ample memory.
    static let bytesMax = 64 << 20

    /// Extra stale ids tolerated in `order` before it is compacted.
    static let namesSlack = 1024

    var capacity = Self.bytesMax
    private var bodies: [QueueID: MessageBody] = [:]
    private var order = Deque<QueueID>(minimumCapacity: 256)
    private var bytes = 0

    /// The number of ids in `order`, including stale ones.
    var nameCount: Int { self.order.count }

    subscript(queueID: QueueID) -> MessageBody? { self.bodies[queueID] }

    mutating func insert(_ queueID: QueueID, _ body: MessageBody) {
        self.bodies[queueID] = body
        self.order.append(queueID)
        self.bytes += Self.size(of: body)
        while self.bytes > self.capacity, let oldest = self.order.popFirst() { self.forget(oldest) }
    }

    mutating func remove(_ queueID: QueueID) {
        // Most messages were accepted by other nodes.
        guard self.forget(queueID) else { return }
        // Drop stale ids from the front. This keeps `order` short while mail is delivered roughly
        // in arrival order.
        while !self.order.isEmpty, self.bodies[self.order[0]] == nil { _ = self.order.popFirst() }
        // A long-lived body at the front must not retain all the stale ids after it.
        if self.order.count > 2 * self.bodies.count + Self.namesSlack { self.compact() }
    }

    /// Each part retains its whole buffer.
    private static func size(of body: MessageBody) -> Int {
        body.parts.reduce(0) { $0 + $1.storageCapacity }
    }

    private mutating func compact() {
        var kept = Deque<QueueID>(minimumCapacity: self.bodies.count)
        while let queueID = self.order.popFirst() {
            if self.bodies[queueID] != nil { kept.append(queueID) }
        }
        self.order = kept
    }

    /// Returns whether the body was cached.
    @discardableResult
    private mutating func forget(_ queueID: QueueID) -> Bool {
        guard let body = self.bodies.removeValue(forKey: queueID) else { return false }
        self.bytes -= Self.size(of: body)
        return true
    }
}
