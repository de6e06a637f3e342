// SendingNodes.swift - the nodes that deliver mail, as the DNS plan takes them.
//
// Takes     what each node says about itself. Any node may deliver any mail, so all of them count.
// Gives     their names and addresses, and the reason if some nodes are not known.

import API
import CLI
import CommandIO
import DNSPlanning
import Operations
import Primitives
import Settings

struct SendingNodes: Sendable {
    private var described: [SendersDocument.Node]
    /// Why `described` may lack nodes.
    private var silence: String?
    /// The accounts that have added the domain that was asked about.
    private(set) var accounts: [String] = []
    /// See `DNSPlan.Mail.includeNames`.
    var includeNames: [String]
    /// The addresses of `--from`, which replace all others.
    var given: [IPAddress] = []
    /// Only the addresses of these pools count; nil: all do.
    var pools: [String]?
    /// The public addresses that this command has just replaced.
    var former: [IPAddress] = []

    init(_ document: SendersDocument) {
        self.described = document.nodes
        self.accounts = document.accounts
        self.includeNames = document.includeNames
        guard !document.silent.isEmpty else { return }
        let names = document.silent.joined(separator: ", ")
        self.silence = "\(names) not checked: down"
    }

    /// For a command. This node counts as its files say, so that a change can be checked before
    /// the node has read it.
    ///
    /// - Parameter isAlone: there are no other nodes, so no node needs to answer.
    init(
        _ settings: Settings, domain: String, isAlone: Bool,
        _ client: () throws(CommandFailure) -> AdminClient
    ) {
        do {
            self.init(try Self.ask(client(), domain))
        } catch {
            self.init(SendersDocument())
            if !isAlone { self.silence = "the other nodes are not checked: \(error.message)" }
        }
        let own = SendersDocument.Node(settings)
        self.described = [own] + self.described.filter { $0.name != own.name }
    }

    private static func ask(_ client: AdminClient, _ domain: String) throws(CommandFailure)
        -> SendersDocument
    {
        var query = SendersQuery()
        query.domain = domain
        return try client.call(API.senders, query: query).value
    }

    func sources(for domain: String, _ zone: Zone) -> SendingSources {
        guard !self.given.isEmpty else {
            var sources = SendingSources(self.nodes, silent: self.silence, domain: domain, zone)
            sources.former = Set(self.former).subtracting(sources.addresses)
            return sources
        }
        let nodes =
            self.nodes + self.described.prefix(1).map { .init(name: $0.name, helo: $0.helo) }
        let owners = self.given.compactMap { address -> SendingSources.Node? in
            var owner =
                nodes.first { ($0.stated + $0.local).contains(address) }
                // After a failed lookup, the plan reports the failure for the first node's name.
                ?? nodes.first { (try? zone.addresses($0.helo))?.contains(address) == true }
                ?? nodes.first
            owner?.stated = [address]
            return owner
        }
        return SendingSources(owners, domain: domain, zone)
    }

    /// Every node can receive mail, at any of its addresses, even if it delivers none.
    var receivers: [SendingSources.Node] {
        self.described.map { described in
            var node = SendingSources.Node(name: described.name, helo: described.helo)
            node.local = described.interfaces.compactMap { IPAddress($0) }
            node.stated = (described.publicAddresses + described.sources).compactMap {
                IPAddress($0)
            }
            return node
        }
    }

    private var nodes: [SendingSources.Node] {
        let delivering = self.described.filter(\.delivers)
        let hasPools = delivering.contains { !$0.pools.isEmpty }
        let interfaces = Set(delivering.flatMap(\.interfaces))
        var claimed: Set<String> = []
        return delivering.compactMap { described in
            var node = SendingSources.Node(name: described.name, helo: described.helo)
            node.local = described.interfaces.compactMap { IPAddress($0) }
            node.routed = described.routedAddresses.compactMap { IPAddress($0) }
            node.usesIPv6 = described.usesIPv6
            node.isPooled = hasPools
            // A node lists the addresses of other nodes' interfaces too, and those of proxies.
            let pooled = described.pools.filter { self.pools?.contains($0.name) != false }
                .flatMap(\.addresses)
                .filter { described.interfaces.contains($0) || !interfaces.contains($0) }
                .filter { claimed.insert($0).inserted }
            node.stated = (described.pools.isEmpty ? described.sources : pooled).compactMap {
                IPAddress($0)
            }
            if hasPools, node.stated.isEmpty { return nil }
            return Self.translated(node, to: described.publicAddresses.compactMap { IPAddress($0) })
        }
    }

    /// The node as receivers see it through NAT.
    private static func translated(_ inner: SendingSources.Node, to outer: [IPAddress])
        -> SendingSources.Node
    {
        guard !outer.isEmpty else { return inner }
        var node = inner
        let open = inner.stated.filter { !$0.isPrivate }
        if inner.isPooled {
            node.stated = open + (open.count < inner.stated.count ? outer : [])
        } else {
            // NAT usually translates only IPv4.
            let own = inner.stated.isEmpty ? inner.systemSources : open
            let v6 = own.filter { !$0.isV4 && !$0.isPrivate && !$0.isLoopback }
            node.stated = outer + (outer.allSatisfy(\.isV4) ? v6.prefix(1) : [])
        }
        return node
    }
}
