// DomainPatterns.swift - domains as the settings name them: "example.org", "*.example.org", "*".

import Primitives

package struct DomainPatterns: Sendable {
    private var exact: Set<String> = []
    /// `.example.org` of `*.example.org`; "" of `*`.
    private var suffixes: [String] = []

    package init(_ patterns: [String]) {
        for pattern in patterns {
            let name = pattern.lowercased()
            if name == "*" {
                self.suffixes.append("")
            } else if name.hasPrefix("*.") {
                let rest = String(name.dropFirst(2))
                self.suffixes.append("." + (DomainName.ascii(rest) ?? rest))
            } else {
                self.exact.insert(DomainName.ascii(name) ?? name)
            }
        }
    }

    /// The pattern that matches `domain`, if any. `domain` must be in lower case.
    package func pattern(of domain: String) -> String? {
        if self.exact.contains(domain) { return domain }
        for suffix in self.suffixes where domain.hasSuffix(suffix) { return "*" + suffix }
        return nil
    }

    package func contain(_ domain: Substring) -> Bool {
        if self.exact.isEmpty && self.suffixes.isEmpty { return false }
        let domain = String(domain)
        return self.exact.contains(domain) || self.suffixes.contains { domain.hasSuffix($0) }
    }
}
