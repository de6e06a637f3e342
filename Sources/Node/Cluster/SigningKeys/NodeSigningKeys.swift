// NodeSigningKeys.swift - keeps this node's key list in the log, and carries requests to sign.
//
// Never     sends a private key: a digest goes to the key's holder, and a signature comes back.
// Limits    a peer has at most one request open for each of its connections to next hosts.

import MailQueue
import NIOCore
import NodeAPI
import PeerProtocol
package import Primitives
import QueueModel
import Replication
import Storage
import Tables

/// Some of the DKIM keys in one node's files.
package struct NodeDKIMKeys: Sendable {
    package var node: NodeName
    package var names: [String]
}

/// `@unchecked Sendable`: confined to the node's loop.
final class NodeSigningKeys: @unchecked Sendable {
    /// How long a peer may take to answer.
    private static let timeout = TimeAmount.seconds(5)

    private struct Request {
        let peer: NodeName
        let timer: Scheduled<Void>
        let answer: ([UInt8]) -> Void
    }

    private let context: NodeContext
    var holder: (any KeyHolder)?  // existential: the signer lives in Delivery
    private var isProposing = false
    /// What `holder` knows.
    private var told: [KeyList] = []
    private var toldDigests: (domains: UInt64, adoptions: UInt64) = (0, 0)
    private var toldAccounts: UInt64 = 0
    /// Those that no other node has, and those of domains that the cluster keeps too.
    private(set) var notable: (sole: [NodeDKIMKeys], winning: [NodeDKIMKeys]) = ([], [])
    /// One key for each set of nodes that have a key file in common.
    private(set) var assets: [StopCheck.Asset] = []
    private var review = (isDue: false, isRunning: false)
    private var requests: [UInt64: Request] = [:]

    init(_ context: NodeContext) { self.context = context }

    /// Brings the signer up to date with the state, and the state with this node's keys.
    func refresh() {
        self.tellHolder()
        self.reviewKeys()
        let name = self.context.identity.node
        guard let own = self.holder?.ownList, !self.isProposing, self.context.phase == .ready,
            own != self.told.first(where: { $0.node == name })?.bytes ?? []
        else { return }
        self.isProposing = true
        self.context.propose(.announceKeys(own), .answer { _ in self.isProposing = false })
    }

    /// Cheap enough for every batch of leases: unchanged lists share their storage.
    func tellHolder() {
        let lists = self.context.machine.queue.roster.keyLists
        defer { self.told = lists }
        guard let holder else { return }
        let digests = (
            domains: self.context.machine.queue.records.tables.digest(of: SigningDomain.table),
            adoptions: self.context.machine.queue.records.tables.digest(of: AdoptedObject.table)
        )
        let accounts = self.context.machine.queue.records.tables.digest(of: ManagedAccount.table)
        // First, since a list loses the keys that were adopted.
        if digests != self.toldDigests || accounts != self.toldAccounts {
            holder.use(
                StoredKeys(self.context.machine.queue.records.tables),
                hasNewAdoptions: digests.adoptions != self.toldDigests.adoptions)
            if digests != self.toldDigests { self.review.isDue = true }
            self.toldDigests = digests
            self.toldAccounts = accounts
        }
        guard lists != self.told else { return }
        holder.use(lists, ownName: self.context.identity.node)
        self.review.isDue = true
    }

    /// Renews `notable` and `assets`, off the loop.
    private func reviewKeys() {
        guard self.review == (true, false), let holder else { return }
        self.review = (false, true)
        let lists = self.told.sorted { $0.node < $1.node }
        let stored = StoredKeys(self.context.machine.queue.records.tables)
        Task {
            let keys = lists.map(holder.keys(in:))
            let notable = Self.notable(in: lists, keys, stored)
            let assets = Self.assets(in: lists, keys)
            self.context.onLoop {
                self.notable = notable
                self.assets = assets
                self.review.isRunning = false
            }
        }
    }

    private typealias Keys = [(name: String, fingerprint: [UInt8])]

    private static func assets(in lists: [KeyList], _ keys: [Keys]) -> [StopCheck.Asset] {
        var found: [[UInt8]: StopCheck.Asset] = [:]
        for (list, keys) in zip(lists, keys) {
            for key in keys {
                let name = "the DKIM key \(key.name)"
                var asset = found[key.fingerprint] ?? .init(name, holders: [], needsDelivery: false)
                if asset.holders.last != list.node { asset.holders.append(list.node) }
                found[key.fingerprint] = asset
            }
        }
        var seen: Set<[NodeName]> = []
        return found.values.sorted { $0.name < $1.name }.filter { seen.insert($0.holders).inserted }
    }

    private static func notable(
        in lists: [KeyList], _ keys: [Keys], _ stored: StoredKeys
    ) -> (sole: [NodeDKIMKeys], winning: [NodeDKIMKeys]) {
        var holders: [[UInt8]: Int] = [:]
        for list in keys {
            for fingerprint in Set(list.map(\.fingerprint)) {
                holders[fingerprint, default: 0] += 1
            }
        }
        func select(_ holds: ((name: String, fingerprint: [UInt8])) -> Bool) -> [NodeDKIMKeys] {
            zip(lists, keys).compactMap { list, keys in
                let names = keys.filter(holds).map(\.name)
                return names.isEmpty ? nil : NodeDKIMKeys(node: list.node, names: names.sorted())
            }
        }
        return (
            select { holders[$0.fingerprint] == 1 },
            select { stored[String($0.name.prefix { $0 != "/" })] != nil }
        )
    }

    // MARK: Signatures by peers.

    func request(
        _ digest: [UInt8], _ fingerprint: [UInt8], from peer: NodeName,
        _ answer: @escaping ([UInt8]) -> Void
    ) {
        // Random, so that a late answer to an earlier process fits no request of this one.
        let number = self.context.generator.next()
        let message = PeerMessage.sign(request: number, key: fingerprint, digest: digest)
        guard self.context.mesh?.send(message, to: peer) == true else { return answer([]) }
        let timer = self.context.loop.assumeIsolated().scheduleTask(in: Self.timeout) {
            self.answered(number, [], by: peer)
        }
        self.requests[number] = Request(peer: peer, timer: timer, answer: answer)
    }

    func answered(_ number: UInt64, _ signature: [UInt8], by peer: NodeName) {
        guard let request = self.requests[number], request.peer == peer else { return }
        self.requests[number] = nil
        request.timer.cancel()
        request.answer(signature)
    }

    func serve(_ number: UInt64, _ digest: [UInt8], _ fingerprint: [UInt8], for peer: NodeName) {
        let (context, holder) = (self.context, self.holder)
        let task = Task {
            let signature = await holder?.sign(digest: digest, withKey: fingerprint) ?? []
            context.onLoop {
                _ = context.mesh?.send(.signed(request: number, signature: signature), to: peer)
            }
        }
        // Requests that their peer has given up must not delay the later ones.
        context.loop.scheduleTask(in: Self.timeout) { task.cancel() }
    }
}
