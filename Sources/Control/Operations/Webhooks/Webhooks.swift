// Webhooks.swift - one sender for each `[[webhook]]` in force, and one for those of all accounts.

import Cluster
package import NIOCore
package import Networking
import OpenSSL
import Primitives
package import Settings

package actor Webhooks {
    private static let idleIntervalMax = Duration.seconds(3600)

    private let operations: OperatorService
    private let resolver: Resolver
    private let loop: any EventLoop  // existential: any group's loop
    private let driver: WebhookDriver
    private var driving: Task<Void, Never>?
    private var senders: [Task<Void, Never>] = []
    /// When each name was first configured.
    private var since: [String: WallTime] = [:]

    package init(_ operations: OperatorService, resolver: Resolver, loop: any EventLoop) {
        self.operations = operations
        self.resolver = resolver
        self.loop = loop
        self.driver = WebhookDriver(operations)
    }

    /// Starts all senders anew, so that one that waits to retry does so at once.
    package func use(_ settings: Settings) async {
        let now = SystemClock.wallTime()
        let idleInterval = min(settings.history.keep / 4, Self.idleIntervalMax)
        self.operations.webhooks.use(
            WebhookPoster(
                settings.accountWebhooks, seal: self.operations.node.seal, resolver: self.resolver,
                loop: self.loop))
        await self.driver.reload(idleInterval: idleInterval)
        if self.driving == nil { self.driving = Task.detached { [driver] in await driver.run() } }
        await self.stopSenders()
        self.since = Dictionary(
            settings.webhooks.map { ($0.name, self.since[$0.name] ?? now) }
        ) { first, _ in first }
        for webhook in settings.webhooks {
            let sender = WebhookSender(
                webhook: webhook, since: self.since[webhook.name] ?? now,
                idleInterval: idleInterval,
                tls: Self.tls(webhook), operations: self.operations, resolver: self.resolver,
                loop: self.loop)
            self.senders.append(Task.detached { await sender.run() })
        }
    }

    /// Ends open requests, and saves the positions.
    package func stop() async {
        self.driving?.cancel()
        await self.stopSenders()
        await self.driving?.value
    }

    private func stopSenders() async {
        let senders = self.senders
        self.senders = []
        for sender in senders { sender.cancel() }
        for sender in senders { await sender.value }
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
