// PatternIndex.swift - finds the first rule whose pattern matches, among any number of patterns.
//
// A list can have many thousands of patterns, which is too many to try for each recipient. But the
// patterns have few "shapes". A shape says which parts a pattern leaves open, such as "any /24
// network", or "any local part, below a domain of two labels". Of each shape, at most one pattern
// matches a given address, or two if the address has a tag. The index computes that pattern for
// each shape in use, looks it up in one hash table, and returns the lowest rule number found.
//
// For example, a list has 50,000 networks, each a /16 or a /24. The client 192.0.2.7 needs two
// lookups: 192.0.0.0/16 and 192.0.2.0/24. Regular expressions have no shape, and are tried in
// order.
//
// An address is passed as the pattern that matches only itself. So the same lookup, given a wider
// pattern, finds an earlier rule that hides a later rule.
//
// See       Docs/Internals/Reception.md#access-rules.

/// Why a text is not a pattern.
package struct PatternFault: Error, Equatable, Sendable {
    package let what: String
    package let remedy: String

    init(_ what: String, _ remedy: String) { (self.what, self.remedy) = (what, remedy) }
}

/// A set of addresses or names, as an operator writes it.
package protocol RulePattern: Hashable, Sendable, CustomStringConvertible {
    /// The reference uses this name, such as "address patterns".
    static var pluralName: String { get }

    init(parsing text: String) throws(PatternFault)

    /// Patterns of one shape leave the same parts open, as all /24 networks do. Nil if the pattern
    /// cannot be looked up, and must be tried.
    var shape: Int? { get }

    /// Calls `visit` with each pattern of that shape that covers this one.
    func widened(to shape: Int, _ visit: (Self) -> Void)

    /// Returns whether this pattern matches all that `other` matches, or false if that is unknown.
    func covers(_ other: Self) -> Bool
}

package struct PatternIndex<Pattern: RulePattern>: Sendable {
    /// Most patterns have one rule, and then need no array.
    private var rules: [Pattern: (first: Int, later: [Int])] = [:]
    private var shapes: [Int] = []
    private var tried: [(pattern: Pattern, rule: Int)] = []

    package init() {}

    package var isEmpty: Bool { self.rules.isEmpty && self.tried.isEmpty }

    /// Rules must be added in rising order. A rule may have many patterns.
    package mutating func add(_ pattern: Pattern, rule: Int) {
        guard let shape = pattern.shape else { return self.tried.append((pattern, rule)) }
        if !self.shapes.contains(shape) { self.shapes.append(shape) }
        guard let known = self.rules[pattern].map({ $0.later.last ?? $0.first }) else {
            self.rules[pattern] = (rule, [])
            return
        }
        if known != rule { self.rules[pattern]?.later.append(rule) }
    }

    /// How many rules a look-up that finds this pattern would have to try. An expression counts as
    /// many, since every look-up tries it.
    func crowd(at pattern: Pattern) -> Int {
        guard pattern.shape != nil else { return 100 + self.tried.count }
        return self.rules[pattern].map { 1 + $0.later.count } ?? 0
    }

    /// The lowest rule below `limit` that has a pattern which covers `subject`, and that
    /// `isWanted`. That is asked in no particular order.
    package func first(
        _ subject: Pattern, below limit: Int = .max, where isWanted: (Int) -> Bool = { _ in true }
    ) -> Int? {
        var best = limit
        for shape in self.shapes {
            subject.widened(to: shape) { pattern in
                guard let (first, later) = self.rules[pattern], first < best else { return }
                if isWanted(first) {
                    best = first
                } else if let rule = later.first(where: { $0 >= best || isWanted($0) }) {
                    best = min(best, rule)
                }
            }
        }
        for (pattern, rule) in self.tried {
            guard rule < best else { break }
            if pattern.covers(subject), isWanted(rule) { best = rule }
        }
        return best < limit ? best : nil
    }
}
