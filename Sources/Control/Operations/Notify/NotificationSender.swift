// NotificationSender.swift - sends one notification to the URL or to one mail address.
//
// Never     follows a redirect, or shows the URL's path, which holds the secret.

import Cluster
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import Settings
import Synchronization

struct NotificationSender: Sendable {
    /// The name of the URL's channel. Every other channel is named by its mail address.
    static let urlChannel = "url"
    private static let timeout = Duration.seconds(15)

    let settings: Settings.Notify
    let providers: ProviderService
    let resolver: Resolver
    let loop: any EventLoop  // existential: any group's loop, once per request

    var channels: [String] {
        (self.settings.target == nil ? [] : [Self.urlChannel]) + self.settings.mail
    }

    /// Returns a name for the channel that holds no secret.
    func title(of channel: String) -> String {
        guard channel == Self.urlChannel, let url = self.settings.target else { return channel }
        return "the URL at \(url.server.host)"
    }

    /// - Returns: why the notification has not arrived, or nil if it has.
    func send(_ text: NotificationText, to channel: String) async -> String? {
        if channel == Self.urlChannel, let url = self.settings.target {
            return await self.post(text, to: url)
        }
        guard let delivery = self.providers.routeTrier.withLock({ $0 }) else {
            return "this node does not deliver mail"
        }
        return await delivery.sendWithoutQueue(
            text.mail(at: SystemClock.wallTime()), from: self.settings.from, to: channel)
    }

    private func post(_ text: NotificationText, to url: WebURL) async -> String? {
        var tls: TLSClientContext?
        do {
            let ca = self.settings.ca
            if url.isSecure {
                tls = try TLSClientContext(trust: ca.isEmpty ? .system : .authority(ca))
            }
        } catch {
            return error.detail
        }
        var request = HTTPClient.Request("POST", url.path, bytesMax: nil)
        request.headers = [("Content-Type", "application/json")]
        request.body = text.json.bytes
        let client = HTTPClient(
            host: url.server.host, port: url.server.port, time: Self.timeout, tls: tls)
        do {
            let status = try await client.send(
                request, resolver: self.resolver, isAbsolute: url.server.isAbsolute, on: self.loop
            ).status
            return (200..<300).contains(status) ? nil : "HTTP status \(status)"
        } catch {
            return error.reason
        }
    }
}
