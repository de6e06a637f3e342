// KeyPattern.swift - a path with `{domain}` and `{selector}`, as in `dkim.keys`.

package struct KeyPattern: Hashable, Sendable {
    package let prefix: String
    private let separator: String
    private let suffix: String
    private let isDomainFirst: Bool

    /// `DIRECTORY/{domain}/{selector}.pem`.
    package init(directory: String) {
        self.prefix = directory.hasSuffix("/") ? directory : directory + "/"
        (self.separator, self.suffix, self.isDomainFirst) = ("/", ".pem", true)
    }

    /// Returns nil unless both words occur once, with something between them.
    package init?(_ text: String) {
        let (domains, selectors) = (text.ranges(of: "{domain}"), text.ranges(of: "{selector}"))
        guard domains.count == 1, selectors.count == 1, text.utf8.allSatisfy({ $0 >= 0x20 }) else {
            return nil
        }
        self.isDomainFirst = domains[0].lowerBound < selectors[0].lowerBound
        let (first, second) =
            self.isDomainFirst ? (domains[0], selectors[0]) : (selectors[0], domains[0])
        self.prefix = String(text[..<first.lowerBound])
        self.separator = String(text[first.upperBound..<second.lowerBound])
        self.suffix = String(text[second.upperBound...])
        guard !self.separator.isEmpty else { return nil }
    }

    package var text: String { self.path(domain: "{domain}", selector: "{selector}") }

    package func path(domain: String, selector: String) -> String {
        let words = self.isDomainFirst ? [domain, selector] : [selector, domain]
        return self.prefix + words.joined(separator: self.separator) + self.suffix
    }

    /// Whether `names(in:)` would find this selector again.
    package func canHold(selector: String) -> Bool { !selector.contains(self.separator) }

    /// The pattern for glob(3).
    package var glob: String {
        [self.prefix, self.separator, self.suffix]
            .map { $0.map { "*?[\\".contains($0) ? "\\\($0)" : "\($0)" }.joined() }
            .joined(separator: "*")
    }

    /// Splits a path that `glob` found. If that is ambiguous, the selector is the shortest choice.
    package func names(in path: String) -> (domain: String, selector: String)? {
        guard path.hasPrefix(self.prefix), path.hasSuffix(self.suffix) else { return nil }
        let middle = path.dropFirst(self.prefix.count).dropLast(self.suffix.count)
        let places = middle.ranges(of: self.separator)
        guard let place = self.isDomainFirst ? places.last : places.first else { return nil }
        let first = String(middle[..<place.lowerBound])
        let second = String(middle[place.upperBound...])
        return self.isDomainFirst ? (first, second) : (second, first)
    }
}
