// DifferenceNotes.swift - status notes on routes, users, keys and webhooks that not all nodes have.
//
// See       Docs/Guides/Configure.md, "Apply settings".

import Cluster
import Primitives

extension Differences {
    /// Keys that one note names.
    private static let keysMax = 3

    func notes(at own: NodeName) -> [StatusReason] {
        func note(
            _ label: StatusReason.Label, _ what: String, _ peers: [NodeName], _ remedy: String
        ) -> [StatusReason] {
            guard !peers.isEmpty else { return [] }
            let sentence =
                "the \(what) of \(peers.joined(separator: ", ")) differ from those of \(own)"
            return [
                StatusReason(label, on: peers.count == 1 ? peers[0] : nil, sentence, remedy: remedy)
            ]
        }
        let routes =
            "any node may deliver any mail: give all the same [[route]] tables and reload; "
            + "[[site]], [[pool]], [[account]] and delivery.cells count too"
        let users =
            "copy one node's file of relay.users to the others and reload, or let the cluster keep "
            + "them: posthouse config adopt"
        return note(.routesDiffer, "routes", self.routes, routes)
            + note(.usersDiffer, "users", self.users, users) + self.soleKeys.map(Self.note(onSole:))
            + self.winningKeys.map(Self.note(onWinning:))
            + Set(self.webhooks.flatMap(\.names)).sorted().compactMap(self.note(onWebhook:))
    }

    /// Only the leader sends events, and any voter may be the next one.
    private func note(onWebhook name: String) -> StatusReason? {
        let lacking = self.webhooks.filter { !$0.names.contains(name) }.map(\.node)
        guard !lacking.isEmpty else { return nil }
        let nodes = lacking.joined(separator: ", ")
        let remedy = "give \(nodes) that [[webhook]], or take it from all nodes; then reload"
        if let leader, lacking.contains(leader) {
            return StatusReason(
                .webhookMissing, on: leader,
                "webhook \(name) gets no events: the leader \(leader) does not have it",
                remedy: remedy)
        }
        return StatusReason(
            .webhooksDiffer, on: lacking.count == 1 ? lacking[0] : nil,
            "webhook \(name) is missing on \(nodes): its events wait while such a node leads",
            remedy: remedy)
    }

    private static func list(_ keys: NodeDKIMKeys) -> String {
        let rest = keys.names.count - Self.keysMax
        return keys.names.prefix(Self.keysMax).joined(separator: ", ")
            + (rest > 0 ? " and \(rest) more" : "")
    }

    private static func note(onSole keys: NodeDKIMKeys) -> StatusReason {
        StatusReason(
            .soleDKIMKey, on: keys.node,
            "only \(keys.node) has the DKIM key \(Self.list(keys)): "
                + "such mail waits while \(keys.node) is down",
            remedy: "run posthouse config adopt on \(keys.node), or copy its key files to a "
                + "second node with rsync -a")
    }

    private static func note(onWinning keys: NodeDKIMKeys) -> StatusReason {
        StatusReason(
            .dkimFileWins, on: keys.node,
            "the DKIM key file \(Self.list(keys)) of \(keys.node) wins over the cluster's keys",
            remedy: "delete the file, or run posthouse config adopt on \(keys.node)")
    }
}
