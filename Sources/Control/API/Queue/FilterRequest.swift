// FilterRequest.swift - the selector, as the queue's and the history's requests carry it.

package import Primitives

/// Selects the recipients that match all given conditions. Also the query of `GET /v1/queue`.
package struct FilterRequest: Document, MailFilter {
    private var texts: [MailCondition: String] = [:]
    package var all: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.visitConditions(of: .queue, &visitor)
        visitor.visitIfPresent(
            "all", &self.all,
            "Everything. A verb needs this if its filter has no other member, and to drop or "
                + "bounce a tag or list of several accounts.")
    }

    package mutating func visitConditions(
        of place: MailCondition.Place, _ visitor: inout MemberVisitor
    ) {
        for declared in MailCondition.declarations {
            let condition = declared.condition
            guard condition.obstacle(in: place) == nil else { continue }
            var about = "Selects \(declared.help)\(declared.kind == .size ? ", in bytes" : "")."
            if condition.obstacle(in: .account) != nil { about += " Only for operators." }
            switch declared.kind {
            case .text:
                let member = String(condition.name.map { $0 == "-" ? "_" : $0 })
                visitor.visitIfPresent(member, &self[condition], about)
            case .flag: visitor.visitIfPresent(condition.name, &self[condition, Bool.self], about)
            case .age: visitor.visitAge("\(condition)_ms", &self[condition, Int64.self], about)
            case .size:
                visitor.visitIfPresent(
                    condition.name, &self[condition, Int.self], in: 0...(1 << 40), about)
            }
        }
    }

    package subscript(condition: MailCondition) -> String? {
        get { self.texts[condition] }
        set { self.texts[condition] = newValue }
    }

    private subscript<Value: LosslessStringConvertible>(condition: MailCondition, _: Value.Type)
        -> Value?
    {
        get { self[condition].flatMap { Value($0) } }
        set { self[condition] = newValue?.description }
    }

    /// The filter as options for a shell.
    package var options: String {
        let given = self.conditions.map { condition, text -> String in
            if condition.declaration.kind == .flag {
                return "--\(text == "true" ? "" : "no-")\(condition)"
            }
            let unit = condition.declaration.kind == .age ? "ms" : ""
            let value = text.isEmpty ? "<>" : text + unit
            // A separate word that begins with a dash would be read as an option.
            return "--\(condition.name)\(value.hasPrefix("-") ? "=" : " ")\(shellWord(value))"
        }
        return given.isEmpty ? "--all" : given.joined(separator: " ")
    }
}
