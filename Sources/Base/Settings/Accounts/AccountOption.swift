// AccountOption.swift - reads, shows and stores one option of an account, by the form of its value.
//
// TOML and JSON are read by the same `Kind`, so both have the same limits. A stored field is read
// without those limits, because `apply` must decode a row in the same way in every release.
//
// See       AccountOptions (the declarations); AccountFields.

package import Primitives

package struct AccountOption: Sendable {
    /// Who may set the option by a command. An admin always may.
    package enum Setter: Sendable {
        case admin, platformOrAdmin, `operator`, platformOrOperator

        package var includesPlatforms: Bool {
            self == .platformOrAdmin || self == .platformOrOperator
        }
        package var includesOperators: Bool { self == .operator || self == .platformOrOperator }
    }

    /// The type of the option in JSON.
    package enum Shape: Sendable { case flag, number, text, list }

    package let setter: Setter
    package let shape: Shape
    package let json: @Sendable (AccountOptions) -> JSON
    package let store: @Sendable (AccountOptions, inout AccountFields) -> Void
    /// Returns false if the stored field is invalid.
    package let load: @Sendable (AccountFields, inout AccountOptions) -> Bool
    /// The first is the option's key in TOML. Any other is a second name for it.
    private(set) var keys: [Key<AccountOptions>]

    package var name: String { self.keys[0].name }
    package var text: String { self.keys[0].text }

    init<Value>(
        _ name: String, _ form: Form<Value>,
        _ path: any WritableKeyPath<AccountOptions, Value> & Sendable, tag: UInt8, _ setter: Setter,
        _ text: String
    ) {
        self.setter = setter
        self.shape = form.shape
        self.keys = [Key(name, form.kind, path, text)]
        self.json = { form.json($0[keyPath: path]) }
        self.store = { form.store($0[keyPath: path], &$1, tag) }
        self.load = { fields, options in
            guard let value = form.load(fields, tag) else { return false }
            options[keyPath: path] = value
            return true
        }
    }

    package func set(_ json: JSON, in options: inout AccountOptions) throws(ValueFault) {
        try self.keys[0].read(RawNode(json), &options)
    }

    func shown(as example: String) -> Self { self.changingKey { $0.shown(as: example) } }

    func alsoWritten(as name: String) -> Self {
        var (option, key) = (self, self.keys[0])
        key.name = name
        key.text = "Another name for \(self.name)."
        option.keys.append(key)
        return option
    }

    private func changingKey(_ change: (Key<AccountOptions>) -> Key<AccountOptions>) -> Self {
        var option = self
        option.keys[0] = change(self.keys[0])
        return option
    }

    struct Form<Value: Sendable>: Sendable {
        let kind: Kind<Value>
        let shape: Shape
        let json: @Sendable (Value) -> JSON
        let store: @Sendable (Value, inout AccountFields, _ tag: UInt8) -> Void
        let load: @Sendable (AccountFields, _ tag: UInt8) -> Value?
    }
}

extension AccountOption.Form<Bool> {
    /// The field is present if the value is not the usual one.
    static func flag(usually usual: Bool) -> Self {
        Self(
            kind: .flag, shape: .flag, json: JSON.flag,
            store: { $1[number: $2] = $0 == usual ? nil : 1 }, load: { $0.has($1) != usual })
    }
}

extension AccountOption.Form<Bool?> {
    /// - Parameter omitted: the value that is stored without a field.
    static func optionalFlag(omitting omitted: Bool?) -> Self {
        Self(
            kind: .optional(.flag), shape: .flag, json: { $0.map(JSON.flag) ?? .null },
            store: { $1[number: $2] = $0 == omitted ? nil : $0 == true ? 1 : 0 },
            load: { .some($0[number: $1].map { $0 != 0 } ?? omitted) })
    }
}

extension AccountOption.Form<Int?> {
    private static var range: ClosedRange<Int> { 1...(1 << 50) }

    static var count: Self { .number(.integer(Self.range)) }

    /// A size such as "10GB", or a number of bytes.
    static var size: Self {
        var kind = Kind<Int>.size(Self.range)
        kind.parse = { [sized = kind.parse] node throws(ValueFault) in
            guard case .number = node else { return try sized(node) }
            return try Kind<Int>.integer(Self.range).parse(node)
        }
        return .number(kind)
    }

    private static func number(_ kind: Kind<Int>) -> Self {
        Self(
            kind: .optional(kind), shape: .number,
            json: { $0.map { .integer(Int64($0)) } ?? .null },
            store: { $1[number: $2] = $0 }, load: { .some($0[number: $1]) })
    }
}

extension AccountOption.Form<Duration?> {
    static func time(upTo most: String) -> Self {
        var kind = Kind<Duration>.duration("0s", to: most)
        kind.parse = { [timed = kind.parse] node throws(ValueFault) in
            node == .text("none") ? .zero : try timed(node)
        }
        return Self(
            kind: .optional(kind), shape: .text,
            json: { $0.map { .text($0 == .zero ? "none" : Quantity.print($0)) } ?? .null },
            store: { $1[number: $2] = $0.map { Int($0.inMilliseconds) } },
            load: { .some($0[number: $1].map { .milliseconds($0) }) })
    }
}

