// EmptyCondition.swift - finds conditions that are written, but have no value.
//
// A condition that is left out matches all mail. Whoever writes `to = []`, or lets a template write
// it, may mean either all recipients or none. A route with `via = "discard"` would then delete all
// mail, and a route that matched nothing would let its mail take another way. So it is a fault.
//
// A version that an earlier release has stored must still load, and must mean the same on all
// nodes. Its empty conditions count as left out, and no change may add another.
//
// See       Docs/Internals/Secrets.md#versions.

package struct EmptyCondition: Hashable, Sendable {
    /// The keys that restrict each repeated table. The other lists of conditions match nothing if
    /// they are empty, except for `filter.listeners`, where the wider meaning is the safe one.
    private static let keys: [String: Set<String>] = [
        "route": Set(Catalogue.routeConditionNames), "access": Set(Catalogue.access.conditions),
        "copy": Set(Catalogue.copy.conditions), "rewrite": ["clients"], "account": ["from"],
    ]

    /// The setting's name, such as "route.to".
    package let name: String
    package let fault: SettingsFault
    /// The key in the merged settings, such as "route[2].to".
    let path: String
    /// It is part of the cluster's settings, and not of a node's files.
    let isStored: Bool

    /// The fault with the way to correct a stored version.
    package var faultOfVersion: SettingsFault {
        var fault = self.fault
        fault.remedy += ", with posthouse config edit"
        return fault
    }

    static func all(in table: Reading.Table, of section: String, as path: String) -> [Self] {
        guard let keys = Self.keys[section], case .table(let entries) = table.node else {
            return []
        }
        let conditions = entries.filter { keys.contains($0.key) }
        let subject = ["route", "account"].contains(section) ? section : "rule"
        return conditions.filter { entry in
            Self.isEmpty(entry)
                && conditions.allSatisfy {
                    Self.list(of: $0.key) != Self.list(of: entry.key) || Self.isEmpty($0)
                }
        }.map { entry in
            let name = "\(section).\(entry.key)"
            let fault = table.document.place("\(table.path).\(entry.key)").fault(
                "\(name) is empty, so it would not restrict the \(subject)",
                "fill it in, or remove the key or the \(subject)")
            return Self(
                name: name, fault: fault, path: "\(path).\(entry.key)",
                isStored: table.document.isOfCommands)
        }
    }

    private static func isEmpty(_ entry: RawNode.Entry) -> Bool {
        entry.value == (Self.list(of: entry.key) == entry.key ? .list([]) : .text(""))
    }

    /// `to`, `to_file` and `to_table` select by the same address, so one of them is enough.
    private static func list(of key: String) -> String {
        let ending = ["_file", "_table"].first { key.hasSuffix($0) }
        return String(key.dropLast(ending?.count ?? 0))
    }
}
