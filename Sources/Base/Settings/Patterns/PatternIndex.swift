// PatternIndex.swift - finds the first rule whose pattern matches, among any number of patterns.
//
// Takes     patterns, each with the number of its rule; then an address, as the pattern that
//           matches nothing else.
// Gives     the lowest number, after one look-up for each shape of pattern that is in use.
// See       Docs/Internals/Reception.md#access-rules.

/// Why a text is not a pattern.
package struct PatternFault: Error, Equatable, Sendable {
    package let what: String
    package let remedy: String

    init(_ what: String, _ remedy: String) { (self.what, self.remedy) = (what, remedy) }
}

/// A set of addresses or names, as an operator writes it.
package protocol RulePattern: Hashable, Sendable, CustomStringConvertible {
    /// For the reference: "address patterns".
    static var pluralName: String { get }

    init(parsing text: String) throws(PatternFault)

    /// Patterns of one shape leave the same parts open, as all /24 networks do. Nil if the pattern
    /// cannot be looked up, and must be tried.
    var shape: Int? { get }

    /// Calls `visit` with each pattern of that shape that covers this one.
    func widened(to shape: Int, _ visit: (Self) -> Void)

    /// Whether this matches all that `other` matches. False if that cannot be told.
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
