// DeliveryLoop+TLSPolicy.swift - decides which TLS each host of a destination must have.
//
// Order     1 The operator's override. 2 `TLS-Required: No`. 3 The domain's policies. On a route,
//           only an override's demand for TLS applies; see TLSOverrides.

import MailPolicy
import NIOCore
import Networking
import SMTP
import Settings

extension TLSLevel {
    init(_ setting: Settings.Route.TLS) {
        self =
            switch setting {
            case .none: .none
            case .may: .may
            case .encrypt: .encrypt
            case .verify: .verify
            }
    }
}

extension DeliveryLoop {
    private func tlsOverride(for domain: String) -> Settings.TLSOverride? {
        self.routing.table.tlsOverrides.rule(for: domain, at: SystemClock.wallTime())
    }

    func prepareTLSPolicy(for destination: Destination) {
        guard self.routing.followsTLSPolicies, !destination.key.waivesTLSPolicy,
            case .domain(let domain, _) = destination.target,
            self.tlsOverride(for: domain) == nil
        else { return }
        self.policies?.prepare(for: domain)
    }

    /// Gives each host of `result` its requirement. `done` is called once, on the loop.
    func applyTLSPolicy(
        to result: HostPlanResult, for destination: Destination,
        _ done: @escaping (HostPlanResult) -> Void
    ) {
        let least = destination.hostOptions.tls
        let trusted = self.trustedWithLogin(result, for: destination)
        self.findRequirements(of: trusted, for: destination) { result in
            guard least == .encrypt || least == .verify, case .hosts(var hosts) = result else {
                return done(result)
            }
            // No policy or waiver lowers the TLS that moved mail has brought along.
            for i in hosts.indices
            where hosts[i].tls?.level != .verify && hosts[i].tls?.level != least {
                hosts[i].tls = nil
            }
            done(.hosts(hosts))
        }
    }

    /// Leaves out the MX hosts that must not get the route's login.
    private func trustedWithLogin(_ result: HostPlanResult, for destination: Destination)
        -> HostPlanResult
    {
        guard let route = destination.host.hop?.settings, route.keepsLoginInDomain,
            case .hosts(let hosts) = result, let first = hosts.first
        else { return result }
        let domain = route.via.host.lowercased()
        let inside = hosts.filter { ".\($0.name.lowercased())".hasSuffix(".\(domain)") }
        guard inside.isEmpty else { return .hosts(inside) }
        let text = "the MX host \(first.name) gets no login, because it is outside \(domain)"
        self.trial?.verificationFailed(text)
        return .deferred(Reply(451, EnhancedCode(4, 7, 5), "\(text); name it in via"))
    }

    private func findRequirements(
        of result: HostPlanResult, for destination: Destination,
        _ done: @escaping (HostPlanResult) -> Void
    ) {
        guard case .hosts(var hosts) = result else { return done(result) }
        if destination.host.hop?.settings.followsTLSOverrides == true,
            let rule = self.tlsOverride(for: destination.domain), rule.demandsTLS
        {
            for i in hosts.indices { hosts[i].tls = .override(TLSLevel(rule.tls)) }
            return done(.hosts(hosts))
        }
        guard case .domain(let domain, _) = destination.target else { return done(result) }
        let level = self.tlsOverride(for: domain).map { TLSLevel($0.tls) }
        if level != nil || destination.key.waivesTLSPolicy {
            for i in hosts.indices { hosts[i].tls = level.map { .override($0) } ?? .waived }
            return done(.hosts(hosts))
        }
        guard self.routing.followsTLSPolicies, let policies = self.policies else {
            return done(result)
        }
        let answer = NIOLoopBound(done, eventLoop: self.loop)
        Task(executorPreference: policies.executor) { [hosts, loop = self.loop] in
            let result = await policies.apply(to: hosts, of: domain)
            loop.execute { answer.value(result) }
        }
    }
}
