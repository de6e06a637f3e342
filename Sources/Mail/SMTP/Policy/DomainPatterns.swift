// DomainPatterns.swift - domains as the settings name them: "example.org", "*.example.org", "*".

import Primitives

package struct DomainPatterns: Sendable {
    private var exact: Set<String> = []
    /// `.example.org` of `*.example.org`; "" of `*`. Each has the position of its first pattern.
    private var suffixes: [Substring: Int] = [:]

    package init(_ patterns: [String]) {
        for (position, pattern) in patterns.enumerated().reversed() {
            let name = pattern.lowercased()
            if name == "*" {
                self.suffixes[""] = position
            } else if name.hasPrefix("*.") {
                let rest = String(name.dropFirst(2))
                self.suffixes[".\(DomainName.ascii(rest) ?? rest)"] = position
            } else {
                self.exact.insert(DomainName.ascii(name) ?? name)
            }
        }
    }

    /// The pattern that matches `domain`, if any. `domain` must be in lower case.
    package func pattern(of domain: String) -> String? {
        if self.exact.contains(domain) { return domain }
        return self.firstSuffix(of: domain[...]).map { "*\($0)" }
    }

    package func contain(_ domain: Substring) -> Bool {
        if self.exact.isEmpty && self.suffixes.isEmpty { return false }
        return self.exact.contains(String(domain)) || self.firstSuffix(of: domain) != nil
    }

    /// Looks up each parent of the domain, because there can be thousands of patterns.
    private func firstSuffix(of domain: Substring) -> Substring? {
        guard !self.suffixes.isEmpty else { return nil }
        var first: (suffix: Substring, position: Int)? = self.suffixes[""].map { ("", $0) }
        for index in domain.utf8.indices where domain.utf8[index] == UInt8(ascii: ".") {
            let suffix = domain[index...]
            guard let position = self.suffixes[suffix], position < first?.position ?? .max else {
                continue
            }
            first = (suffix, position)
        }
        return first?.suffix
    }
}
