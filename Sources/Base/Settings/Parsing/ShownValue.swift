// ShownValue.swift - settings as a flat list of named values, for people to read and to compare.

package struct ShownValue: Sendable {
    /// The name of its `WrittenSetting`.
    package var setting: String
    /// `route["*"]`; "" in a single table.
    package var table: String
    /// `route["*"].via`, `relay.allow`. It has the names of `StoredNames`, as in JSON.
    package var key: String
    /// As TOML, but no secret.
    package var text: String
    /// The bytes of the file or the secret that the value names.
    package var content: [UInt8]?
    package var isSecret: Bool
    package var needsRestart: Bool
    package var place: Place
}

extension WrittenSetting {
    /// A repeated table is named by its first value, so it keeps its name when others are added.
    ///
    /// - Parameter content: of a value that is `held`.
    /// - Parameter namesWebhooks: labels a webhook by its name, since many have the same host.
    package func shown(namesWebhooks: Bool = false, _ content: (WrittenValue) -> [UInt8]?)
        -> [ShownValue]
    {
        var counts: [String: Int] = [:]
        var parent = ""
        let isWebhook = namesWebhooks && self.name == "webhook"
        return self.tables.flatMap { table in
            let contents = table.values.map { $0.held == nil ? nil : content($0) }
            let texts = zip(table.values, contents).map(Self.text)
            var label = ""
            if self.isRepeated {
                let first = texts.first?.drop { $0 == "[" }.split(separator: ", ").first ?? ""
                var name = first.last == "]" ? first.dropLast() : first
                if isWebhook, let stated = table.values.first(where: { $0.key.name == "name" }) {
                    name = stated.toml[...]
                }
                let section = StoredNames.stored(table.section).drop { table.isNested && $0 != "." }
                label = "\(table.isNested ? parent : "")\(section)[\(name)]"
                // A thousand accounts may each have a key or a webhook of the same name.
                if self.name == "key" || self.name == "domain" || isWebhook,
                    let account = table.values.first(where: { $0.key.name == "account" })?.text
                {
                    label += "(\(account))"
                }
                counts[label, default: 0] += 1
                if let count = counts[label], count > 1 { label += "#\(count)" }
                if !table.isNested { parent = label }
            }
            return table.values.enumerated().map { index, value in
                ShownValue(
                    setting: self.name, table: label,
                    key: self.isRepeated
                        ? "\(label).\(value.key.name)" : StoredNames.stored(self.name),
                    text: texts[index], content: contents[index],
                    isSecret: value.key.content == .secret,
                    needsRestart: value.key.effect == "restart", place: value.place)
            }
        }
    }

    private static func text(of value: WrittenValue, content: [UInt8]?) -> String {
        guard value.held != nil else { return value.toml }
        guard value.key.content == .secret else {
            return value.reference.map(Kind.path.print) ?? value.toml
        }
        guard let url = WebURL(String(decoding: content ?? [], as: UTF8.self), allowsUser: true)
        else {
            return "(secret)"
        }
        return "\"\(url.masked)\""
    }
}
