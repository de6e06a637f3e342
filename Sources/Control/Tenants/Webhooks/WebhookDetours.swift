// WebhookDetours.swift - lets another node post a request for the leader.
//
// A firewall rule or an endpoint's list of allowed addresses may be wrong for the leader alone.
// So `WebhookRetry` moves a request that gets no answer on to the next node. For example, leader a
// cannot connect. For the retry, a sends the body to b, which signs and posts it, and reports the
// result.
//
// The leader still reads the events and owns the position. A lost report therefore repeats a
// request, but never skips an event. A peer takes the URL and the secrets from its own state, and
// declines unless it has the same row and settings as the leader.
//
// See       Docs/Internals/History.md#connections.

import Cluster
import History
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import Tables

extension PeerTopic {
    /// The request is an `Order`. The answer is the result, or empty if the node declines.
    fileprivate static let webhookDetour = PeerTopic("webhook-detour")
}

struct WebhookDetours: Sendable {
    /// A peer gets this much longer than its request may take, for the DNS and the links.
    private static let margin = Duration.seconds(10)
    private static let addressesMax = 100_000

    /// What the leader asks a peer to post.
    private struct Order {
        let key: RowKey
        /// See `WebhookDetours.version`.
        let version: String
        /// An account's webhook must not reach the leader's machine by way of a peer.
        let leaderAddresses: [IPAddress]
        let request: WebhookRequest
    }

    private let service: WebhookService

    init(_ service: WebhookService) { self.service = service }

    /// Returns a text that is the same on two nodes only if they would post to the same URL.
    private func version(of hook: AccountWebhook) async -> String {
        let settings = await self.service.node.state().currentSettings ?? 0
        return "\(hook.id) \(hook.epoch) \(hook.revision) \(settings)"
    }

    // MARK: On the leader.

    /// Posts from the chosen node, or from this node if that peer does not report.
    ///
    /// - Parameter detour: counts through the nodes in a circle, beginning with 0 for this node.
    /// - Returns: nil if no request was made.
    func post(_ request: WebhookRequest, to hook: AccountWebhook, detour: Int) async
        -> WebhookAttempt?
    {
        let node = self.service.node
        let erasures = node.history?.erasureVersion
        let peers = detour == 0 ? [] : await node.peerNames()
        let place = detour % (peers.count + 1)
        if place > 0, let attempt = await self.ask(peers[place - 1], toPost: request, to: hook) {
            return attempt
        }
        // The request may contain an address that was erased during the wait for the peer.
        guard !Task.isCancelled, erasures == node.history?.erasureVersion else { return nil }
        return await self.service.post(request, to: hook)
    }

    private func ask(_ peer: NodeName, toPost request: WebhookRequest, to hook: AccountWebhook)
        async -> WebhookAttempt?
    {
        guard let client = self.service.currentClient else { return nil }
        var order = ByteWriter()
        order.string(hook.account)
        order.varint(hook.slot)
        order.string(await self.version(of: hook))
        order.list(client.addressPolicy.own.map(\.description))
        request.encode(into: &order)
        let time = client.timeout(of: self.service.declared.entry(of: hook)?.settings)
        var attempt = request.attempt(at: SystemClock.wallTime())
        do {
            var result = ByteReader(
                try await self.service.node.ask(
                    peer, .webhookDetour, order.bytes, timeout: time + Self.margin, isSecret: true))
            try attempt.record(resultFrom: &result)
            return attempt
        } catch {
            return nil  // The peer is down, has declined, or has a release without this topic.
        }
    }

    // MARK: On a peer.

    /// Posts the requests of leaders from now on.
    func serve() {
        self.service.node.serve(.webhookDetour) { request in
            guard await self.service.node.isFromMember(request) else { return [] }
            var result = ByteWriter()
            do {
                try await self.carryOut(Self.order(in: request.bytes))?.encodeResult(into: &result)
            } catch {
                return []  // The leader posts the request itself.
            }
            return result.bytes
        }
    }

    private static func order(in bytes: [UInt8]) throws(CodecError) -> Order {
        var reader = ByteReader(bytes)
        let account = try reader.string()
        let key = AccountWebhook.key(account, slot: Int(clamping: try reader.varint()))
        let version = try reader.string()
        var addresses: [IPAddress] = []
        for _ in 0..<(try reader.count(atMost: Self.addressesMax)) {
            addresses += IPAddress(try reader.string()).asArray
        }
        return Order(
            key: key, version: version, leaderAddresses: addresses,
            request: try WebhookRequest(from: &reader))
    }

    private func carryOut(_ order: Order) async -> WebhookAttempt? {
        let row = await self.service.node.inspect { [key = order.key] queue, state in
            state.hasBestSettings
                ? queue.records.tables.row(AccountWebhook.self, key, at: state.now) : nil
        }
        guard let hook = row.map(self.service.declared.resolved), hook.isEnabled,
            await self.version(of: hook) == order.version
        else { return nil }
        return await self.service.post(order.request, to: hook, avoiding: order.leaderAddresses)
    }
}
