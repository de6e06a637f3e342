// WebhookTransport.swift - how a driver reads the events of one webhook, and posts them.
//
// See       AccountWebhookTransport, ConfiguredWebhookTransport.

import History
import Networking
import NodeAPI
import Primitives
import QueueModel

protocol WebhookTransport: Sendable {
    associatedtype Hook: WebhookSubscription

    /// See `HistoryThread.erasureVersion`.
    var erasureVersion: Int { get }

    /// Nil if this node cannot read now.
    func read(after cursor: EventCursor, limit: Int, for hook: Hook) async -> EventPage?

    /// Makes at most one request.
    func post(_ page: EventPage, of cluster: ClusterID, to hook: Hook) async -> WebhookOutcome

    /// Counts and logs an attempt, once the engine has decided what follows it.
    func report(_ attempt: WebhookAttempt, next: WebhookNextJob)
}

/// How a job has ended.
enum WebhookOutcome: Sendable {
    /// Nothing was to be sent.
    case nothing
    /// This node cannot read events or open the secret now.
    case postponed
    /// The batch has only what is skipped, or hidden from the account, or unknown to the format.
    case hidden(upTo: EventPosition)
    case attempted(EventPage, WebhookAttempt, random: UInt64)
}

struct WebhookAttempt: Equatable, Sendable {
    static let answerBytesMax = 256

    var time: WallTime
    var duration = Duration.zero
    /// 0: there was no answer.
    var status = 0
    /// Empty if the request was confirmed.
    var failure = ""
    var answer = ""
    var retryAfter: String?
    var requestID = ""
    var events = 0
    /// That of the only event.
    var eventID: String?
    var isTest = false
    var reach = Reach.sent

    /// How far the request has got. Raw values are sent to peers.
    enum Reach: UInt8 {
        /// The endpoint may have received the request.
        case sent
        /// The DNS lookup, the connection or the TLS handshake has failed.
        case unsent
        /// The address policy or a lost secret has kept the node from trying.
        case forbidden
    }

    /// Whether the request might succeed from another node. A list of allowed addresses, at the
    /// endpoint or at a proxy, answers 403 or 407.
    var mayBlameNode: Bool { self.reach != .forbidden && [0, 403, 407].contains(self.status) }

    var isConfirmed: Bool { self.status / 100 == 2 }

    /// Handlers and their firewalls answer so to an event that they cannot take.
    var mayBlameContent: Bool {
        [400, 403, 404, 406, 409, 422, 500].contains(self.status) && self.retryAfter == nil
    }

    mutating func record(_ failure: HTTPFailure) {
        self.failure = failure.reason
        switch failure.kind {
        case .unreachable: self.reach = .unsent
        case .tls: self.reach = failure.followsHandshake ? .sent : .unsent
        case .timedOut, .tooLarge, .notHTTP, .closed, .cutShort, .withdrawn, .other: break
        }
    }

    mutating func record(_ response: HTTPClient.Response) {
        self.status = response.status
        self.retryAfter = response.retryAfter
        self.answer = response.body.utf8Text
        let hint = response.status / 100 == 3 ? "; redirects are not followed" : ""
        if !self.isConfirmed { self.failure = "HTTP status \(response.status)\(hint)" }
    }
}
