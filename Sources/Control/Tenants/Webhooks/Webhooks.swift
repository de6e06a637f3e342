// Webhooks.swift - starts and stops the sending of webhooks, and gives it the settings.

import Cluster
package import NIOCore
package import Networking
import Primitives
package import Settings

package actor Webhooks {
    private static let idleIntervalMax = Duration.seconds(3600)

    private let service: WebhookService
    private let resolver: Resolver
    private let loop: any EventLoop  // existential: any group's loop
    private let driver: WebhookDriver
    private var task: Task<Void, Never>?

    package init(_ service: WebhookService, resolver: Resolver, loop: any EventLoop) {
        self.service = service
        self.resolver = resolver
        self.loop = loop
        WebhookDetours(service).serve()
        let transport = WebhookTransport(service)
        self.driver = WebhookDriver(
            store: WebhookStore(service, transport: transport), transport: transport,
            idleInterval: Self.idleIntervalMax)
    }

    /// Every webhook that waits is retried at once.
    package func use(_ settings: Settings) async {
        self.service.use(
            settings,
            WebhookClient(
                settings.accountWebhooks, seal: self.service.node.seal, resolver: self.resolver,
                loop: self.loop))
        await self.driver.reload(idleInterval: min(settings.history.keep / 4, Self.idleIntervalMax))
        if self.task == nil { self.task = Task.detached { [driver] in await driver.run() } }
    }

    /// Ends open requests, and saves the positions.
    package func stop() async {
        self.task?.cancel()
        await self.task?.value
    }
}

extension NodeState {
    /// The term in which this node sends to webhooks, if it does. With outdated settings, a request
    /// might go to a URL that was given up, or to a range that is no longer allowed.
    var webhookTerm: UInt64? { self.hasBestSettings ? self.leadingTerm : nil }
}