extension AccountOption.Form<AccountRate?> {
    /// The time span has the next tag.
    static var rate: Self {
        let kind = Kind<AccountRate>(
            name: Kind<Settings.Rate>.rate.name,
            parse: { node throws(ValueFault) in
                let rate = try Kind<Settings.Rate>.rate.parse(node)
                return AccountRate(count: rate.count, per: rate.per)
            },
            print: { "\"\($0.text)\"" })
        return Self(
            kind: .optional(kind), shape: .text, json: { $0.map { .text($0.text) } ?? .null },
            store: { rate, fields, tag in
                fields[number: tag] = rate?.count
                fields[number: tag + 1] = rate.map { Int($0.per.inMilliseconds) }
            },
            load: { fields, tag in
                guard let count = fields[number: tag], let span = fields[number: tag + 1] else {
                    return .some(nil)
                }
                return AccountRate(count: max(1, count), per: .milliseconds(span))
            })
    }
}

extension AccountOption.Form<Priority> {
    static var priority: Self {
        let kind = Kind<Priority>.text(
            "\"high\" or \"normal\" or \"low\"", like: "\"high\", \"normal\" or \"low\"",
            rule: "a priority", { text in Priority.allCases.first { $0.label == text } },
            print: \.label)
        return Self(
            kind: kind, shape: .text, json: { .text($0.label) },
            store: { $1[number: $2] = Int($0.rawValue) },
            load: { Priority(rawValue: UInt8(clamping: $0[number: $1] ?? 0)) })
    }
}

extension AccountOption.Form<String> {
    /// The name of a pool or a platform, which may be empty.
    static func name(isAlwaysStored: Bool) -> Self {
        var kind = Kind<String>.throttleName()
        kind.parse = { [named = kind.parse] node throws(ValueFault) in
            node == .text("") ? "" : try named(node)
        }
        return Self(
            kind: kind, shape: .text, json: { $0.isEmpty ? .null : .text($0) },
            store: { $1[text: $2] = isAlwaysStored || !$0.isEmpty ? $0 : nil },
            load: { $0[text: $1] ?? "" })
    }
}

extension AccountOption.Form<[String]> {
    static func list(_ kind: Kind<[String]>) -> Self { .list(kind) { $0 } }

    /// A short list without spaces, which is stored as one text.
    static var addresses: Self {
        Self(
            kind: .list(
                of: .plain("address", like: "\"*@example.com\""), name: "list of addresses"),
            shape: .list, json: { .list($0.map(JSON.text)) },
            store: { $1[text: $2] = $0.isEmpty ? nil : $0.joined(separator: " ") },
            load: { ($0[text: $1] ?? "").utf8.split(separator: 0x20).compactMap { String($0) } })
    }
}

extension AccountOption.Form {
    static func list<Element>(
        _ kind: Kind<Value>, _ read: @escaping @Sendable (String) -> Element?,
        _ write: @escaping @Sendable (Element) -> String = { "\($0)" }
    ) -> Self where Value == [Element] {
        Self(
            kind: kind, shape: .list, json: { .list($0.map { .text(write($0)) }) },
            store: { $1.lists[$2] = $0.isEmpty ? nil : $0.map(write) },
            load: { ($0.lists[$1] ?? []).compactMap(read) })
    }

    /// - Parameter unset: the value that is stored without a field. Others store their position.
    static func optionalChoice<Choice: AccountChoice>(unset: Choice?) -> Self
    where Value == Choice? {
        let all = [unset] + Choice.allCases.filter { $0 != unset }
        var kind = Kind<Choice?>.optional(.choice)
        // If a missing field stands for one of the words, an empty value has no meaning.
        if unset != nil {
            kind.parse = { node throws(ValueFault) in try Kind<Choice>.choice.parse(node) }
        }
        return Self(
            kind: kind, shape: .text,
            json: { $0.map { .text($0.rawValue) } ?? .null },
            store: { $1[number: $2] = $0 == unset ? nil : all.firstIndex(of: $0) },
            load: { all.dropFirst($0[number: $1] ?? 0).first })
    }
}

/// One of a few words.
typealias AccountChoice = RawRepresentable<String> & CaseIterable & Equatable & Sendable

extension AccountOption.Form where Value: AccountChoice {
    /// The first case is stored without a field, and the others by their position.
    static var choice: Self {
        let all = Array(Value.allCases)
        return Self(
            kind: .choice, shape: .text, json: { .text($0.rawValue) },
            store: { $1[number: $2] = $0 == all[0] ? nil : all.firstIndex(of: $0) },
            load: { all.dropFirst($0[number: $1] ?? 0).first })
    }
}

extension AccountRate {
    package var text: String { Settings.Rate(count: self.count, per: self.per).description }
}

extension RawNode {
    fileprivate init(_ json: JSON) {
        if let list = json.asList {
            self = .list(list.map(Self.init))
        } else if let number = json.asInteger {
            self = .number(Int(number))
        } else {
            self = json.asFlag.map(Self.flag) ?? .text(json.asText ?? "")
        }
    }
}
