// DeliveryLoop+TLSPolicy.swift - who decides about TLS for mail without a route.
//
// Order     1 The operator's override. 2 `TLS-Required: No`. 3 The domain's policies.

import NIOCore
import Networking
import Primitives
import SMTP
import Settings

struct TLSOverrides: Sendable {
    private let rows: [(domains: DomainPatterns, rule: Settings.TLSOverride)]

    init(_ rules: [Settings.TLSOverride]) {
        self.rows = rules.map { (DomainPatterns($0.domains), $0) }
    }

    func level(for domain: String, at now: WallTime) -> TLSLevel? {
        self.rows.first { $0.domains.pattern(of: domain) != nil && !$0.rule.hasEnded(at: now) }
            .map { TLSLevel($0.rule.tls) }
    }
}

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
    func prepareTLSPolicy(for destination: Destination) {
        guard self.routing.followsTLSPolicies, !destination.key.waivesTLSPolicy,
            case .domain(let domain, _) = destination.target,
            self.routing.tlsOverrides.level(for: domain, at: SystemClock.wallTime()) == nil
        else { return }
        self.policies?.prepare(for: domain)
    }

    /// Gives each host of `result` its requirement. `done` is called once, on the loop.
    func applyTLSPolicy(
        to result: HostPlanResult, for destination: Destination,
        _ done: @escaping (HostPlanResult) -> Void
    ) {
        guard case .hosts(var hosts) = result, case .domain(let domain, _) = destination.target
        else { return done(result) }
        let level = self.routing.tlsOverrides.level(for: domain, at: SystemClock.wallTime())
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
