// DomainSettings.swift - the tables `[[domain]]`, which declare sender domains.
//
// See       Management's DeclaredDomains, which checks the rest as `domain add` does.

import Primitives

extension Settings {
    package struct Domain: SettingsTable {
        /// In lower case and A-labels.
        package var name = ""
        /// An account or `platform:NAME`. It is nil for the operator's domain.
        package var account: String?
        package var keyFile = ""
        /// The content of `keyFile`. Parsing it is too slow for each load of the settings.
        package var privateKey: String?
        package var selector: String?
        package var isVerified = false
        package init() {}
    }
}

extension Catalogue {
    static let domain = Section<Settings.Domain>(
        name: "domain", storage: .many(\.domains), identity: ["name", "account"],
        check: { $0.senderDomains(&$1) },
        text: "A sender domain with its DKIM key; see Docs/Guides/SenderDomains.md. Removing the "
            + "table deletes no key.",
        keys: [
            Key(
                "name",
                .text("domain", like: "\"example.com\"", rule: "a domain", DomainName.ascii),
                \.name, required: "\"example.com\"",
                "The domain. Its key also signs for its subdomains."),
            Key(
                "account", .optional(Self.domainOwner), \.account,
                "The account that may send from the domain, or platform:NAME. If empty, the "
                    + "domain is the operator's."),
            Key(
                "key_file", .file, \.keyFile,
                "A file with the private DKIM key. If empty, the cluster generates a key. A "
                    + "changed key signs once its DNS record is published."),
            Key(
                "selector", .optional(.plain("selector", like: "\"mail\"")), \.selector,
                "The key's name in the DNS, which key_file requires. If empty, the cluster "
                    + "chooses one."),
            Key(
                "verified", .flag, \.isVerified,
                "If true, the domain counts as verified and its mail is signed, whatever the DNS "
                    + "contains."),
        ],
        synonyms: ["key": "key_file", "domain": "name"])

    private static var domainOwner: Kind<String> {
        .text(
            "name", like: "\"shop\"", rule: "the name of an account, or platform:NAME",
            { Syntax.isName(String($0.trimmingPrefix("platform:"))) ? $0.lowercased() : nil })
    }
}

extension Check {
    mutating func senderDomains(_ settings: inout Settings) {
        self.uniqueNames(settings.domains.map { Self.name($0.name, of: $0.account) }, of: "domain")
        for (index, domain) in settings.domains.enumerated() where !domain.keyFile.isEmpty {
            let path = "domain[\(index)].key_file"
            if domain.selector == nil {
                self.fault(path, "key_file without selector", "add the selector of its DNS record")
            }
            settings.domains[index].privateKey = self.text(domain.keyFile, path)
        }
    }
}
