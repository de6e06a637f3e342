// PeerRequests.swift - asks another node about a topic, and serves other nodes' requests.
//
// Takes     a handler for each topic; requests as bytes.
// Gives     exactly one result for each request.
// Never     repeats a request, or decides who may ask: a handler is told who does.
// Limits    `PeerExchange.bytesMax` each way; the asker's timeout.
// See       Docs/Internals/Formats.md, "Messages".

import NIOCore
package import OpenSSL
import PeerProtocol
package import Primitives
import QueueModel
import Storage

/// Each feature declares its topics as static members. A released name never changes.
package struct PeerTopic: Hashable, Sendable {
    let name: String

    package init(_ name: String) {
        invariant(name.utf8.count <= PeerExchange.topicBytesMax, "a topic's name is short")
        self.name = name
    }
}

package struct PeerRequest: Sendable {
    package let node: NodeName
    package let incarnation: Incarnation
    /// What the asker has shown on its link; nil if this node asks itself.
    package let certificate: CertificateInfo?
    package let bytes: [UInt8]
}

package enum PeerRequestError: Error, Equatable, Sendable {
    /// There is no link, it is congested, or it broke before the answer came.
    case unreachable
    /// The node's release does not know the topic, the node is not ready for it, or its answer is
    /// too large.
    case notServed
    case timedOut
    case tooLarge
}

package typealias PeerAnswer = Result<[UInt8], PeerRequestError>

/// `@unchecked Sendable`: confined to the node's loop.
final class PeerRequests: @unchecked Sendable {
    /// Calls `answer` once, on any thread.
    typealias Handler = (PeerRequest, _ answer: @escaping @Sendable ([UInt8]) -> Void) -> Void

    /// A full control queue would end the link, so requests stay well below its limit.
    private static let queuedBytesMax = 16 << 20

    private struct Open {
        let number: UInt64
        let peer: NodeName
        let timer: Scheduled<Void>
        let done: (PeerAnswer) -> Void
    }

    private let context: NodeContext
    /// Never iterated.
    private var handlers: [String: Handler] = [:]
    private var open: [Open] = []

    init(_ context: NodeContext) { self.context = context }

    func serve(_ topic: PeerTopic, _ handler: @escaping Handler) {
        self.handlers[topic.name] = handler
    }

    /// `done` is called on the loop, perhaps before this returns.
    func ask(
        _ peer: NodeName, _ topic: PeerTopic, _ bytes: [UInt8], timeout: Duration,
        _ done: @escaping (PeerAnswer) -> Void
    ) {
        guard bytes.count <= PeerExchange.bytesMax else { return done(.failure(.tooLarge)) }
        // Random, so that a late answer to an earlier process fits no request of this one.
        let number = self.context.generator.next()
        let timer = self.context.loop.assumeIsolated().scheduleTask(
            in: TimeAmount(timeout)
        ) { self.end(number, of: peer, .failure(.timedOut)) }
        self.open.append(Open(number: number, peer: peer, timer: timer, done: done))
        if !self.send(.request(number: number, topic: topic.name, bytes), to: peer) {
            self.end(number, of: peer, .failure(.unreachable))
        }
    }

    func receive(_ exchange: PeerExchange, from peer: NodeName, _ incarnation: Incarnation) {
        switch exchange {
        case .answer(let number, let bytes):
            self.end(number, of: peer, bytes.map { .success($0) } ?? .failure(.notServed))
        case .request(let number, let topic, let bytes):
            guard let handler = self.handlers[topic] else {
                _ = self.send(.answer(number: number, nil), to: peer)
                return
            }
            let request = PeerRequest(
                node: peer, incarnation: incarnation,
                certificate: self.context.mesh?.records[peer]?.links.control?.certificate,
                bytes: bytes)
            handler(request) { bytes in
                self.context.onLoop { self.answer(number, bytes, to: request) }
            }
        }
    }

    /// The control link to `peer` has ended.
    func lost(_ peer: NodeName) {
        for request in self.open where request.peer == peer {
            self.end(request.number, of: peer, .failure(.unreachable))
        }
    }

    private func answer(_ number: UInt64, _ bytes: [UInt8], to request: PeerRequest) {
        // The handler has judged one certificate. Another machine may bear the name by now.
        let link = self.context.mesh?.records[request.node]?.links.control
        guard link?.certificate == request.certificate else { return }
        let fitting = bytes.count <= PeerExchange.bytesMax ? bytes : nil
        _ = self.send(.answer(number: number, fitting), to: request.node)
    }

    private func send(_ exchange: PeerExchange, to peer: NodeName) -> Bool {
        guard peer != self.context.identity.node else {
            self.receive(exchange, from: peer, self.context.identity.incarnation)
            return true
        }
        guard let mesh = self.context.mesh, mesh.queuedBytes(peer, .control) < Self.queuedBytesMax
        else { return false }
        return mesh.send(.exchange(exchange), to: peer)
    }

    private func end(_ number: UInt64, of peer: NodeName, _ answer: PeerAnswer) {
        guard let index = self.open.firstIndex(where: { $0.number == number && $0.peer == peer })
        else { return }
        let request = self.open.remove(at: index)
        request.timer.cancel()
        request.done(answer)
    }
}

extension NodeAccess {
    /// Answers the requests about `topic` from now on.
    package func serve(
        _ topic: PeerTopic, _ handler: @escaping @Sendable (PeerRequest) async -> [UInt8]
    ) {
        self.node.onLoop { node in
            node.requests.serve(topic) { request, answer in
                Task { answer(await handler(request)) }
            }
        }
    }

    /// Returns the names of the other members, in order.
    package func peerNames() async -> [NodeName] { await self.onLoop { $0.otherNames.sorted() } }

    /// - Parameters:
    ///   - peer: may be this node.
    ///   - isSecret: see `askMembers`.
    package func ask(
        _ peer: NodeName, _ topic: PeerTopic, _ bytes: [UInt8], timeout: Duration = .seconds(5),
        isSecret: Bool = false
    ) async throws(PeerRequestError) -> [UInt8] {
        try await self.answer(of: peer, topic, bytes, timeout, isSecret: isSecret).get()
    }

    /// Asks all members at once, this node too.
    ///
    /// - Parameter isSecret: a node that is connected, but no member yet, counts as unreachable.
    /// - Returns: the answers, in the order of the members' names.
    package func askMembers(
        _ topic: PeerTopic, _ bytes: [UInt8], timeout: Duration = .seconds(5),
        isSecret: Bool = false
    ) async -> [(node: NodeName, answer: PeerAnswer)] {
        let names = await self.onLoop { ($0.otherNames + [$0.identity.node]).sorted() }
        let tasks = names.map { name in
            Task { await self.answer(of: name, topic, bytes, timeout, isSecret: isSecret) }
        }
        var answers: [(node: NodeName, answer: PeerAnswer)] = []
        for (name, task) in zip(names, tasks) { answers.append((name, await task.value)) }
        return answers
    }

    private func answer(
        of peer: NodeName, _ topic: PeerTopic, _ bytes: [UInt8], _ timeout: Duration,
        isSecret: Bool = false
    ) async -> PeerAnswer {
        await withCheckedContinuation { continuation in
            self.node.onLoop { node in
                let certificate = node.mesh?.records[peer]?.links.control?.certificate
                guard !isSecret || node.context.isMember(peer, certificate: certificate) else {
                    return continuation.resume(returning: .failure(.unreachable))
                }
                node.requests.ask(peer, topic, bytes, timeout: timeout) {
                    continuation.resume(returning: $0)
                }
            }
        }
    }
}
