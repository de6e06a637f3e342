// RenewedCredentials.swift - carries newer certificates and secrets into an earlier version.
//
// A version holds copies of its files. For example, version 1 has a certificate, version 2 changes
// a limit, and version 3 renews the certificate. A rollback to version 1 must undo the limit, but
// must not bring back a certificate that has expired since.
//
// A newer file counts as a renewal only if it has the same use. If a route got another host
// together with another password in the same file, the old host must not receive that password.
//
// See       Docs/Internals/Secrets.md#versions.

import Settings

/// The files of credentials in one table, and the values that say who receives them.
private struct CredentialUse: Hashable {
    private static let receiverKeys: Set<String> = [
        "via", "user", "url", "proxies", "oauth_token_url", "oauth_client_id", "selector",
    ]

    let section: String
    let files: [String]
    let receiver: [[UInt8]]

    static func all(in bundle: SettingsBundle) -> [CredentialUse] {
        // Loading the bundle reports a text that cannot be read.
        guard let document = try? bundle.document(version: nil),
            // The same holds for settings that have a fault.
            let settings = try? SettingsParser.written(in: [document], path: "")
        else { return [] }
        return Catalogue.all.flatMap { section -> [CredentialUse] in
            let tables = settings.flatMap(\.tables).filter { $0.section == section.name }
            let groups = section.isArray ? tables.map(\.values) : [tables.flatMap(\.values)]
            return groups.map { values in
                let receiver = values.filter { Self.receiverKeys.contains($0.key.name) }
                return CredentialUse(
                    section: section.name,
                    files: values.filter(SettingsBundle.isCredentialFile).compactMap(\.reference),
                    receiver: receiver.map { bundle.content(of: $0) ?? Array($0.toml.utf8) })
            }
        }
    }
}

extension SettingsBundle {
    /// Takes each certificate, key and secret file that `newer` uses in the same way.
    package mutating func renewCredentials(from newer: SettingsBundle) {
        let changed = self.files.filter { newer.files[$0.key] ?? $0.value != $0.value }
        guard !changed.isEmpty else { return }
        let lasting = Set(CredentialUse.all(in: newer))
        let uses = CredentialUse.all(in: self)
        let repurposed = Set(uses.filter { !lasting.contains($0) }.flatMap(\.files))
        // A certificate and its key are renewed together, or not at all.
        for use in uses where repurposed.isDisjoint(with: use.files) {
            for name in use.files { self.files[name] = newer.files[name] }
        }
    }
}
