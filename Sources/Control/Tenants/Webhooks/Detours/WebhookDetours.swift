// WebhookDetours.swift - posts a webhook's request from another node if the leader cannot.
//
// The leader still reads the events and owns the position. It advances the position only after the
// peer has reported a confirmation, so a lost answer repeats the request, and never skips an event.
//
// Never     asks a peer after the leader's address policy has forbidden the request, or after an
//           erasure has made the request outdated. Only members take part.
// See       WebhookCarrier.swift (the decisions), WebhookErrand.swift (the messages).

import Cluster
import History
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Synchronization

extension PeerTopic {
    fileprivate static let webhookPost = PeerTopic("webhook-post")
}

extension WebhookAttempt {
    /// Records a peer's answer, and returns false if the peer has declined to post.
    ///
    /// A peer whose answer is lost may still be posting. That counts as a failed request, so that
    /// the usual back-off separates its copy from the next one.
    mutating func record(_ answer: PeerAnswer, of peer: NodeName) -> Bool {
        switch answer {
        case .success(let bytes):
            do {
                try self.record(result: bytes)
            } catch {
                return false  // A peer declines with an empty answer.
            }
            return true
        case .failure(.unreachable), .failure(.timedOut):
            self.failure = "node \(peer) was asked to post the request, and did not answer"
            return true
        case .failure(.notServed), .failure(.tooLarge):
            return false
        }
    }
}

final class WebhookDetours: Sendable {
    private enum Limit {
        /// A peer gets this much longer than its request may take, for the DNS and the links.
        static let margin = Duration.seconds(10)
        /// An unused path is forgotten after the longest wait that an endpoint may ask for.
        static let memory = HTTPBackoff.askedWaitMax + .seconds(60)
        static let statusInterval = Duration.seconds(2)
    }

    private struct Key: Hashable, Comparable {
        /// Empty for a `[[webhook]]`.
        var account: String
        var name: String

        static func < (left: Self, right: Self) -> Bool {
            (left.account, left.name) < (right.account, right.name)
        }
    }

    private let node: NodeAccess
    /// It has only the webhooks whose last request from this node has failed.
    private let paths = Mutex<[Key: (path: WebhookCarrier, usedAt: Instant)]>([:])

    init(_ node: NodeAccess) { self.node = node }

    // MARK: On the leader.

    /// Posts the request from this node, from a peer, or from one after the other.
    ///
    /// - Parameter postHere: makes the request from this node, or returns nil if it cannot sign.
    func post(
        _ request: WebhookRequest, to target: WebhookTarget,
        postHere: () async -> WebhookAttempt?
    ) async -> WebhookAttempt? {
        let key = Key(account: target.account ?? "", name: target.name)
        let erasures = self.node.history?.erasureVersion
        var path = self.paths.withLock { $0[key]?.path } ?? WebhookCarrier()
        defer {
            let now = SystemClock.bootTime()
            self.paths.withLock { [path] in $0[key] = path.isDirect ? nil : (path, now) }
        }
        let beginsAtPeer = path.first(at: SystemClock.bootTime()) == .peer
        if beginsAtPeer {
            let posted = await self.postThroughPeer(request, to: target, &path, erasures)
            if let posted, !posted.mayRepeat { return posted.attempt }
            guard self.isWanted(since: erasures) else { return nil }
        }
        guard let own = await postHere() else { return nil }
        guard path.leaderEnded(own, at: SystemClock.bootTime()), !beginsAtPeer,
            let posted = await self.postThroughPeer(request, to: target, &path, erasures)
        else { return own }
        return posted.attempt.reach == .unsent ? own : posted.attempt
    }

    private func isWanted(since erasures: Int?) -> Bool {
        !Task.isCancelled && erasures == self.node.history?.erasureVersion
    }

