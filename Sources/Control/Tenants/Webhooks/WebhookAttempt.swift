// WebhookAttempt.swift - the result of one job of a webhook, and of its request.

import History
import Networking
import NodeAPI
import Primitives
import QueueModel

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
    /// The status is 0 if there was no answer.
    var status = 0
    /// The failure is empty if the endpoint confirmed the request.
    var failure = ""
    var answer = ""
    var retryAfter: String?
    var requestID = ""
    var events = 0
    /// That of the only event.
    var eventID: String?
    var isTest = false

    var isConfirmed: Bool { self.status / 100 == 2 }

    /// Handlers and their firewalls answer so to an event that they cannot take.
    var mayBlameContent: Bool {
        [400, 403, 404, 406, 409, 422, 500].contains(self.status) && self.retryAfter == nil
    }

    mutating func record(_ response: HTTPClient.Response) {
        self.status = response.status
        self.retryAfter = response.retryAfter
        self.answer = response.body.utf8Text
        let hint = response.status / 100 == 3 ? "; redirects are not followed" : ""
        if !self.isConfirmed { self.failure = "HTTP status \(response.status)\(hint)" }
    }
}
