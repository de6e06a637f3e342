// SendingNodes.swift - the EHLO names and source addresses of all nodes, for `check sender`.
//
// Takes     the settings; in a cluster also a node's status, since any node may deliver any mail.
// Gives     the nodes that deliver, and a finding if some are not known.

import API
import CLI
import CommandIO
import Primitives
import Settings

struct SendingNodes {
    struct Node {
        var name: String
        var helo: String
        /// Empty: it sends from the addresses of `helo`.
        var sources: [IPAddress]
    }

    let own: Node
    private(set) var all: [Node]
    /// Why `all` may lack nodes.
    private(set) var gap: Finding?

    init(_ settings: Settings, _ cluster: ClusterDocument?) {
        let helo = settings.delivery.helo.isEmpty ? settings.node.hostname : settings.delivery.helo
        self.own = Node(
            name: settings.node.name, helo: helo,
            sources: settings.delivery.source.compactMap { IPAddress($0) })
        self.all = [self.own]
        if let cluster { self.use(cluster.nodes, delivers: settings.delivery.enabled) }
    }

    init(_ settings: Settings, config: String?, _ server: AdminAddress, _ terminal: Terminal) {
        self.init(settings, nil)
        guard settings.isClustered || server.server != nil else { return }
        do throws(CommandFailure) {
            let answer = try server.client(terminal, config: config).call(API.clusterStatus)
            self.use(answer.value.nodes, delivers: settings.delivery.enabled)
        } catch {
            self.gap = Self.gap("the other nodes are not checked: \(error.message)")
        }
    }

    /// This node counts as its file says, so that a change can be checked before the reload.
    private mutating func use(_ nodes: [ClusterDocument.Node], delivers: Bool) {
        let others = nodes.filter { $0.name != self.own.name }
        self.all =
            (delivers ? [self.own] : [])
            + others.compactMap { node in
                guard let sending = node.sending, sending.delivers else { return nil }
                return Node(
                    name: node.name, helo: sending.helo,
                    sources: sending.sources.compactMap { IPAddress($0) })
            }
        let silent = others.filter { $0.sending == nil }.map(\.name)
        guard !silent.isEmpty else { return }
        self.gap = Self.gap(
            "\(silent.joined(separator: ", ")) not checked: down, or the upgrade is not finalized")
    }

    private static func gap(_ text: String) -> Finding {
        Finding(.unknown, "nodes", "\(text); or give --from for each address of each node")
    }
}
