// Checkup+DNS.swift - makes the DNS plan inside a node, and judges the node's own records.
//
// Threads   no thread waits for a name server here, so accounts cannot delay each other.

package import API
import DKIM
import DNSPlanning
import Management
import NIOPosix
import Networking
import NodeAPI
package import Operations
import Primitives
package import Settings

extension Checkup {
    /// A finding must be renewed before it lapses, so one check must not take much longer.
    private static let accountsTime = Duration.seconds(900)

    package func plan(
        _ request: DNSPlanRequest, _ settings: Settings, nodes: () async -> SendersDocument
    ) async throws -> DNSPlanDocument {
        let account = request.account
        let (names, known) = try await self.domains.domainsToPlan(
            request.domain, for: account, isConfined: request.isConfined)
        let isWhole = request.showsCluster && account == nil && request.domain == nil
        // Such a request has cost the account nothing of its allowance, so no node is asked.
        guard !names.isEmpty || isWhole else { return DNSPlanDocument() }
        var senders = await nodes()
        if request.showsCluster, account == nil, known.domains.isEmpty, let name = names.first {
            senders.accounts = try await self.accounts(with: name)
        }
        var sending = SendingNodes(senders)
        if let account {
            sending.pools = try await self.pools(of: account, settings)
            // The record of a dedicated pool's domain must not allow all other addresses.
            if sending.pools != Self.pools(from: "", settings) { sending.includeNames = [] }
        }
        let hasFiles = known.domains.contains { !$0.files.isEmpty }
        let files = hasFiles ? await BlockingWork.run { KeyFiles(settings.dkim.keys) } : KeyFiles()
        let subdomains = try await self.domains.sharedSubdomains(of: account)
        let planners = names.map { name -> DomainPlanner in
            var planner = DomainPlanner(
                name, account: account, settings, nodes: sending, known: known.domains,
                files: files,
                showsCluster: request.showsCluster, isConfined: request.isConfined)
            planner.authors = [name] + (subdomains[name] ?? [])
            return planner
        }
        let incoming = isWhole ? IncomingPlanner(settings, nodes: sending) : nil
        var plan = try await self.compute(settings, isFresh: request.showsCluster) {
            DomainPlanner.plan(of: planners, and: incoming, $0)
        }
        plan.isComplete = known.next == nil && incoming?.isComplete != false
        return plan
    }

    /// Checks the records of the domains that receive mail.
    func incoming(_ settings: Settings, _ nodes: SendingNodes) async -> [Finding] {
        let planner = IncomingPlanner(settings, nodes: nodes)
        guard !planner.isEmpty else { return [] }
        do {
            let plan = try await self.compute(settings, isFresh: true) {
                DomainPlanner.plan(of: [], and: planner, $0)
            }
            let rest = Finding(
                .warning, "mx",
                "only the first \(planner.domains.count) served domains are checked",
                remedy: "run posthouse dns DOMAIN")
            return plan.records.map { Finding($0) } + (planner.isComplete ? [] : [rest])
        } catch {
            return [Finding(.unknown, "mx", "the MX records of relay.domains are not checked")]
        }
    }

    /// The pools from which an account's or a platform's mail may leave.
    func pools(of account: String, _ settings: Settings) async throws -> [String] {
        let shared = try await self.domains.pools(ofPlatform: account)
        return (shared ?? [self.providers.pool(of: account)]).flatMap {
            Self.pools(from: $0, settings)
        }
    }

    /// A pool, and the pools to which its mail overflows.
    private static func pools(from first: String, _ settings: Settings) -> [String] {
        let isKnown = settings.pools.contains { $0.name == first }
        let chain = sequence(first: isKnown ? first : settings.defaultPool) { name in
            settings.pools.first { $0.name == name }?.overflow
        }
        return Array(chain.prefix(settings.pools.count))
    }

    package func accounts(with domain: String) async throws -> [String] {
        try await self.domains.accounts(with: domain)
    }

    package func includeNames(_ settings: Settings) async throws -> [String] {
        guard !settings.feedback.isOn, try await self.domains.hasDomainsOfAccounts() else {
            return []
        }
        // The domain of the nodes' names is the likeliest to stay.
        let domains = try await self.ownDomains().domains.map(\.domain)
        let usual = domains.filter { ".\(settings.node.hostname)".hasSuffix(".\($0)") }
        return (usual + domains).withoutDuplicates.map(DNSPlan.includeName(in:))
    }

    package func ownRecords(
        _ settings: Settings, _ all: SendersDocument, former: [OwnRecordCheck: String]
    ) async throws -> [(check: OwnRecordCheck, problem: String?)] {
        let nodes = SendingNodes(all)
        let own = SendersDocument.Node(settings)
        let stated = own.pools.isEmpty ? own.sources : own.pools.flatMap(\.addresses)
        // With return addresses, one SPF record decides for nearly all mail.
        let returning = settings.feedback.isOn ? settings.feedback.domain : nil
        let domains = try await self.ownDomains().domains.map(\.domain)
        let checked = returning.map { [$0] } ?? domains
        let subjects: [String?] = [nil] + checked
        var (problems, undecided) = try await self.compute(settings, isFresh: true) { zone in
            let standing = NodeStanding(of: own.name, among: nodes.sources(for: "", zone), zone)
            let undecided = subjects.filter(standing.isUndecided)
            return (standing.problems(forSPFOf: checked), Set(undecided))
        }
        let records = try await self.accountRecords(settings, nodes, within: Self.accountsTime)
        problems += Self.problems(in: records, of: own.name)
        undecided.formUnion(records.filter { $0.forbidden == nil }.map(\.domain))
        let isTranslated = own.pools.isEmpty && !own.publicAddresses.isEmpty
        let sources: [String?] = stated.isEmpty ? [nil] : stated
        let senders: [String?] =
            [nil] + (returning == nil ? (domains + records.map(\.domain)).withoutDuplicates : [])
        return sources.flatMap { source -> [(check: OwnRecordCheck, problem: String?)] in
            // Behind NAT, the address that receivers see stands for the node's private ones.
            let address = source.flatMap { IPAddress($0) }.flatMap {
                $0.isPrivate || $0.isV4 && isTranslated ? nil : $0
            }
            let its = problems.filter { address == nil || $0.address == address }
            return senders.map { sender -> (check: OwnRecordCheck, problem: String?) in
                let problem = its.first { ($0.domain == returning ? nil : $0.domain) == sender }
                // After a failed lookup, the last result stays in force.
                let isOpen =
                    undecided.contains(sender) || sender == nil && undecided.contains(returning)
                let check = OwnRecordCheck(source: source, senderDomain: sender)
                let text = problem.map { "\($0.text); posthouse dns prints the records" }
                return (check, text ?? (isOpen ? former[check] : nil))
            }
        }
    }

    /// - Parameter isFresh: do not use the node's cache, since a record may just have changed.
    func compute<Value>(_ settings: Settings, isFresh: Bool, _ body: (Zone) -> Value)
        async throws -> Value
    {
        let fresh =
            isFresh ? try await BlockingWork.run { Result { try DNSClient(settings) } }.get() : nil
        defer { withExtendedLifetime(fresh) {} }
        return try await DNSClient.compute(
            with: fresh?.resolver ?? self.resolver,
            on: MultiThreadedEventLoopGroup.singleton.next(),
            body)
    }
}
