// Webhooks.swift - runs one driver for each `[[webhook]]` in force, and one for all accounts.
//
// Why       drivers share no task, buffer or connection, so none waits for another's endpoints.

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
    private let accountDriver: WebhookDriver<AccountWebhookStore, AccountWebhookTransport>
    private var accountTask: Task<Void, Never>?
    private var statusTask: Task<Void, Never>?
    private var configuredTasks: [Task<Void, Never>] = []
    /// When each name was first configured.
    private var configuredAt: [String: WallTime] = [:]

    package init(_ service: WebhookService, resolver: Resolver, loop: any EventLoop) {
        self.service = service
        self.resolver = resolver
        self.loop = loop
        let transport = AccountWebhookTransport(service)
        self.accountDriver = WebhookDriver(
            store: AccountWebhookStore(service.node, transport: transport), transport: transport,
            idleInterval: Self.idleIntervalMax)
    }

    /// Starts the driver of each `[[webhook]]` anew. Every webhook that waits is retried at once.
    package func use(_ settings: Settings) async {
        let now = SystemClock.wallTime()
        let idleInterval = min(settings.history.keep / 4, Self.idleIntervalMax)
        self.service.use(
            AccountWebhookClient(
                settings.accountWebhooks, seal: self.service.node.seal, resolver: self.resolver,
                loop: self.loop))
        await self.accountDriver.reload(idleInterval: idleInterval)
        if self.accountTask == nil {
            self.accountTask = Task.detached { [accountDriver] in await accountDriver.run() }
            self.statusTask = Task.detached { [service] in await service.detours.reportStatus() }
        }
        await self.stopConfigured()
        self.configuredAt = Dictionary(
            settings.webhooks.map { ($0.name, self.configuredAt[$0.name] ?? now) }
        ) { first, _ in first }
        let clients = settings.webhooks.map {
            ConfiguredWebhookClient($0, resolver: self.resolver, loop: self.loop)
        }
        self.service.use(clients)
        for client in clients {
            let webhook = client.settings
            let status = ConfiguredWebhookStatus(name: webhook.name, node: self.service.node)
            let store = ConfiguredWebhookStore(
                webhook, configuredAt: self.configuredAt[webhook.name] ?? now,
                service: self.service, status: status)
            let transport = ConfiguredWebhookTransport(
                client: client, service: self.service, status: status)
            let driver = WebhookDriver(
                store: store, transport: transport, idleInterval: idleInterval)
            self.configuredTasks.append(Task.detached { await driver.run() })
        }
    }

    /// Ends open requests, and saves the positions.
    package func stop() async {
        self.accountTask?.cancel()
        self.statusTask?.cancel()
        await self.stopConfigured()
        await self.accountTask?.value
    }

    private func stopConfigured() async {
        let tasks = self.configuredTasks
        self.configuredTasks = []
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

}

extension NodeState {
    /// The term in which this node sends to webhooks, if it does. With outdated settings, a request
    /// might go to a URL that was given up, or to a range that is no longer allowed.
    var webhookTerm: UInt64? { self.hasBestSettings ? self.leadingTerm : nil }
}
