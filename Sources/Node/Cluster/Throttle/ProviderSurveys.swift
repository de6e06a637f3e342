// ProviderSurveys.swift - asks the DNS for a domain's MX hosts, and nodes for their connections.
//
// Gives     what has arrived within `timeout`, so that no peer or DNS server delays an operator.

import MailQueue
import NIOCore
package import Networking
package import NodeAPI
import PeerProtocol
package import Primitives
import QueueModel
import Replication
import Storage

package struct ProviderSurvey: Sendable {
    package var uses: [(node: NodeName, use: SourceUse)] = []
    /// Nodes with an open session that have not answered.
    package var silent: [NodeName]

    package init(silent: [NodeName] = []) { self.silent = silent }
}

/// `@unchecked Sendable`: confined to the node's loop.
final class ProviderSurveys: @unchecked Sendable {
    private static let timeout = TimeAmount.milliseconds(350)

    private let context: NodeContext
    var observer: (any ProviderObserver)?  // existential: Delivery is above Cluster
    /// By request. Never iterated.
    private var open: [UInt64: (survey: ProviderSurvey, answer: (ProviderSurvey) -> Void)] = [:]
    private var lookups: [UInt64: (MXAnswer?) -> Void] = [:]

    init(_ context: NodeContext) { self.context = context }

    /// - Parameter answer: gets nil if the DNS takes too long.
    func exchangers(of domain: String, _ answer: @escaping (MXAnswer?) -> Void) {
        let request = self.context.generator.next()
        self.lookups[request] = answer
        self.context.loop.scheduleTask(in: Self.timeout) {
            self.lookups.removeValue(forKey: request)?(nil)
        }
        self.observer?.exchangers(of: domain) { found in
            self.context.onLoop { self.lookups.removeValue(forKey: request)?(found) }
        }
    }

    func survey(_ provider: String, _ answer: @escaping (ProviderSurvey) -> Void) {
        // Random, so that a late answer to an earlier process fits no request of this one.
        let request = self.context.generator.next()
        let own = self.context.identity.node
        let peers = Set(self.context.machine.queue.roster.sessionViews.filter(\.isOpen).map(\.node))
            .subtracting([own]).sorted()
        self.open[request] = (ProviderSurvey(silent: [own] + peers), answer)
        self.context.loop.scheduleTask(in: Self.timeout) { self.end(request) }
        if provider.utf8.count <= ProviderUse.providerBytesMax {
            for peer in peers {
                self.send(.question(request: request, provider: provider), to: peer)
            }
        }
        self.ownUses(of: provider) { self.record($0, of: own, for: request) }
    }

    func receive(_ message: ProviderUse, from peer: NodeName) {
        switch message {
        case .question(let request, let provider):
            self.ownUses(of: provider) { self.send(.answer(request: request, $0), to: peer) }
        case .answer(let request, let uses): self.record(uses, of: peer, for: request)
        }
    }

    /// A peer without a link stays silent.
    private func send(_ message: ProviderUse, to peer: NodeName) {
        _ = self.context.mesh?.send(.providerUse(message), to: peer)
    }

    private func ownUses(of provider: String, _ answer: @escaping @Sendable ([SourceUse]) -> Void) {
        guard let observer else { return answer([]) }
        observer.uses(of: provider) { uses in
            self.context.onLoop { answer(Array(uses.prefix(ProviderUse.sourcesMax))) }
        }
    }

    private func record(_ uses: [SourceUse], of node: NodeName, for request: UInt64) {
        guard let index = self.open[request]?.survey.silent.firstIndex(of: node) else { return }
        self.open[request]?.survey.silent.remove(at: index)
        self.open[request]?.survey.uses += uses.map { (node, $0) }
        if self.open[request]?.survey.silent.isEmpty == true { self.end(request) }
    }

    private func end(_ request: UInt64) {
        guard let (survey, answer) = self.open.removeValue(forKey: request) else { return }
        answer(survey)
    }
}

extension NodeAccess {
    /// Call once, before the node starts.
    package func attach(_ observer: any ProviderObserver) {
        self.node.onLoop { node in
            node.surveys.observer = observer
            node.requests.serveLeaseWaits(from: observer)
        }
    }

    /// Nil if the DNS takes too long.
    package func exchangers(of domain: String) async -> MXAnswer? {
        await withCheckedContinuation { continuation in
            self.node.onLoop {
                $0.surveys.exchangers(of: domain) { continuation.resume(returning: $0) }
            }
        }
    }

    package func survey(_ provider: String) async -> ProviderSurvey {
        await withCheckedContinuation { continuation in
            self.node.onLoop { $0.surveys.survey(provider) { continuation.resume(returning: $0) } }
        }
    }
}
