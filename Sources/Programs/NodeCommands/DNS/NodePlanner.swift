// NodePlanner.swift - the part of the DNS plan that the mail of all accounts depends on.
//
// Problem   the plan of an account's domain names no node, and the operator may have no domain. The
//           nodes' records must be checked all the same, since every account's mail needs them.
// Gives     the A, AAAA and PTR records of the sending addresses, and those of the return domain.

import DKIM
import DNSPlanning
import Primitives
import Settings

struct NodePlanner: Sendable {
    private var mail: DNSPlan.Mail
    private let nodes: SendingNodes

    /// - Parameter domain: one of the operator's domains, in which the advice proposes host names.
    init(_ settings: Settings, nodes: SendingNodes, domain: String?) {
        let hostname = settings.node.hostname
        let ofHost =
            Settings.isPublic(hostname: hostname) ? PublicSuffixes.organization(of: hostname) : nil
        self.nodes = nodes
        self.mail = ImaginaryMessage(from: domain ?? ofHost ?? "DOMAIN", settings).mail(keys: [])
        // A route may deliver only some accounts' mail directly.
        guard settings.routes.flatMap({ [$0] + $0.fallbacks }).contains(where: \.isDirect) else {
            return
        }
        self.mail.isDirect = true
        self.mail.showsNodes = true
        if settings.feedback.isOn { self.mail.returnDomain = settings.feedback.domain }
    }

    func entries(_ zone: Zone) -> [DNSPlan.Entry] {
        guard self.mail.showsNodes else { return [] }
        let sources = self.nodes.sources(for: self.mail.domain, zone)
        return DNSPlan(self.mail, from: sources, zone).clusterEntries
    }
}
