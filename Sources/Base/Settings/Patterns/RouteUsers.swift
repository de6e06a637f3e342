// RouteUsers.swift - the entries `*` and `!NAME` in the `users` of a route.
//
// They mean the same as in an access rule: `["*", "!intern"]` matches everybody who has signed in,
// except the intern. A list of only exceptions also matches clients that have not signed in.

import Primitives

package struct RouteUsers: Sendable {
    package let hasWildcard: Bool
    /// The names in the list. They are left out beside `*`, which includes them.
    package let names: [String]
    package let exceptions: [String]
    private var excepted = MailSelector()

    package init(_ route: Settings.Route) {
        let entries = route.selection[.user]
        self.hasWildcard = entries.contains("*")
        self.names = self.hasWildcard ? [] : entries.filter { !$0.hasPrefix("!") }
        self.exceptions = entries.filter { $0.hasPrefix("!") }.map { String($0.dropFirst()) }
        self.excepted.require(.account, anyOf: route.accounts)
        self.excepted.require(.user, anyOf: self.exceptions)
    }

    package var hasPatterns: Bool { self.hasWildcard || !self.exceptions.isEmpty }

    /// Whether the mail meets the patterns. The route's selector compares `names`.
    func admits(_ mail: MailTraits) -> Bool {
        if self.hasWildcard, mail.user == nil { return false }
        guard !self.exceptions.isEmpty else { return true }
        if self.exceptions.contains("*") { return mail.user == nil }
        // A customer must not evade a route by the name that it gives to its key.
        return !(self.excepted.matches(mail) && self.excepted.identifiesUser(of: mail))
    }
}
