// MailRule.swift - decides whether a route or an access rule matches one recipient's mail.
//
// Both kinds of rule become a `MailRule`, so `from = ["*@example.org"]` means the same in both. A
// rule has lists of patterns, and a `MailSelector` for the conditions that routes share with the
// queue commands. The patterns are not part of the selector, because replicated rules use the
// selector too, and must not depend on a node's files or on its library of regular expressions.

package import Primitives

/// One recipient's mail, with its addresses parsed once for all rules. A check of the settings can
/// put in patterns that stand for many addresses.
package struct RuleSubject: Sendable {
    package var mail: MailTraits
    /// Unless this is set, a route that has a `RouteSelection` does not match.
    package var isSelectable = false
    /// These conditions of a selector count as met.
    package var ignored: ConditionSet = []
    /// The client is nil if a load balancer hides its address.
    package var client: NetworkPattern?
    package var user: UserPattern?
    /// The id of the user's API key, if an account may have chosen the key's name.
    package var accountKeyID: String?
    package var from: AddressPattern?
    package var to: AddressPattern?
    package var wayIn = SubmissionMethod.smtp
    package var listener: Endpoint?
    let mayRelay: Bool

    package init(_ mail: MailTraits = MailTraits(), mayRelay: Bool, tagSeparators: String = "") {
        self.mail = mail
        self.mayRelay = mayRelay
        self.from = mail.sender.map { AddressPattern(address: $0, tagSeparators: tagSeparators) }
        self.to = mail.recipient.map { AddressPattern(address: $0, tagSeparators: tagSeparators) }
    }
}

package final class MailRule: Sendable {
    /// For a route, this is the access rule that has the route's patterns and table.
    package let settings: Settings.Access
    /// The position of a route or a `[[copy]]` in the settings.
    package let number: Int
    package let usesTable: Bool
    let clients: PatternSet<NetworkPattern>
    let users: PatternSet<UserPattern>
    let from: PatternSet<AddressPattern>
    package let to: PatternSet<AddressPattern>
    let domains: PatternSet<AddressPattern>
    let selector: MailSelector
    /// Set only for a route whose `users` has patterns.
    private let routeUsers: RouteUsers?

    package init(
        _ settings: Settings.Access, number: Int = 0,
        domains: PatternList<AddressPattern> = .init(),
        selector: MailSelector = MailSelector(), routeUsers: RouteUsers? = nil
    ) {
        self.settings = settings
        self.number = number
        self.usesTable = settings.table != nil
        self.clients = PatternSet(settings.clients)
        self.users = PatternSet(settings.users)
        self.from = PatternSet(settings.from)
        self.to = PatternSet(settings.to)
        self.domains = PatternSet(domains)
        self.selector = selector
        self.routeUsers = routeUsers
    }

    convenience init(_ route: Settings.Route, number: Int) {
        var rule = Settings.Access()
        rule.from = route.from
        rule.to = route.to
        rule.toTable = route.table
        if route.isByClient { rule.mayRelay = true }
        if route.scheme == .refuse { rule.action = .refuse }
        var domains = PatternList<AddressPattern>()
        if !route.domains.contains("*") { domains.entries = route.domainEntries }
        var selector = MailSelector()
        selector.require(.account, anyOf: route.accounts)
        let users = RouteUsers(route)
        for condition in MailCondition.allCases {
            let values = condition == .user ? users.names : route.selection[condition]
            selector.require(condition, anyOf: values)
        }
        self.init(
            rule, number: number, domains: domains, selector: selector,
            routeUsers: users.hasPatterns ? users : nil)
    }

    func matches(_ subject: RuleSubject) -> Bool {
        guard self.settings.mayRelay ?? subject.mayRelay == subject.mayRelay,
            self.settings.waysIn.isEmpty || self.settings.waysIn.contains(subject.wayIn),
            self.settings.listeners.isEmpty
                || self.settings.listeners.contains(where: {
                    subject.listener?.isSame(as: $0) == true
                }),
            self.clients.contains(subject.client), self.matchesUser(of: subject),
            self.from.contains(subject.from), self.to.contains(subject.to),
            self.domains.contains(subject.to),
            self.selector.matches(subject.mail, ignoring: subject.ignored),
            self.routeUsers?.admits(subject.mail) ?? true
        else { return false }
        if self.routeUsers == nil, self.selector.conditions.isSubset(of: ConditionSet(.account)) {
            return true
        }
        guard subject.isSelectable else { return false }
        // A refusal gives a sender nothing, so it need not name the sender's account.
        return self.settings.action == .refuse && !subject.mail.isIncoming
            ? self.selector.identifiesUser(of: subject.mail) : self.selector.maySteer(subject.mail)
    }

    private func matchesUser(of subject: RuleSubject) -> Bool {
        guard self.settings.action == .table else {
            return self.matchesUser(of: subject, for: self.settings.action)
        }
        // The caller asks again when it has the action of the table's row.
        return self.matchesUser(of: subject, for: .accept)
            || self.matchesUser(of: subject, for: .refuse)
    }

    /// An account chooses the names of its keys. So only the id lets such a key be accepted, or be
    /// excepted from a refusal or a hold.
    package func matchesUser(of subject: RuleSubject, for action: Settings.Access.Action) -> Bool {
        guard self.settings.users.isStated, let user = subject.user, let id = subject.accountKeyID
        else { return self.users.contains(subject.user) }
        return action == .accept
            ? self.users.contains(UserPattern(user: id), unlessExcepting: user)
            : self.users.contains(user, unlessExcepting: UserPattern(user: id))
    }

    /// "posthouse.toml:12", and the lines of its files that have matched: "…, blocked.txt:17".
    package func place(for subject: RuleSubject) -> String {
        let lines = [
            self.clients.place(of: subject.client), self.users.place(of: subject.user),
            self.from.place(of: subject.from), self.to.place(of: subject.to),
        ]
        return ([self.settings.place] + lines.compactMap { $0 }).joined(separator: ", ")
    }
}

extension Settings.Route {
    /// `domains` as patterns of addresses.
    var domainEntries: [PatternList<AddressPattern>.Entry] {
        self.domains.map { domain in
            do {
                return try .init(parsing: "*@\(domain)")
            } catch {
                unreachable("the catalogue has read the domain")
            }
        }
    }
}
