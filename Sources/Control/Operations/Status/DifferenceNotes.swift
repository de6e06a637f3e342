// DifferenceNotes.swift - status notes on settings, users and keys that not all nodes have.
//
// See       Docs/Guides/Configure.md, "Apply settings".

import Cluster
import NodeAPI
import Primitives

extension Differences {
    /// Keys that one note names.
    private static let keysMax = 3
    private static let retentionNotesMax = 12

    func notes(at own: NodeName) -> [StatusReason] {
        func note(_ label: ProblemKind, _ what: String, _ peers: [NodeName]) -> [StatusReason] {
            guard !peers.isEmpty else { return [] }
            let sentence =
                "the \(what) of \(peers.joined(separator: ", ")) differ from those of \(own)"
            return [StatusReason(label, on: peers.only, sentence)]
        }
        return note(.routesDiffer, "routes", self.routes)
            + note(.usersDiffer, "users", self.users)
            + Set(self.webhooks.flatMap(\.names)).sorted().compactMap(self.note(onWebhook:))
            + self.retentionNotes
    }

    private var retentionNotes: [StatusReason] {
        // Accounts come last, and one missing file can make thousands of them differ.
        var notes = self.retention.prefix(Self.retentionNotesMax).map(Self.note(onRetention:))
        if !self.unstatedRetention.isEmpty {
            let times = self.unstatedRetention.prefix(Self.keysMax).joined(separator: ", ")
            notes.append(
                StatusReason(
                    .retentionUnstated,
                    "no member sets \(times) any more: that time still applies to existing "
                        + "content, but the content of new mail is no longer kept"))
        }
        guard !self.unknownRetention.isEmpty else { return notes }
        let nodes = self.unknownRetention.joined(separator: ", ")
        let settings = self.waitingSettings.joined(separator: " and ")
        notes.append(
            StatusReason(
                .retentionUnknown,
                on: self.unknownRetention.only,
                "the settings of \(nodes) are unknown, so kept content is not deleted by "
                    + settings,
                remedy: "start \(nodes), or set \(settings) in the cluster's settings: "
                    + "posthouse config edit"))
        return notes
    }

    private static func note(onRetention difference: RetentionDifference) -> StatusReason {
        let values = difference.groups.map { "\($0.value) on \($0.nodes.joined(separator: ", "))" }
        let effect =
            switch difference.decider {
            case .largest:
                "the value that retains the most data applies, unless the cluster's settings have "
                    + "a value"
            case .leader: "the leader's value applies, so an election changes what is deleted"
            case .eachNode: "each node applies its own value to its own copy"
            }
        return StatusReason(
            .retentionDiffers,
            "\(difference.setting) is \(values.joined(separator: ", but ")): \(effect)")
    }

    /// Only the leader sends events, and any voter may be the next one.
    private func note(onWebhook name: String) -> StatusReason? {
        let lacking = self.webhooks.filter { !$0.names.contains(name) }.map(\.node)
        guard !lacking.isEmpty else { return nil }
        let nodes = lacking.joined(separator: ", ")
        let remedy = "add that [[webhook]] to \(nodes), or remove it from all nodes; then reload"
        if let leader, lacking.contains(leader) {
            return StatusReason(
                .webhookMissing, on: leader,
                "webhook \(name) gets no events: the leader \(leader) does not have it",
                remedy: remedy
            ).about(.webhook, name)
        }
        return StatusReason(
            .webhooksDiffer, on: lacking.only,
            "webhook \(name) is missing on \(nodes): its events wait while such a node is the "
                + "leader",
            remedy: remedy)
    }
}
