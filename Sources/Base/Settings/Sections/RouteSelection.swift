// RouteSelection.swift - the conditions that routes share with the queue commands.
//
// `MailCondition` reads the values and `MailSelector` matches them, so `tags = ["campaign=spring"]`
// means the same as `--tag campaign=spring`. This file has the keys and their checks.

package import Primitives

extension Settings {
    /// An empty list is no condition.
    package struct RouteSelection: Hashable, Sendable {
        private var values: [MailCondition: [String]] = [:]
        package init() {}

        package subscript(condition: MailCondition) -> [String] {
            get { self.values[condition] ?? [] }
            set { self.values[condition] = newValue.isEmpty ? nil : newValue }
        }

        /// The value of a condition that takes one number or one flag.
        fileprivate subscript<Value: LosslessStringConvertible>(single condition: MailCondition)
            -> Value?
        {
            get { self[condition].first.flatMap { Value($0) } }
            set { self[condition] = newValue.map { [$0.description] } ?? [] }
        }

        package var isStated: Bool { !self.values.isEmpty }
        package var providers: [String] { self[.provider] }
        package var conditions: [MailCondition] {
            self.values.keys.sorted { $0.rawValue < $1.rawValue }
        }
    }
}

extension Catalogue {
    package static let routeConditionNames: [String] = (conditionKeys + selectionKeys).map(\.name)

    /// The lists come first, because the order of the keys is part of the settings' hashes.
    static let selectionKeys: [Key<Settings.Route>] = [MailCondition.Kind.text, .size, .flag]
        .flatMap { kind in MailCondition.allCases.filter { $0.declaration.kind == kind } }
        .compactMap { selectionKey(of: $0) }

    private static func selectionKey(of condition: MailCondition) -> Key<Settings.Route>? {
        let declared = condition.declaration
        guard let example = declared.routeExample else { return nil }
        let patterns = condition == .user ? ". `*` is every user, and `!NAME` an exception" : ""
        let text = "\(declared.help)\(patterns); see Docs/Guides/Routes.md#choose-the-mail."
        func single<Value: LosslessStringConvertible & Sendable>(_ kind: Kind<Value?>) -> Key<
            Settings.Route
        > {
            Key(
                condition.name, kind, \.selection[single: condition],
                example: example, "Matches \(text)")
        }
        if declared.kind == .size { return single(Kind<Int?>.optional(.size(1...10_000_000_000))) }
        if declared.kind == .flag { return single(Kind<Bool?>.optional(.flag)) }
        // An empty list is a fault, so the example file shows a value instead.
        return Key<Settings.Route>(
            "\(condition.name)s", .values(of: condition, like: example), \.selection[condition],
            "Each entry matches \(text)"
        ).shown(as: "[\"\(example)\"]")
    }
}

extension Kind where Value == [String] {
    fileprivate static func values(of condition: MailCondition, like example: String) -> Kind {
        let value = Kind<String>.text(
            condition.name, like: "\"\(example)\"", rule: condition.declaration.form,
            { $0.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F } ? condition.normalized($0) : nil },
            print: { $0 })
        return .list(of: value, limit: Catalogue.listLimit, name: "list of \(condition.name)s")
    }
}

extension Check {
    /// Call after `providers`, which gives the providers their final names.
    mutating func routeSelections(_ settings: Settings) {
        let known = Settings.Provider.builtInNames + settings.providers.map(\.name)
        for (index, route) in settings.routes.enumerated() where route.selection.isStated {
            let path = "route[\(index)]"
            // A name with a dot may be that of a provider that is named after its MX host.
            for name in route.selection.providers
            where !Syntax.isName(name) || !known.contains(name) && !name.contains(".") {
                self.fault(
                    "\(path).providers", "no provider is named \(name)",
                    nearest(name, among: known).map { "did you mean \"\($0)\"?" }
                        ?? "posthouse provider show lists the providers")
            }
            let isIncoming = route.selection[.incoming] == ["true"]
            if isIncoming, route.isByClient || !route.selection[.user].isEmpty {
                self.fault(
                    "\(path).incoming", "from, accounts and users never match incoming mail",
                    "remove them, or remove incoming")
            }
            let isForProbes = isIncoming && route.selection.conditions.count == 1
            if route.verify == .rcpt, !isForProbes {
                self.fault(
                    "\(path).verify", "verify applies only to a route by domains, to or incoming",
                    "remove it; the answers would be shared with other mail")
            }
        }
    }
}

extension Warnings {
    /// Warns of an entry such as "shop-*". It is no fault, because a stored version may have one.
    mutating func userPatterns(of route: Settings.Route, _ path: String) {
        let users = RouteUsers(route)
        for name in users.names + users.exceptions where name != "*" && name.contains("*") {
            self.warn(
                "\(path).users", "a route takes \"\(name)\" for a user's name, not for a pattern",
                "write the whole name, or * alone for every user")
        }
    }

    /// Warns of a sign-in that every client can get by writing a header field.
    mutating func openCredentials(of route: Settings.Route, _ path: String) {
        let selection = route.selection
        guard route.accounts.isEmpty, RouteUsers(route).names.isEmpty, selection[.client].isEmpty,
            let chosen = selection.conditions.last(where: ConditionSet.chosenBySender.has),
            ([route] + route.fallbacks).contains(where: {
                !$0.user.isEmpty || !$0.certificate.isEmpty
            })
        else { return }
        self.warn(
            "\(path).\(chosen.name)s",
            "any client can choose this route and its credentials with a header field",
            "add accounts, users or clients to the route")
    }
}
