// NewcomerCheck.swift - keeps a new node out while the queue would not fit into its memory.
//
// Every member has the state of the whole queue in memory, so a small machine that joins during a
// backlog could run out of memory. Once a second, the leader therefore tells each connected node
// that is not a member how much memory the queue needs, and the node answers with its limit. The
// leader does not admit a node that is too small. Both nodes make the same comparison, so that both
// can tell the operator the reason.
//
// For example, the queue needs 600 MiB, and a new node has room for 300 MiB. The node waits, and
// joins by itself once the queue has shrunk enough. A node as large as the smallest member always
// fits, so that a member can be replaced.
//
// Format    The question has the needed bytes, and the answer has the node's memory in bytes. Each
//           is a little-endian u64.

import Logging
import Networking
import NodeAPI
import Primitives
import Raft
import Replication
import Spool
import Storage

/// The class is confined to the node's loop.
final class NewcomerCheck {
    private static let topic = PeerTopic("memory")
    /// The leader waits this long for a newcomer's answer.
    private static let answerSeconds: Int64 = 5

    private let context: NodeContext
    private let requests: PeerRequests
    private let memory: NodeMemory
    /// The dictionary has the newcomers' answers. It is never iterated where the order matters.
    private var limits: [Incarnation: MemoryLimit] = [:]
    /// The leader keeps this node out for this reason.
    private(set) var ownRefusal: StatusReason?

    init(_ context: NodeContext, _ requests: PeerRequests, _ memory: NodeMemory) {
        (self.context, self.requests, self.memory) = (context, requests, memory)
        requests.serve(Self.topic) { [unowned self] request, answer in
            self.judgeSelf(needed: Self.number(in: request.bytes))
            answer(Self.bytes(of: self.memory.own.bytes))
        }
    }

    /// A node as large as the smallest member always fits, so that a member can be replaced.
    private var neededBytes: Int {
        min(self.memory.neededBytes, self.memory.smallest.limit.queueBytes)
    }

    /// The connected nodes that the leader must not admit now.
    var unfit: [NodeName] {
        let needed = self.neededBytes
        return self.newcomers.filter { self.limits[$0.incarnation]?.queueBytes ?? 0 < needed }
            .map(\.node)
    }

    /// These connected nodes are not members. The list is empty while the queue fits any node.
    private var newcomers: [Holder] {
        guard self.context.machine.isReadyLeader, self.neededBytes > MemoryLimit.queueBytesLeast
        else { return [] }
        let members = self.context.machine.configuration
        return self.context.directory.peers
            .filter { $0.hasControl && !members.contains($0.incarnation) }.map(\.holder)
    }

    /// Call once a second.
    func keep() {
        let (newcomers, needed) = (self.newcomers, self.neededBytes)
        self.limits = self.limits.filter { disk, _ in newcomers.contains { $0.incarnation == disk }
        }
        if self.context.machine.hasLeader { self.ownRefusal = nil }
        let refusals = newcomers.compactMap { node in
            self.limits[node.incarnation].flatMap { Self.refusal(of: node.node, $0, needed) }
        }
        self.context.vitals.set(self.ownRefusal.map { [$0] } ?? refusals, from: "newcomers")
        for node in newcomers { self.ask(node, needed) }
    }

    private func ask(_ node: Holder, _ needed: Int) {
        self.requests.ask(
            node.node, Self.topic, Self.bytes(of: needed), timeout: .seconds(Self.answerSeconds)
        ) {
            switch $0 {
            case .success(let bytes):
                self.limits[node.incarnation] = MemoryLimit(bytes: Self.number(in: bytes))
            case .failure: break
            }
        }
    }

    private func judgeSelf(needed: Int) {
        let refusal = Self.refusal(of: self.context.identity.node, self.memory.own, needed)
        if let refusal, self.ownRefusal == nil {
            self.context.logger.error(
                "this node has too little memory to join the cluster",
                metadata: ["why": "\(refusal.sentence)", "remedy": "\(refusal.remedy)"])
        }
        self.ownRefusal = refusal
    }

    private static func refusal(of node: NodeName, _ limit: MemoryLimit, _ needed: Int)
        -> StatusReason?
    {
        guard limit.queueBytes < needed else { return nil }
        return StatusReason(
            .memoryTooSmall, on: node,
            "\(node) cannot join: its memory of \(limit.bytes >> 20) MiB leaves "
                + "\(limit.queueBytes >> 20) MiB for the queue, which needs "
                + "\((needed >> 20) + 1) MiB")
    }

    private static func bytes(of number: Int) -> [UInt8] {
        withUnsafeBytes(of: number.littleEndian) { Array($0) }
    }

    /// Seven bytes hold any size, and cannot overflow.
    private static func number(in bytes: [UInt8]) -> Int {
        bytes.prefix(7).reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}