    /// Returns nil if no peer has made the request.
    private func postThroughPeer(
        _ request: WebhookRequest, to target: WebhookTarget, _ path: inout WebhookCarrier,
        _ erasures: Int?
    ) async -> (attempt: WebhookAttempt, mayRepeat: Bool)? {
        let peers = await self.node.linkedPeers()
        var writer = ByteWriter()
        if !peers.isEmpty {
            target.encode(into: &writer)
            request.encode(into: &writer)
        }
        for peer in path.order(of: peers) {
            guard await self.node.state().webhookTerm != nil, self.isWanted(since: erasures) else {
                return nil
            }
            let began = SystemClock.bootTime()
            var attempt = request.attempt(at: SystemClock.wallTime())
            guard let answer = await self.ask(peer, writer.bytes, target.timeout + Limit.margin),
                attempt.record(answer, of: peer)
            else { continue }
            // The endpoint's address may be one of the peer's own, which only the peer must avoid.
            guard attempt.reach != .forbidden else { continue }
            attempt.duration = SystemClock.bootTime() - began
            return (attempt, path.peerEnded(attempt, on: peer))
        }
        path.lackedPeer()
        return nil
    }

    /// Returns nil at once if the task is cancelled.
    private func ask(_ peer: NodeName, _ bytes: [UInt8], _ timeout: Duration) async -> PeerAnswer? {
        let (answers, continuation) = AsyncStream.makeStream(of: PeerAnswer.self)
        Task {
            continuation.yield(
                await self.node.askMember(peer, .webhookPost, bytes, timeout: timeout))
            continuation.finish()
        }
        for await answer in answers { return answer }
        return nil
    }

    /// After a reload, the leader tries each `[[webhook]]` itself again.
    func forgetConfigured() {
        self.paths.withLock { paths in paths = paths.filter { !$0.key.account.isEmpty } }
    }

    // MARK: On a peer.

    func serve(
        _ post: @escaping @Sendable (WebhookRequest, WebhookTarget) async -> WebhookAttempt?
    ) {
        self.node.serve(.webhookPost) { [node] errand in
            guard await node.isFromMember(errand) else {
                return []
            }
            do {
                var reader = ByteReader(errand.bytes)
                let target = try WebhookTarget(from: &reader)
                return await post(try WebhookRequest(from: &reader), target)?.result ?? []
            } catch {
                return []
            }
        }
    }

    // MARK: The status.

    /// Keeps this node's warning up to date until the task is cancelled.
    func reportStatus() async {
        var shown: StatusReason?
        while await Periodic.wait(Limit.statusInterval) {
            guard shown != nil || !self.paths.withLock({ $0.isEmpty }) else { continue }
            let symptom = self.symptom(await self.node.state())
            guard symptom != shown else { continue }
            if shown == nil, let symptom {
                self.node.logger.warning(
                    "another node posts webhooks for this node",
                    metadata: ["reason": "\(symptom.sentence)", "remedy": "\(symptom.remedy)"])
            }
            shown = symptom
            self.node.report(symptoms: symptom.asArray, from: "webhooks")
        }
    }

    /// Forgets the paths that are no longer in use, and describes the others.
    private func symptom(_ state: NodeState) -> StatusReason? {
        let now = SystemClock.bootTime()
        let detoured = self.paths.withLock { paths in
            paths = paths.filter {
                state.leadingTerm != nil && now - $0.value.usedAt < Limit.memory
            }
            return paths.filter(\.value.path.isLeaderAtFault).mapValues(\.path)
        }
        guard let (key, path) = detoured.min(by: { $0.key < $1.key }) else { return nil }
        let owner = key.account.isEmpty ? "" : " of account \(key.account)"
        let more = detoured.count > 1 ? " and \(detoured.count - 1) more" : ""
        return StatusReason(
            .webhookDetour, on: state.name,
            "\(state.name) cannot reach webhook \(key.name)\(owner)\(more), so "
                + "\(path.carrier ?? "another node") posts the events (\(path.ownFailure ?? ""))")
    }
}
