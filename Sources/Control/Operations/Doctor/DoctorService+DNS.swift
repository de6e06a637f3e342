// DoctorService+DNS.swift - gathers the names and addresses that all nodes send with.
//
// Format    a peer answers `doctor.sender` with a node of a `SendersDocument` as JSON. For a peer
//           that does not, its last answer stands. Otherwise the status says what is known.
// See       DNSPlanning/DNSPlan.swift, which makes the DNS plan from them.

package import API
import Cluster
import Networking
import Primitives
package import QueueModel
package import Settings
import Synchronization

extension PeerTopic {
    fileprivate static let describeSender = PeerTopic("doctor.sender")
}

extension SendersDocument.Node {
    /// This machine, as these settings make it send.
    package init(_ settings: Settings) {
        self.init()
        let delivery = settings.delivery
        self.name = settings.node.name
        self.delivers = delivery.enabled
        self.helo = (delivery.helo.isEmpty ? settings.node.hostname : delivery.helo).lowercased()
        self.sources = delivery.source
        self.publicAddresses = delivery.publicAddresses
        self.pools = settings.poolsWithOwnAddresses.map { own in
            var pool = SendersDocument.Pool()
            pool.name = own.name
            pool.addresses = own.publicAddresses
            return pool
        }
        self.interfaces = (Interfaces.addresses ?? []).map(\.description)
        self.routedAddresses = Interfaces.routedAddresses.map(\.description)
        self.usesIPv6 = delivery.ipv6
    }
}

extension DoctorService {
    func serveSender() {
        self.node.serve(.describeSender) { request in
            guard await self.node.isFromMember(request) else {
                return []
            }
            return SendersDocument.Node(await self.config.settings).json.bytes
        }
    }

    func senders(_ settings: Settings, _ cluster: ClusterDocument) async -> SendersDocument {
        var described = [settings.node.name: SendersDocument.Node(settings)]
        for (name, answer) in await self.node.askMembers(.describeSender, []) {
            // An answer that cannot be read counts as none.
            guard let json = try? JSON.parse(answer.get()) else { continue }
            described[name] = SendersDocument.Node(reading: json)
        }
        var document = SendersDocument()
        let last = self.lastSenders.withLock { $0 }
        for node in cluster.nodes where described[node.name] == nil {
            let helo = node.sending?.helo.lowercased()
            if let known = last[node.name], !known.interfaces.isEmpty, known.helo == helo {
                described[node.name] = known
                continue
            }
            described[node.name] = SendersDocument.Node(node)
            if node.sending == nil { document.silent.append(node.name) }
        }
        self.lastSenders.withLock { [described] in $0 = described }
        // `try?`: without the names, a plan proposes the addresses themselves.
        document.includeNames = (try? await self.attachedChecks().includeNames(settings)) ?? []
        document.nodes = described.values.sorted { $0.name < $1.name }
        return document
    }

    private func senders(_ settings: Settings) async -> SendersDocument {
        await self.senders(settings, await self.status.status().document)
    }

    func senders(_ query: SendersQuery) async throws -> SendersDocument {
        let checks = try self.attachedChecks()
        let settings = await self.config.settings
        var document = await self.senders(settings)
        if let domain = query.domain { document.accounts = try await checks.accounts(with: domain) }
        return document
    }

    func plan(_ request: DNSPlanRequest) async throws -> DNSPlanDocument {
        let settings = await self.config.settings
        return try await self.attachedChecks().plan(request, settings) {
            await self.senders(settings)
        }
    }

    /// Checks only the domains of one account, so their faults fail the check.
    func run(for account: String) async throws -> DoctorDocument {
        let request = DNSPlanRequest(
            domain: nil, account: account, scope: nil, isConfined: false, showsCluster: true)
        let plan = try await self.plan(request)
        var document = DoctorDocument(checks: try self.attachedChecks().checks(in: plan))
        document.domains = plan.domains
        return document
    }

    /// Adds the plan that the cluster will have once this machine runs as a member.
    func addPlan(with machine: SendersDocument.Node, to answer: inout JoinAnswer) async {
        let settings = await self.config.settings
        answer.deliversDirectly = settings.generalRoute?.isDirect != false
        // The machine does not have the cluster's settings yet.
        var joining = machine
        joining.usesIPv6 = machine.usesIPv6 && settings.delivery.ipv6
        if machine.pools.isEmpty { joining.pools = SendersDocument.Node(settings).pools }
        let request = DNSPlanRequest(
            domain: nil, account: nil, scope: nil, isConfined: false, showsCluster: true)
        // Without a plan, the machine says in general what it needs.
        answer.plan = try? await self.attachedChecks().plan(request, settings) { [joining] in
            var all = await self.senders(settings)
            all.silent.removeAll { $0 == joining.name }
            all.nodes = all.nodes.filter { $0.name != joining.name } + [joining]
            return all
        }
    }
}

/// Whose plan is asked for, and what the caller may see.
package struct DNSPlanRequest: Sendable {
    /// Nil: the owner's first domains.
    package let domain: String?
    /// Nil: the operator's domains.
    package let account: String?
    /// The accounts whose domains the plan covers too.
    package let scope: AccountScope?
    /// The account itself asks, so its allowance of lookups counts.
    package let isConfined: Bool
    /// The plan may name nodes, and has their records.
    package let showsCluster: Bool
}
