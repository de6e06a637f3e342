// SSOSettings.swift - the table `[sso]`, for sign-in through a proxy: its keys and their checks.

package import Primitives

extension Settings {
    package struct SSO: SettingsTable {
        /// The header field in which a proxy sends the secret.
        package static let secretHeader = "Posthouse-Proxy-Secret"
        /// The roles that a group can have, from the widest to the narrowest.
        package static let roleNames = ["admin", "operate", "support", "read"]

        package var proxies: [AddressRange] = []
        package var secretFile = ""
        /// The content of `secretFile`. It is empty while single sign-on is off.
        package var secret = ""
        package var userHeader = "X-Forwarded-User"
        package var groupsHeader = "X-Forwarded-Groups"
        /// The name of each group's role.
        package var roles: [String: String] = [:]
        package init() {}
    }
}

extension Catalogue {
    static let sso = Section<Settings.SSO>(
        name: "sso", storage: .one(\.sso), check: { $0.sso(&$1.sso) },
        text: "With single sign-on, a reverse proxy authenticates the users of the admin port; "
            + "see Docs/Guides/SingleSignOn.md.",
        keys: [
            Key(
                "proxies", .ranges(),
                \.proxies,
                "The addresses from which the proxies connect. An empty list disables single "
                    + "sign-on."),
            Key(
                "secret_file", .file, \.secretFile,
                "A file with a secret of 16 characters or more. The proxy must send the secret in "
                    + "the header field Posthouse-Proxy-Secret."),
            Key(
                "user_header", Self.httpFieldName, \.userHeader,
                "The header field that contains the user's name."),
            Key(
                "groups_header", Self.httpFieldName, \.groupsHeader,
                "The header field that contains the user's groups, separated by commas, or by "
                    + "vertical bars in X-authentik-groups."),
            Key(
                "roles", Self.rolesOfGroups, \.roles,
                "The role of each group, as in { mail-admins = \"admin\" }: admin, operate, "
                    + "support or read. A user has the permissions of all of the user's groups."),
        ].map(\.perNode))

    private static var httpFieldName: Kind<String> {
        .text(
            "field name", like: "\"Remote-User\"", rule: "the name of an HTTP header field",
            { name in
                let isValid = name.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "-" || $0 == "_"
                }
                return isValid && !name.isEmpty ? name : nil
            })
    }

    private static var rolesOfGroups: Kind<[String: String]> {
        Kind(
            name: "table of groups and roles",
            parse: { node throws(ValueFault) in try Self.roles(in: node) },
            print: { roles in
                let sorted = roles.sorted { $0.key < $1.key }
                return RawNode.table(sorted.map { .init(key: $0.key, value: .text($0.value)) }).toml
            })
    }

    private static func roles(in node: RawNode) throws(ValueFault) -> [String: String] {
        guard case .table(let entries) = node else {
            throw ValueFault(
                what: "expected a table, found \(node.shape)",
                remedy: "write it like { mail-admins = \"admin\" }")
        }
        var roles: [String: String] = [:]
        for entry in entries {
            let group = RawNode.text(entry.key).toml
            guard !entry.key.isEmpty, !entry.key.contains(",") else {
                throw ValueFault(
                    what: "\(group) cannot be a group, because commas separate the groups",
                    remedy: "let the proxy send the groups' short names")
            }
            guard case .text(let role) = entry.value, Settings.SSO.roleNames.contains(role) else {
                throw ValueFault(
                    what: "the group \(group) has the unknown role \(entry.value.toml)",
                    remedy: "choose from \(Settings.SSO.roleNames.joined(separator: ", "))")
            }
            roles[entry.key] = role
        }
        return roles
    }
}

extension Check {
    mutating func sso(_ sso: inout Settings.SSO) {
        guard !sso.proxies.isEmpty else {
            guard !sso.roles.isEmpty, !self.faulty.contains("sso.proxies") else { return }
            return self.warnings.append(
                self.places["sso.roles"].fault(
                    "single sign-on is off, because sso.proxies is empty",
                    "list the proxy's address, as in proxies = [\"127.0.0.1/32\"]"))
        }
        for range in sso.proxies where range.prefix == 0 {
            self.fault(
                "sso.proxies", "\(range) accepts any machine as a proxy",
                "name the proxies' addresses only")
        }
        let headers = [sso.userHeader, sso.groupsHeader, Settings.SSO.secretHeader]
        if Set(headers.map { $0.lowercased() }).count < headers.count {
            self.fault(
                "sso.user_header", "the user, the groups and the secret share a header field",
                "give user_header and groups_header names of their own")
        }
        if sso.roles.isEmpty, !self.faulty.contains("sso.roles") {
            self.warnings.append(
                self.places["sso.proxies"].fault(
                    "nobody can sign in through the proxy, because sso.roles is empty",
                    "add roles = { mail-admins = \"admin\" }"))
        }
        guard !sso.secretFile.isEmpty else {
            return self.fault(
                "sso.secret_file", "sso.proxies needs sso.secret_file",
                "write the output of openssl rand -hex 32 to a file, and set secret_file first")
        }
        guard let secret = self.secret(sso.secretFile, "sso.secret_file", edges: .text) else {
            return
        }
        if secret.utf8.count < 16 || !secret.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) {
            let what = SavedText.flaw(in: secret)?.what ?? "is too short, or has a space"
            self.fault(
                "sso.secret_file", "the secret in \(sso.secretFile) \(what)",
                "use 16 printable characters or more, e.g. openssl rand -hex 32")
        }
        sso.secret = secret
    }
}
