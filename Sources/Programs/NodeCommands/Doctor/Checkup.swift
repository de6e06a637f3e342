// Checkup.swift - runs `check config`, `check route` and `check sender` inside a node.
//
// Threads   those checks block, so they get threads that no mail needs.
// Never     connects to a host that neither the settings nor the operator's domains name.

package import API
import CommandIO
import Networking
package import Operations
import Primitives
package import Settings
import Synchronization
package import Tenants

package final class Checkup: DoctorChecks {
    package typealias Check = DoctorDocument.Check

    private enum Limit {
        static let domains = 20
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

    /// They begin with the first check.
    private static let threads = DedicatedThreads(count: 2)

    private let sites: SiteService
    private let domains: DomainService
    private let lastTrial = Mutex<RouteTrial?>(nil)

    package init(sites: SiteService, domains: DomainService) {
        self.sites = sites
        self.domains = domains
    }

    package func machine(_ layers: LayeredSettings, mayRepeatLogins: Bool) async -> [Check] {
        let settings = layers.settings
        let routes = Task { await self.wayOut(settings, mayRepeatLogins: mayRepeatLogins) }
        let found = await Self.threads.run { () -> [Check] in
            let config = ConfigCheck(layers, now: SystemClock.wallTime(), isNode: true)
            guard let loss = Volume.warning(for: settings.node.data) else {
                return config.checks(settings)
            }
            return config.checks(settings)
                + [Check(.warning, "disk", loss.what, remedy: loss.remedy)]
        }
        return found + (await routes.value)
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
            check.text += " (found in the last hour; with the role operate, it is tried anew)"
            return check
        }
    }

    private func routes(_ settings: Settings) async -> [Check] {
        let routes = settings.routes.filter { $0.scheme != .refuse && !$0.isDirect }
        let tried = routes.filter(\.isByDomain).suffix(Limit.routes)
        var targets = tried.compactMap(\.domains.first).map {
            $0 == "*" ? "doctor.invalid" : $0.replacing("*", with: "doctor")
        }
        var gaps: [Check] = []
        if tried.count < routes.count {
            gaps.append(
                Check(
                    .warning, "route", "\(routes.count - tried.count) of the routes are not tried",
                    remedy: "run posthouse check route ADDRESS, with --from or --account"))
        }
        if settings.generalRoute?.isDirect != false {
            if let domain = await self.domainWithMX(settings) {
                targets.append(domain)
            } else {
                gaps.append(
                    Check(
                        .warning, "route",
                        "port 25 is not tried, since none of your domains leads to an MX host",
                        remedy: "run posthouse check route with a recipient's domain"))
            }
        }
        let trials = targets.map { target in Task { await self.tryRoute(to: target) } }
        var checks: [Check] = []
        for trial in trials { checks += await trial.value }
        return checks + gaps
    }

    /// The postmaster's domain or a sending domain, if its mail leaves by MX.
    private func domainWithMX(_ settings: Settings) async -> String? {
        // `senders` reports that the domains cannot be read.
        let own = (try? await self.ownDomains())?.domains.map(\.domain) ?? []
        let postmaster = settings.delivery.postmaster.split(separator: "@").dropFirst().suffix(1)
        let local = settings.routedDomains + settings.relay.domains
        let names = (postmaster.map(String.init) + own).filter { !local.contains($0) }.prefix(3)
        return await Self.threads.run { () -> String? in
            // After a failed lookup the domain is tried, and the trial tells the cause.
            names.first { (try? DNSClient(settings).exchangers($0))?.isEmpty != true }
        }
    }

    private func tryRoute(to domain: String) async -> [Check] {
        var request = RouteCheckRequest()
        request.to = domain
        let details = "posthouse check route \(domain) shows the dialogue"
        do {
            return try await self.sites.checkRoute(request).hosts.map { host in
                let isDirect = host.via == "mx"
                let text = "\(isDirect ? "the MX host of \(domain)" : host.via): \(host.result)"
                if host.works { return Check(.ok, "route", text) }
                let step =
                    isDirect
                    ? "if outgoing port 25 is blocked, have it opened or use a smart host"
                    : "check the route's host, port, tls and password"
                return Check(.error, "route", text, remedy: "\(step); \(details)")
            }
        } catch {
            return [Check(.unknown, "route", "\(domain) is not tried", remedy: details)]
        }
    }

    // MARK: The sending domains.

    private func ownDomains() async throws -> DomainsDocument {
        var query = DomainQuery()
        query.limit = Limit.domains
        return try await self.domains.list(query, for: nil)
    }

    package func senders(_ settings: Settings, _ cluster: ClusterDocument) async -> DoctorDocument {
        var document = DoctorDocument()
        let nodes = SendingNodes(settings, cluster)
        let deadline = SystemClock.bootTime() + Limit.lookups
        let remedy = "run posthouse check sender DOMAIN"
        do {
            let page = try await self.ownDomains()
            for name in page.domains.map(\.domain) where SystemClock.bootTime() < deadline {
                // This also lets the key sign at once, if its record has just been published.
                let domain = try await self.domains.show(name, for: nil, isConfined: false)
                let parents = page.domains.filter { name.hasSuffix(".\($0.domain)") }
                let checks = try await Self.threads.run { () throws -> [Check] in
                    SenderCheck(
                        domain: name, nodes: nodes, known: KnownDomains([domain] + parents),
                        dns: try DNSClient(settings), isNode: true
                    ).findings([], settings).map(\.withRemedy)
                }
                let seen = Set(document.checks.map { "\($0.text) \($0.publish ?? "")" })
                document.checks += checks.filter {
                    !seen.contains("\($0.text) \($0.publish ?? "")")
                }
                document.domains.append(name)
            }
            if page.domains.isEmpty {
                document.checks = [Self.withoutDomain(settings)]
            } else if page.next != nil || document.domains.count < page.domains.count {
                let text = "only the first \(document.domains.count) domains are checked"
                document.checks.append(Check(.warning, "dkim", text, remedy: remedy))
            }
        } catch {
            let text = "the sending domains are not checked"
            document.checks.append(Check(.unknown, "dkim", text, remedy: remedy))
        }
        return document
    }

    private static func withoutDomain(_ settings: Settings) -> Check {
        let isDirect = settings.generalRoute?.isDirect != false
        return Check(
            isDirect ? .error : .warning, "dkim",
            "you have no sending domain: your mail is not signed, and no DNS record is checked",
            remedy: "run posthouse setup DOMAIN" + (isDirect ? "" : ", unless the smart host signs")
        )
    }
}

extension Finding {
    fileprivate var withRemedy: DoctorDocument.Check {
        var check = DoctorDocument.Check(self.level, self.check, self.text)
        guard self.level != .ok else { return check }
        check.publish = self.publish
        if let remedy {
            check.remedy = remedy
        } else if self.publish != nil {
            let isReverse = self.check == "ptr"
            check.remedy = isReverse ? "set this at your hosting company:" : "publish this record:"
        } else if self.level == .unknown, self.check != "nodes" {
            check.remedy = "repeat this; if it stays, check dns.servers or /etc/resolv.conf"
        } else if ["ehlo", "ptr", "nodes"].contains(self.check) {
            check.remedy =
                "give each node's host name an A record with its public address; "
                + "posthouse check sender takes --from"
        } else {
            check.remedy = "correct that as Docs/Guides/DKIM.md says"
        }
        return check
    }
}
