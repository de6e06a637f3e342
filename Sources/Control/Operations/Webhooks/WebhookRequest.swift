// WebhookRequest.swift - a batch of events as a signed request, and what its answer means.
//
// Standard  Standard Webhooks 1.0.0; RFC 9110 §10.2.3 (Retry-After).

import API
import History
import Networking
import OpenSSL
import Primitives
import Settings

struct WebhookRequest {
    /// A function of the body, so a retry has the same one.
    let id: String
    let body: [UInt8]

    init(body: [UInt8]) {
        let digest = SHA256.digest(body)
        self.id = "msg_" + Base32.text(digest.a) + Base32.text(digest.b)
        self.body = body
    }

    init(_ page: EventPage, of cluster: ClusterID) { self.init(EventsDocument(page, of: cluster)) }

    init(_ events: EventsDocument) {
        let type = JSON.Member(name: "type", value: "posthouse.events")
        guard case .object(let members) = events.json else {
            unreachable("a document is an object")
        }
        self.init(body: JSON.object([type] + members).bytes)
    }

    func post(to url: WebURL, signedWith secrets: [[UInt8]], at time: WallTime)
        -> HTTPClient.Request
    {
        var post = HTTPClient.Request("POST", url.path, bytesMax: nil)
        (post.headers, post.body) = (self.headers(signedWith: secrets, at: time), self.body)
        return post
    }

    private func headers(signedWith secrets: [[UInt8]], at time: WallTime) -> [(String, String)] {
        let seconds = "\(time.milliseconds / 1000)"
        let signatures = secrets.map {
            Self.signature(of: self.body, id: self.id, seconds: seconds, secret: $0)
        }
        return [
            ("Content-Type", "application/json"), ("webhook-id", self.id),
            ("webhook-timestamp", seconds),
            ("webhook-signature", signatures.joined(separator: " ")),
        ]
    }

    static func signature(of body: [UInt8], id: String, seconds: String, secret: [UInt8]) -> String
    {
        let signed = Array("\(id).\(seconds).".utf8) + body
        return "v1," + Base64.text(HMACSHA256.authenticate(signed, key: secret).bytes)
    }
}

/// The waits between the attempts for one batch.
struct WebhookRetry {
    static let waitMax = Duration.seconds(600)
    static let askedWaitMax = Duration.seconds(3600)
    private let waitMax: Duration
    private var failures = 0

    init(waitMax: Duration = Self.waitMax) { self.waitMax = waitMax }

    /// One second at first, then twice as long each time, ± 10 %; longer if the endpoint asks.
    mutating func wait(retryAfter: String?, now: WallTime, random: UInt64) -> Duration {
        let usual = min(Duration.seconds(1 << min(self.failures, 20)), self.waitMax)
        self.failures += 1
        let asked = retryAfter.flatMap { Self.asked($0, now: now) } ?? .zero
        return max(usual * (900 + Int(random % 201)) / 1000, min(asked, Self.askedWaitMax))
    }

    /// Seconds, or `Sun, 06 Nov 1994 08:49:37 GMT`.
    private static func asked(_ text: String, now: WallTime) -> Duration? {
        if let seconds = UInt32(text) { return .seconds(seconds) }
        let words = text.split { $0 == " " || $0 == ":" }
        guard words.count == 8, let day = Int(words[1]) else { return nil }
        let clock = words[4...6].compactMap { UInt8($0) }
        guard clock.count == 3 else { return nil }
        let ofDay = Duration.seconds(clock.reduce(0) { 60 * $0 + Int($1) })
        // Only today and tomorrow can be within `askedWaitMax`.
        let midnight = WallTime(milliseconds: now.milliseconds / 86_400_000 * 86_400_000)
        let date = "\(day) \(words[2]) \(words[3]) "
        return [midnight, midnight + .seconds(86_400)]
            .first { $0.rfc5322.dropFirst(5).hasPrefix(date) }.map { $0 + ofDay - now }
    }
}
