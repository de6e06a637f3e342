// Checkup.swift - runs `check config`, `check route` and `check sender` inside a node.
//
// Threads   those checks block, so they get threads that no mail needs.
// Never     connects to a host that neither the settings nor the operator's domains name.

package import API
package import Management
package import Networking
import NodeAPI
package import Operations
import Primitives
import QueueModel
package import Settings
import Synchronization

package final class Checkup: DoctorChecks {
    package typealias Check = DoctorDocument.Check

    private enum Limit {
        static let routes = 20
        /// No further domain is begun after this time.
        static let lookups = Duration.seconds(30)
        /// Between the logins that readers cause. A few failures can lock a smart host's account.
        static let loginPause = Duration.seconds(3600)
    }

    private struct RouteTrial {
        let routes: [Settings.Route]
        let began = ContinuousClock.now
        let checks: Task<[Check], Never>
    }

    /// One route to try.
    private struct Target {
        var request = RouteCheckRequest()
        /// Nil: the MX hosts are tried.
        let route: Settings.Route?
        /// The domain of the request's sender; nil if the operator has no sending domain.
        var domain: String?
        /// The sender of the second trial.
        var login: String?

        init(to domain: String, by route: Settings.Route?) {
            self.request.to = domain
            self.route = route
        }
    }

    /// They begin with the first check.
    private static let threads = DedicatedThreads(count: 2)

    let providers: ProviderService
    let domains: DomainService
    /// The node's own resolver.
    let resolver: Networking.Resolver
    private let lastTrial = Mutex<RouteTrial?>(nil)

    package init(providers: ProviderService, domains: DomainService, resolver: Networking.Resolver)
    {
        self.resolver = resolver
        self.providers = providers
        self.domains = domains
    }

    package func machine(_ settings: Settings, mayRepeatLogins: Bool) async -> [Check] {
        let routes = Task { await self.wayOut(settings, mayRepeatLogins: mayRepeatLogins) }
        let found = await Self.threads.run { () -> [Check] in
            let config = ConfigCheck(settings, now: SystemClock.wallTime(), isNode: true)
            let loss = Volume.warning(for: settings.node.data).map {
                Check(.warning, "disk", $0.what, remedy: $0.remedy)
            }
            return config.checks(settings) + loss.asArray
        }
        return found + (await self.unusedPools(settings)) + (await routes.value)
    }

    /// Only a node can tell this, since commands and platforms give accounts their pools too.
    private func unusedPools(_ settings: Settings) async -> [Check] {
        // `senders` reports that the tables cannot be read.
        guard var used = try? await self.domains.poolsOfAccounts() else { return [] }
        used.formUnion(settings.accounts.map(\.options.pool) + [settings.defaultPool])
        used.formUnion(settings.pools.compactMap(\.overflow) + settings.routes.compactMap(\.pool))
        return settings.pools.filter { !used.contains($0.name) }.map {
            Check(
                .warning, "settings", "no account or [[route]] uses the pool \($0.name)",
                remedy: "name it in one, unless you keep it for queue move")
        }
    }

    // MARK: The way out.

    private func wayOut(_ settings: Settings, mayRepeatLogins: Bool) async -> [Check] {
        guard settings.delivery.enabled else { return [] }
        let mayRepeat = mayRepeatLogins || settings.nextHosts.allSatisfy(\.route.user.isEmpty)
        let (trial, isNew) = self.lastTrial.withLock { last -> (RouteTrial, Bool) in
            if !mayRepeat, let last, last.routes == settings.routes,
                ContinuousClock.now - last.began < Limit.loginPause
            {
                return (last, false)
            }
            let trial = RouteTrial(
                routes: settings.routes, checks: Task { await self.routes(settings) })
            last = trial
            return (trial, true)
        }
        let checks = await trial.checks.value
        if isNew { return checks }
        return checks.map { earlier in
            var check = earlier
            check.text +=
                " (this result is from the last hour; with the role operate, the check runs again)"
            return check
        }
    }

    private func routes(_ settings: Settings) async -> [Check] {
        let routes = settings.routes.filter { $0.scheme != .refuse && !$0.isDirect }
        var targets = await self.smartHosts(settings)
        let others = routes.filter { route in
            route.isByDomain && !route.isOnlyForMoves && !targets.contains { $0.route == route }
        }
        for route in others.suffix(max(0, Limit.routes - targets.count)) {
            let domain = route.domains.first ?? "*"
            let general = domain == "*" ? ImaginaryMessage.recipientDomain : domain
            targets.append(Target(to: general.replacing("*", with: "doctor"), by: route))
        }
        var gaps: [Check] = []
        if targets.count < routes.count {
            gaps.append(
                Check(
                    .warning, "route",
                    "\(routes.count - targets.count) of the routes were not tested",
                    remedy: "run posthouse check route ADDRESS, with --from, --account or --route"))
        }
        if settings.generalRoute?.isDirect != false {
            if let domain = await self.domainWithMX(settings) {
                targets.append(Target(to: domain, by: nil))
            } else {
                gaps.append(
                    Check(
                        .warning, "route",
                        "port 25 was not tested, since none of your domains leads to an MX host",
                        remedy: "run posthouse check route gmail.com"))
            }
        }
        let trials = targets.map { target in Task { await self.tryRoute(target) } }
        var checks: [Check] = []
        for trial in trials { checks += await trial.value }
        return checks + gaps
    }

    /// The routes that take the sending domains' mail to other people. Each is tried once.
    private func smartHosts(_ settings: Settings) async -> [Target] {
        // `senders` reports that the domains cannot be read.
        let own = (try? await self.operatorsNames()) ?? []
        let guess =
            ImaginaryMessage.domain(of: settings.generalRoute?.user ?? "")
            ?? ImaginaryMessage.domain(of: settings.delivery.postmaster) ?? settings.node.hostname
        var targets: [Target] = []
        for domain in own.isEmpty ? [guess] : own {
            let message = ImaginaryMessage(from: domain, settings)
            guard let route = message.route, route.namesHost, route.scheme != .lmtp,
                !targets.contains(where: { $0.route == route })
            else { continue }
            var target = Target(to: ImaginaryMessage.recipientDomain, by: route)
            target.request = message.request
            target.login = route.isByDomain ? message.login : nil
            target.domain = own.isEmpty ? nil : domain
            targets.append(target)
        }
        return targets
    }

    /// The postmaster's domain or a sending domain, if its mail leaves by MX.
    private func domainWithMX(_ settings: Settings) async -> String? {
        // `senders` reports that the domains cannot be read.
        let own = (try? await self.operatorsNames()) ?? []
        let postmaster = settings.delivery.postmaster.split(separator: "@").dropFirst().suffix(1)
        let local = settings.routedDomains + settings.relay.domains
        let names = (postmaster.map(String.init) + own).filter { !local.contains($0) }.prefix(3)
        return await Self.threads.run { () -> String? in
            // After a failed lookup the domain is tried, and the trial tells the cause.
            names.first { (try? DNSClient(settings).exchangers($0))?.isEmpty != true }
        }
    }

    private func tryRoute(_ target: Target) async -> [Check] {
        let request = target.request
        let envelope = request.recipient.map { " --from \(request.from ?? "") --rcpt \($0)" }
        let details = "posthouse check route \(request.to)\(envelope ?? "") shows the dialogue"
        do {
            let hosts = try await self.providers.checkRoute(request).hosts
            var takingLogin: [String] = []
            if hosts.contains(where: \.refusesEnvelope), let login = target.login,
                login != request.from
            {
                var second = request
                second.from = login
                takingLogin = try await self.providers.checkRoute(second).hosts.filter(\.works).map(
                    \.via)
            }
            return hosts.map { host in
                let isDirect = host.via == "mx"
                let text = "\(isDirect ? "the MX host of \(request.to)" : host.via): \(host.result)"
                if host.works { return Check(.ok, "route", text) }
                if takingLogin.contains(host.via) {
                    return Check(.warning, "route", text, remedy: Advice.sender.repair)
                }
                let step = host.repair(of: target.route, target.domain ?? "DOMAIN")
                // Without a sending domain, the refused sender is only a guess.
                let isGuess = target.domain == nil && host.refusesEnvelope
                return Check(
                    isGuess ? .warning : .error, "route", text, remedy: "\(step); \(details)")
            }
        } catch {
            return [Check(.unknown, "route", "\(request.to) was not tested", remedy: details)]
        }
    }

    // MARK: The sending domains.

    func ownDomains() async throws -> DomainsDocument {
        var query = DomainQuery()
        query.limit = DNSPlanQuery.domainsMax
        return try await self.domains.list(query, for: nil)
    }

    /// The first domains of the operator, and then those of its own accounts.
    func operatorsNames() async throws -> [String] {
        let ofAccounts = try await self.domains.accountDomainsToPlan(isConfined: false) { _ in true
        }
        return try await (self.ownDomains().domains + ofAccounts.ofOwnAccounts).map(\.domain)
    }

    package func senders(_ settings: Settings, _ all: SendersDocument) async -> DoctorDocument {
        var document = DoctorDocument()
        let nodes = SendingNodes(all)
        let incoming = Task { await self.sharedFindings(settings, nodes).map(\.withRemedy) }
        let ofAccounts = Task { await self.accountChecks(settings, nodes) }
        let deadline = SystemClock.bootTime() + Limit.lookups
        let remedy = "run posthouse check sender DOMAIN"
        do {
            let page = try await self.ownDomains()
            for name in page.domains.map(\.domain) where SystemClock.bootTime() < deadline {
                // This also lets the key sign at once, if its record has just been published.
                let domain = try await self.domains.show(name, for: nil, isConfined: false)
                let others = page.domains.filter { $0.domain != name }
                let checks = try await Self.threads.run { () throws -> [Check] in
                    SenderCheck(
                        domain: name, nodes: nodes, known: KnownDomains([domain] + others),
                        dns: try DNSClient(settings), isNode: true
                    ).findings(settings).map(\.withRemedy)
                }
                let seen = Set(document.checks.map { "\($0.text) \($0.publish ?? "")" })
                document.checks += checks.filter {
                    !seen.contains("\($0.text) \($0.publish ?? "")")
                }
                document.domains.append(name)
            }
            if page.domains.isEmpty {
                document.checks = [try await self.withoutDomain(settings)]
            } else if page.next != nil || document.domains.count < page.domains.count {
                let text = "only the first \(document.domains.count) domains are checked"
                document.checks.append(Check(.warning, "dkim", text, remedy: remedy))
            }
        } catch {
            let text = "the sending domains are not checked"
            document.checks.append(Check(.unknown, "dkim", text, remedy: remedy))
        }
        let received = await incoming.value.filter { new in
            !document.checks.contains { $0.text == new.text && $0.publish == new.publish }
        }
        document.checks += received + (await ofAccounts.value)
        return document
    }

    private func withoutDomain(_ settings: Settings) async throws -> Check {
        guard try await self.domains.rowsOfAccounts().isEmpty else {
            return Check(
                .warning, "dkim",
                "only accounts have sending domains, so other mail, such as bounces, is not signed",
                remedy: "if you send such mail to other servers, run posthouse domain add DOMAIN")
        }
        let isDirect = settings.generalRoute?.isDirect != false
        return Check(
            isDirect ? .error : .warning, "dkim",
            "you have no sending domain: your mail is not signed, and no DNS record is checked",
            remedy: "run posthouse setup DOMAIN" + (isDirect ? "" : ", unless the smart host signs")
        )
    }
}

extension Finding {
    var withRemedy: DoctorDocument.Check {
        var check = DoctorDocument.Check(self.level, self.check, self.text)
        guard self.level != .ok else { return check }
        check.publish = self.publish
        if let remedy {
            check.remedy = remedy
        } else if self.publish != nil {
            check.remedy = "publish this record:"
        } else if self.level == .unknown {
            check.remedy =
                "run posthouse doctor again; if the DNS still does not respond, check "
                + "/etc/resolv.conf and posthouse config get dns.servers"
        } else {
            check.remedy =
                "run posthouse dns for the records to publish, then posthouse domain check"
        }
        return check
    }
}
