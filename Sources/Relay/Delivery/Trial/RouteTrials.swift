// RouteTrials.swift - `posthouse check route`: one RouteTrial for each next host of a route.

import Logging
import MailPolicy
package import NIOCore
import Networking
package import NodeAPI
import OpenSSL
import SMTP
import Settings

package struct RouteTrials: Sendable {
    private(set) var routing: Routing
    private let names: NameService
    private let trust: ClientTrust
    private let policies: TLSPolicies?
    private let tokens: (any OAuthTokenSource)?  // existential: see DeliveryLoop
    let loop: any EventLoop  // existential: any group's loop

    package init(
        routing: Routing, names: NameService, trust: ClientTrust, policies: TLSPolicies?,
        tokens: (any OAuthTokenSource)?, loop: any EventLoop
    ) {
        (self.routing, self.names, self.trust) = (routing, names, trust)
        (self.policies, self.tokens, self.loop) = (policies, tokens, loop)
        self.routing.timeouts.connect = RouteTrial.Limit.connect
        self.routing.timeouts.handshake = RouteTrial.Limit.connect
        self.routing.timeouts.greeting = RouteTrial.Limit.reply
    }

    package func run(_ mail: TrialMail) async -> RouteReport {
        let recipient = Recipient(address: mail.recipient)
        let table = self.routing.table
        var client = mail.client
        if let reply = await self.addProvider(of: recipient, to: &client) {
            var host = HostReport(via: "a route by provider")
            host.result = "the mail would wait: \(reply.summary)"
            return RouteReport(place: nil, hosts: [host])
        }
        let first = table.writtenHop(for: recipient, from: client)
        var pooled = mail
        pooled.pool = first?.settings.pool ?? mail.pool
        if let route = first?.settings, let url = route.posting.url {
            let owner = self.makeLoop(leases: NoLeases(), signer: nil)
            let host = await PostClient(route: route, url: url, owner: owner).trial()
            return RouteReport(place: route.place, hosts: [host])
        }
        if let route = first?.settings, !route.connects {
            return RouteReport(place: route.place, hosts: [await Self.report(on: route)])
        }
        await self.tokens?.endPauses()
        let hops: [RouteTable.Hop?] =
            first.map { Array(sequence(first: $0, next: \.fallback)) } ?? [nil]
        let trials = hops.map { hop in
            Task { [pooled] in await self.run(hop, to: table.domain(recipient.domain), pooled) }
        }
        var report = RouteReport(place: first?.settings.place, hosts: [])
        for trial in trials { report.hosts.append(await trial.value) }
        return report
    }

    /// Looks the provider up if the route depends on it, and returns the reason if that fails.
    func addProvider(of recipient: Recipient, to client: inout RouteClient) async -> Reply? {
        guard self.routing.table.awaitsProvider(for: recipient, from: client) else { return nil }
        let domain = self.routing.table.domain(recipient.domain)
        let answer: ProviderAnswer = await withCheckedContinuation { continuation in
            self.loop.execute {
                self.names.provider(of: domain, in: self.routing.providers, on: self.loop) {
                    continuation.resume(returning: $0)
                }
            }
        }
        switch answer {
        case .failed(let reply): return reply
        case .found(let provider):
            client.provider = provider
            return nil
        }
    }

    private func run(_ hop: RouteTable.Hop?, to domain: String, _ mail: TrialMail) async
        -> HostReport
    {
        await withCheckedContinuation { continuation in
            self.loop.execute {
                let owner = self.makeLoop(leases: NoLeases(), signer: nil)
                let host = self.routing.nextHost(by: hop, to: domain)
                RouteTrial(host, for: mail, on: owner) { continuation.resume(returning: $0) }
            }
        }
    }

    /// Makes a delivery loop that shares no connection and no pause with queued mail.
    func makeLoop(leases: NoLeases, signer: (any MessageSigner)?) -> DeliveryLoop {
        // The caller reports the result. The log is for what happens to queued mail.
        let log = Logger(label: "trial") { _ in SwiftLogNoOpLogHandler() }
        let owner = DeliveryLoop(
            on: self.loop, place: 0,
            budget: ConnectionBudget(limit: self.routing.connections, loops: 1),
            leaseSource: leases, throttle: nil, routing: self.routing,
            names: self.names, trust: self.trust, signer: signer, policies: self.policies,
            seed: Secrets.randomWord(), log: log, meters: DeliveryMeters(),
            proxies: ProxyWatch(leaseSource: NoLeases(), on: self.loop, log: log))
        owner.tokens = self.tokens
        return owner
    }

    /// For a route without a next host.
    private static func report(on route: Settings.Route) async -> HostReport {
        var report = HostReport(via: route.viaText)
        if let refusal = route.refusal {
            report.result = "the route refuses mail: \(refusal.summary)"
        } else if let root = route.maildir?.root {
            do {
                _ = try await MaildirThreads.finders.run {
                    try route.createsMailboxes
                        ? MaildirFile.createMailbox(root: root, folders: [])
                        : MaildirFile.mailbox(root: root, folders: [])
                }
                (report.works, report.result) = (true, "mail is stored below \(root)")
            } catch {
                report.result = "\(root): \((error as? MaildirError)?.text ?? "\(error)")"
            }
        } else {
            (report.works, report.result) = (true, "the route discards mail")
        }
        return report
    }
}

extension DeliveryService: RouteTrier {
    package func tryRoute(of mail: TrialMail) async -> RouteReport { await self.trials.run(mail) }

    package func sendWithoutQueue(_ content: [UInt8], from: String, to: String) async -> String? {
        await self.trials.send(content, from: from, to: to, signer: self.loops[0].signer)
    }
}
