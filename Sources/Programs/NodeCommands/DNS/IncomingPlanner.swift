// IncomingPlanner.swift - the part of the DNS plan that concerns incoming and forwarded mail.
//
// Gives     the MX records of the served domains, and the records of the forwarding domain.
// See       DNSPlanning/ServedDomain.swift, which decides.

import API
import DNSPlanning
import Primitives
import Settings

struct IncomingPlanner: Sendable {
    /// These are the first served domains. Patterns and internal names have no MX records.
    let domains: [String]
    let isComplete: Bool
    private let nodes: SendingNodes
    private let isListening: Bool
    private let bouncePath: BouncePath
    /// This is nil if forwarded mail keeps its sender, or if only one domain is asked about.
    private var forwardingDomain: String?

    /// - Parameter only: the one domain to check, if it is served.
    init(_ settings: Settings, nodes: SendingNodes, only: String? = nil) {
        let limit = DNSPlanQuery.domainsMax
        let relay = settings.relay
        var all: [String] = []
        if let only {
            let isListed = relay.domains.contains {
                $0 == only || $0.hasPrefix("*.") && only.hasSuffix($0.dropFirst())
            }
            if isListed { all = [only] }
            if case .found = settings.lookups.find(only, in: relay.domainTables, for: .domains) {
                all = [only]
            }
        } else {
            all = relay.domains + settings.lookups.domains(in: relay.domainTables, limit: limit + 1)
            let forwarding = settings.feedback.domainOfForwardedMail
            if !forwarding.isEmpty, settings.generalRoute?.isDirect != false {
                self.forwardingDomain = forwarding
            }
        }
        let isListening = settings.listeners.contains {
            $0.mode == .relay
                && ($0.proxyProtocol || !$0.isOnLoopback)
        }
        var seen: Set<String> = [settings.node.hostname]
        // A machine's own name needs no MX record, but the operator may ask about it.
        if only != nil { seen = [] }
        all = all.filter {
            !$0.contains("*") && Settings.isPublic(hostname: $0) && seen.insert($0).inserted
        }
        self.domains = Array(all.prefix(limit))
        self.isComplete = all.count <= limit
        self.nodes = nodes
        self.isListening = isListening
        self.bouncePath = BouncePath(settings.listeners)
    }

    var isEmpty: Bool { self.domains.isEmpty && self.forwardingDomain == nil }

    func entries(_ zone: Zone) -> [DNSPlan.Entry] {
        let receivers = self.nodes.receivers
        let served = self.domains.flatMap {
            ServedDomain($0, nodes: receivers, isListening: self.isListening, zone).entries
        }
        guard let domain = self.forwardingDomain else { return served }
        var mail = DNSPlan.Mail(domain: domain)
        mail.returnDomain = domain
        mail.bouncePath = self.bouncePath
        let sources = self.nodes.sources(for: domain, zone)
        return served + DNSPlan(mail, from: sources, zone).returnEntries
    }
}
