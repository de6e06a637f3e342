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
import QueueModel
package import Settings

extension Checkup {
    /// What the reader of a plan may see; see `DNSPlanRequest`.
    struct Reader {
        var showsCluster = true
        var isConfined = false
    }

    /// A finding must be renewed before it lapses, so one check must not take much longer.
    private static let accountsTime = Duration.seconds(900)

    package func plan(
        _ request: DNSPlanRequest, _ settings: Settings, nodes: () async -> SendersDocument
    ) async throws -> DNSPlanDocument {
        let account = request.account
        let planned = try await self.domains.domainsToPlan(
            request.domain, for: account, and: request.scope, isConfined: request.isConfined)
        let isWhole = request.showsCluster && account == nil && request.domain == nil
        // Such a request has cost the account nothing of its allowance, so no node is asked.
        guard !planned.isEmpty || isWhole else { return DNSPlanDocument() }
        var senders = await nodes()
        if request.showsCluster, account == nil, planned.known.isEmpty,
            let name = planned.names.first
        {
            senders.accounts = try await self.accounts(with: name)
        }
        let sending = SendingNodes(senders)
        let reader = Reader(showsCluster: request.showsCluster, isConfined: request.isConfined)
        var own = try await self.planners(
            of: planned.names, known: planned.known, account: account, reader, settings, sending)
        own += try await self.planners(of: planned.ofOwnAccounts, reader, settings, sending)
        let customers = try await self.planners(of: planned.ofCustomers, reader, settings, sending)
        let incoming = isWhole ? IncomingPlanner(settings, nodes: sending) : nil
        let hosts = isWhole ? try await self.nodePlanner(settings, sending) : nil
        // A customer's dead name server must not use up the time of the other lookups.
        async let ofCustomers = self.records(of: customers, settings, isFresh: request.showsCluster)
        var plan = try await self.compute(settings, isFresh: request.showsCluster) { zone in
            let shared = (hosts?.entries(zone) ?? []) + (incoming?.entries(zone) ?? [])
            return DomainPlanner.plan(of: own, and: shared, zone)
        }
        plan.customerRecords = try await ofCustomers
        plan.isComplete = planned.isComplete && incoming?.isComplete != false
        return plan
    }

    private func records(of planners: [DomainPlanner], _ settings: Settings, isFresh: Bool)
        async throws -> [DNSPlanDocument.Record]
    {
        guard !planners.isEmpty else { return [] }
        return try await self.compute(settings, isFresh: isFresh) { zone in
            planners.flatMap { $0.records(zone) }
        }
    }

    /// The planners of one owner's domains.
    private func planners(
        of names: [String], known: [DomainDocument], account: String?, _ reader: Reader,
        _ settings: Settings, _ nodes: SendingNodes
    ) async throws -> [DomainPlanner] {
        var sending = nodes
        if let account {
            sending.pools = try await self.pools(of: account, settings)
            // The record of a dedicated pool's domain must not allow all other addresses.
            if sending.pools != Self.pools(from: "", settings) { sending.includeNames = [] }
        }
        let hasFiles = known.contains { !$0.files.isEmpty }
        let files = hasFiles ? await BlockingWork.run { KeyFiles(settings.dkim.keys) } : KeyFiles()
        let subdomains = try await self.domains.sharedSubdomains(of: account)
        return names.map { name -> DomainPlanner in
            var planner = DomainPlanner(
                name, account: account, settings, nodes: sending, known: known, files: files,
                showsCluster: reader.showsCluster, isConfined: reader.isConfined)
            planner.authors = [name] + (subdomains[name] ?? [])
            return planner
        }
    }

    /// The planners of domains that may belong to different accounts.
    func planners(
        of domains: [DomainDocument], _ reader: Reader, _ settings: Settings, _ nodes: SendingNodes
    ) async throws -> [DomainPlanner] {
        var all: [DomainPlanner] = []
        for domain in domains {
            all += try await self.planners(
                of: [domain.domain], known: [domain], account: domain.account, reader, settings,
                nodes)
        }
        return all
    }

    /// Returns nil if no account has a domain.
    private func nodePlanner(_ settings: Settings, _ nodes: SendingNodes) async throws
        -> NodePlanner?
    {
        guard try await !self.domains.rowsOfAccounts().isEmpty else { return nil }
        return NodePlanner(settings, nodes: nodes, domain: try await self.operatorsNames().first)
    }

    /// Checks the records that belong to no sending domain: of the nodes, and for incoming mail.
    func sharedFindings(_ settings: Settings, _ nodes: SendingNodes) async -> [Finding] {
        let planner = IncomingPlanner(settings, nodes: nodes)
        do {
            let hosts = try await self.nodePlanner(settings, nodes)
            guard !planner.isEmpty || hosts != nil else { return [] }
            let plan = try await self.compute(settings, isFresh: true) { zone in
                let entries = (hosts?.entries(zone) ?? []) + planner.entries(zone)
                return DomainPlanner.plan(of: [], and: entries, zone)
            }
            let rest = Finding(
                .warning, "mx",
                "only the first \(planner.domains.count) served domains are checked",
                remedy: "run posthouse dns DOMAIN")
            return plan.records.map { Finding($0) } + (planner.isComplete ? [] : [rest])
        } catch {
            let text = "the records of the nodes and of relay.domains are not checked"
            return [Finding(.unknown, "mx", text)]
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
        guard !settings.feedback.isOn, try await !self.domains.rowsOfAccounts().isEmpty else {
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
    func compute<Value>(
        _ settings: Settings, isFresh: Bool, within time: Duration = DNSClient.time,
        _ body: (Zone) -> Value
    )
        async throws -> Value
    {
        let fresh =
            isFresh ? try await BlockingWork.run { Result { try DNSClient(settings) } }.get() : nil
        defer { withExtendedLifetime(fresh) {} }
        return try await DNSClient.compute(
            with: fresh?.resolver ?? self.resolver,
            on: MultiThreadedEventLoopGroup.singleton.next(),
            within: time, body)
    }
}
