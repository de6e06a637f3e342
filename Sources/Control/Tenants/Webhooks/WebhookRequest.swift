// WebhookRequest.swift - a batch of events as a signed request.
//
// Standard  Standard Webhooks 1.0.0.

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
        post.headers = self.headers(signedWith: secrets, at: time)
        post.body = self.body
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
