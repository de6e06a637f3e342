// DKIMUpgradeCheck.swift - finds the DKIM keys that this node would lack after an upgrade.
//
// In release 0.6.0, a node that lacks a key file asks a peer for each signature. This release signs
// only with the keys that the cluster stores, and a node stores its key files when it is upgraded.
// So mail would wait on this node if it needed a key that only a peer of 0.6.0 has.

import API
import CLI
import CommandIO
import Settings

enum DKIMUpgradeCheck {
    /// One fault names this many keys.
    private static let namesMax = 5

    static func faults(running: AdminClient) -> [SettingsFault] {
        // A node that does not list its domains is not kept running: such mail would only wait.
        let domains = (try? running.domains()) ?? []
        var missing: [String: [String]] = [:]
        for domain in domains {
            for file in domain.files where Self.isMissing(file, of: domain) {
                let peers = file.peers.joined(separator: " or ")
                missing[peers, default: []].append("\(domain.domain)/\(file.selector)")
            }
        }
        return missing.sorted { $0.key < $1.key }.map { peers, names in
            let rest = names.count - Self.namesMax
            let list =
                names.prefix(Self.namesMax).joined(separator: ", ")
                + (rest > 0 ? " and \(rest) more" : "")
            return SettingsFault(
                what: "this node has no file for the DKIM key \(list), and this release does not "
                    + "ask other nodes to sign",
                remedy: "upgrade \(peers) first, or copy the key files from there with rsync -a")
        }
    }

    private static func isMissing(_ file: DomainDocument.File, of domain: DomainDocument) -> Bool {
        guard file.path == nil, !file.isAdopted else { return false }
        let name = "\(file.selector)._domainkey.\(domain.domain)"
        return !domain.records.contains { $0.name == name }
            && !domain.retired.contains { $0.name == name }
    }
}
