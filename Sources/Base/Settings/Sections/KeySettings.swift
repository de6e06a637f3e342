// KeySettings.swift - the tables `[[key]]`, which declare API keys.
//
// Never     a token in a fault, because faults reach logs and the status.
// See       Management's DeclaredKeys, which checks the rest as `key create` does.

package import Primitives

extension Settings {
    package struct APIKey: SettingsTable {
        package var name = ""
        /// The account is nil for an operator's key.
        package var account: String?
        package var role = ""
        package var tokenFile = ""
        /// The line of `tokenFile`: the text of a `HashedToken`, or else of a `KeyToken`.
        package var token = ""
        /// An empty list permits all networks.
        package var networks: [AddressRange] = []
        package var stream: Stream?
        package var isTest = false
        package init() {}
    }
}

extension Catalogue {
    static let apiKey = Section<Settings.APIKey>(
        name: "key", storage: .many(\.apiKeys), identity: ["name", "account"],
        check: { $0.apiKeys(&$1) },
        text: "An API key whose token comes from a file; see Docs/Guides/APIKeys.md. Removing "
            + "the table disables the key.",
        keys: [
            Key(
                "name", .plain("name", like: "\"app\"").refusingTokens, \.name,
                required: "\"app\"",
                "The name of the key's owner, as shown in events and the audit log."),
            Key(
                "account", .optional(.throttleName()), \.account,
                "The account of a send, manage or support key. If empty, the key is an "
                    + "operator's."),
            Key(
                "role", .plain("role", like: "\"send\""), \.role, required: "\"read\"",
                "The key's role, as in posthouse key create."),
            Key(
                "token_file", .file.refusingTokens, \.tokenFile,
                required: "\"/etc/posthouse/app.token\"",
                "A file with a token from posthouse key generate. The cluster stores only the "
                    + "token's hash. A new token revokes the previous one permanently."),
            Key(
                "networks", .ranges(), \.networks,
                "The key is accepted only from these networks. Without this setting, it is "
                    + "accepted from all networks."
            ).shown(as: "[\"192.0.2.0/24\"]"),
            Key(
                "stream", .optional(.choice), \.stream,
                "The stream for messages that do not specify one."),
            Key(
                "test", .flag, \.isTest,
                "If true, the key's mail generates events but is not delivered."),
        ],
        synonyms: ["token": "token_file", "network": "networks"])
}

extension Kind where Value == String {
    fileprivate var refusingTokens: Kind {
        var kind = self
        kind.parse = { node throws(ValueFault) in
            if case .text(let text) = node, text.contains(KeyToken.prefix + "PH") {
                throw ValueFault(
                    what: "the value is a token", remedy: "put it in a file, and name that file")
            }
            return try self.parse(node)
        }
        return kind
    }
}

extension Check {
    mutating func apiKeys(_ settings: inout Settings) {
        self.uniqueNames(settings.apiKeys.map { Self.name($0.name, of: $0.account) }, of: "key")
        var paths: [String: String] = [:]
        for (index, key) in settings.apiKeys.enumerated() {
            let path = "key[\(index)].token_file"
            // An empty list from a template must not give a key for all networks.
            if key.networks.isEmpty, self.places.written["key[\(index)].networks"] != nil {
                self.fault("key[\(index)].networks", "networks is empty", "remove it, or fill it")
            }
            guard let token = self.secret(key.tokenFile, path, edges: .text) else { continue }
            guard let id = HashedToken(token)?.id ?? KeyToken(token)?.id else {
                self.fault(
                    path, "\(key.tokenFile) does not begin with a token",
                    "fill it with the output of posthouse key generate")
                continue
            }
            if let earlier = paths.updateValue(path, forKey: id) {
                self.fault(
                    path, "the token \(id) is also on \(self.places.line(of: earlier, from: path))",
                    "give each key its own token")
            }
            settings.apiKeys[index].token = token
        }
    }

    /// Each account has its own names for keys and domains.
    static func name(_ name: String, of account: String?) -> String {
        name + (account.map { " of \($0)" } ?? "")
    }
}
