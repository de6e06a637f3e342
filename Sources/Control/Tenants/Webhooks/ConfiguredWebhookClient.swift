// ConfiguredWebhookClient.swift - makes one request to the endpoint of a `[[webhook]]`.
//
// Never     follows a redirect, or checks an address: the operator has chosen the URL.

import NIOCore
import Networking
import OpenSSL
import Primitives
import Settings

struct ConfiguredWebhookClient: Sendable {
    let settings: Settings.Webhook
    /// Nil for http.
    private let tls: Result<TLSClientContext?, HTTPFailure>
    private let resolver: Resolver
    private let loop: any EventLoop  // existential: any group's loop, once per request

    init(_ settings: Settings.Webhook, resolver: Resolver, loop: any EventLoop) {
        self.settings = settings
        self.tls = Self.tls(settings)
        self.resolver = resolver
        self.loop = loop
    }

    func post(_ request: WebhookRequest) async -> WebhookAttempt {
        let began = SystemClock.bootTime()
        var attempt = request.attempt(at: SystemClock.wallTime())
        attempt.reach = .unsent
        let url = self.settings.url
        do {
            let client = HTTPClient(
                host: url.server.host, port: url.server.port, time: self.settings.timeout,
                tls: try self.tls.get())
            let post = request.post(
                to: url, signedWith: self.settings.secrets,
                basicAuth: url.basicAuth.map { Array($0.utf8) }, at: SystemClock.wallTime())
            attempt.reach = .sent
            attempt.record(try await client.send(post, resolver: self.resolver, on: self.loop))
        } catch {
            attempt.record(error)
        }
        attempt.duration = SystemClock.bootTime() - began
        return attempt
    }

    private static func tls(_ webhook: Settings.Webhook) -> Result<TLSClientContext?, HTTPFailure> {
        guard webhook.url.isSecure else { return .success(nil) }
        do {
            return .success(
                try TLSClientContext(trust: webhook.ca.isEmpty ? .system : .authority(webhook.ca)))
        } catch {
            return .failure(HTTPFailure("\(error.detail); \(error.remedy)"))
        }
    }
}
