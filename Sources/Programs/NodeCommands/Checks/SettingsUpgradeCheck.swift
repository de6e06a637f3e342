// SettingsUpgradeCheck.swift - finds the settings that an upgrade from 0.6.0 would change.
//
// The running node of 0.6.0 asks its peers, in dry runs of `config apply` and `config adopt`. It
// marks only the values of its own files as adopted. So a setting that only a peer's files state is
// reported without knowing its value; the check on that peer can compare it.
//
// See       PeerComparison; UpgradeComparison.swift; Docs/Internals/Secrets.md#upgrade.

import API
import CLI
import Operations
import Primitives
import Settings
import SettingsFiles

struct SettingsUpgradeCheck {
    private static let remedy =
        "give all nodes the same shared settings and files, and reload them; or run posthouse "
        + "config adopt on the node whose settings are right, and remove the others' lines"

    let node: NodeSettings
    let running: AdminClient

    private var submission: Submission { self.node.submission }
    private var present: SettingsBundle { self.node.present }

    var faults: [SettingsFault] {
        guard self.submission.basis == .upgradedNode else { return [] }
        do throws(SettingsFaults) {
            let overrides = try self.submission.lostOverrides(over: self.present)
            guard self.present.parts == nil else { return try overrides + self.userFaults() }
            let comparison = try PeerComparison(self.submission.inputs, over: self.present)
            return overrides + self.unloadedFaults(comparison) + self.peerFaults(comparison)
        } catch {
            return error.faults
        }
    }

    /// Compares this node's users with those of the nodes that were upgraded before it.
    private func userFaults() throws(SettingsFaults) -> [SettingsFault] {
        let areAdopted = try self.submission.differingUsers(from: self.present).allSatisfy { name in
            var query = UserQuery()
            query.name = name
            // If the node cannot tell, the user may come from a file.
            let found = try? self.running.call(API.listUsers, query: query).value
            return found?.adopted.isEmpty == false || found?.users.first?.source == "cluster"
        }
        return areAdopted ? [] : [Submission.fault(ofUpgradeWith: ["relay.users"])]
    }

    /// An edit that the running node has not loaded must not drop stored settings that it uses.
    private func unloadedFaults(_ comparison: PeerComparison) -> [SettingsFault] {
        // A node that does not answer uses no settings that it could lose.
        let values = (try? self.running.call(API.effectiveConfig))?.value.values ?? []
        let inUse = values.filter { $0.origin.hasPrefix("cluster version") }
            .map { StoredNames.current(String($0.key.prefix { $0 != "[" })) }
        return comparison.dropped.filter(inUse.contains).map {
            SettingsFault(
                what: "the running node takes \($0) from the cluster, but its files have been "
                    + "edited to replace that, and the upgrade would drop the stored value",
                remedy: "undo the edit, or make the running release load it first")
        }
    }

    private func peerFaults(_ comparison: PeerComparison) -> [SettingsFault] {
        // The upgraded node repeats the comparison before it handles mail.
        guard let status = try? self.running.call(API.clusterStatus).value else { return [] }
        let own = self.node.settings.node.name
        // The running node reports no feature level above its own, so the release must tell.
        let peers = status.nodes.filter { $0.name != own && $0.version?.hasPrefix("0.6.") != false }
        guard !peers.isEmpty else { return [] }
        let (presence, values) = self.answers(to: comparison)
        let users = status.notes.filter { $0.label == "users_differ" }.map {
            SettingsFault(what: "in relay.users, \($0.sentence)", remedy: Self.remedy)
        }
        return users
            + peers.map(\.name).flatMap { peer in
                Self.faults(
                    of: peer, comparison, presence: PeerComparison.Answer(of: peer, in: presence),
                    values: PeerComparison.Answer(of: peer, in: values))
            }
    }

    private func answers(to comparison: PeerComparison)
        -> (presence: [ConfigChangeDocument.Node], values: [ConfigChangeDocument.Node])
    {
        var options = ConfigChangeOptions()
        options.dryRun = true
        options.force = true
        var apply = ConfigApplyRequest()
        apply.bundle = Base64.text(comparison.presenceProbe.encoded)
        apply.options = options
        var adopt = ConfigAdoptRequest()
        adopt.options = options
        // Without an answer, each peer counts as one that cannot be asked.
        let applied = try? self.running.call(API.applyConfig, body: apply)
        // The same holds here.
        let adopted = try? self.running.call(API.adoptConfig, body: adopt)
        return (applied?.value.nodes ?? [], adopted?.value.nodes ?? [])
    }

    private static func faults(
        of peer: NodeName, _ comparison: PeerComparison, presence: PeerComparison.Answer?,
        values: PeerComparison.Answer?
    ) -> [SettingsFault] {
        guard let presence, let values else {
            return comparison.dropped.map {
                SettingsFault(
                    what: "the upgrade would drop the stored \($0), which this node's files "
                        + "replace, and \(peer) cannot be asked whether it uses that",
                    remedy: "start \(peer), or run posthouse config adopt on this node")
            }
        }
        var faults: [SettingsFault] = []
        let unknown = comparison.settings(onlyIn: presence)
        let differing = comparison.differences(presence: presence, values: values)
            .filter { !unknown.contains($0) }
        if !differing.isEmpty {
            faults.append(
                SettingsFault(
                    what: "this node differs from \(peer) in \(differing.joined(separator: ", ")), "
                        + "and all nodes of this release obey the same settings",
                    remedy: Self.remedy))
        }
        if !unknown.isEmpty {
            faults.append(
                SettingsFault(
                    what: "the files of \(peer) set \(unknown.joined(separator: ", ")), and this "
                        + "node's files do not",
                    remedy: "\(Self.remedy); if \(peer) only repeats default or stored values, "
                        + "upgrade \(peer) first"))
        }
        return faults
    }
}
