// MailCondition.swift - the conditions that select mail: their names, their values, their places.
//
// An operator who has found a campaign with `trace --tag campaign=spring` wants to hold it, or to
// route it, with the same words. So each condition is declared once. Commands, HTTP requests,
// standing rules and routes all read this declaration, and `MailSelector` matches for all of them.
//
// To add    a condition, add its case and its declaration here, and name its value in `MailTraits`.
//           Then add its option to `SelectorOptions`, and its field to the console's shared.js.
// See       Docs/Guides/Queue.md#choose-the-mail.

/// The raw values are stored in standing rules.
package enum MailCondition: UInt8, CaseIterable, Sendable {
    case id = 1
    case from, to, domain, account, user, client, provider, pool, source, larger
    case stream, list, tag, incoming
    /// These four describe a place in the queue, so only the queue can test them.
    case older, newer, state, heldBy

    package enum Place: Sendable {
        /// A listing of the queue, or an action on queued mail.
        case queue
        /// A standing rule that acts on future mail.
        case rule
        case transcript
        case history
        /// Any request that an account makes with its own key.
        case account
    }

    package static let textBytesMax = 1000
    package static let listBytesMax = 64

    /// Other names for the built-in providers.
    package static let providerAliases = [
        "gmail": "google", "hotmail": "outlook", "microsoft": "outlook",
        "office365": "microsoft365", "o365": "microsoft365", "m365": "microsoft365",
        "microsoft-365": "microsoft365", "aol": "yahoo", "icloud": "apple",
        "mailru": "mail.ru", "tencent": "qq",
    ]

    /// The words that people see for the states, with the names that JSON has for them.
    package static let stateAliases = ["due": "queued", "sending": "leased", "waiting": "leased"]

    /// The name of the command's option.
    package var name: String { self == .heldBy ? "held-by" : "\(self)" }

    package var declaration: Declaration { Self.declarations.filter { $0.condition == self }[0] }

    /// Returns the value in the form that is matched and stored, or nil if it is not valid.
    /// Addresses, domains, states and holds need the queue's types; see `QueueFilter.read`.
    package func normalized(_ text: String) -> String? {
        guard text.utf8.count <= Self.textBytesMax, !text.isEmpty || self == .from else {
            return nil
        }
        let lower = text.lowercased()
        switch self {
        case .from, .to, .domain, .account, .user, .tag, .state, .heldBy: return text
        case .id: return QueueID(text: text)?.text
        case .client: return AddressRange(text)?.description
        case .provider: return Self.providerAliases[lower] ?? lower
        case .pool: return lower
        case .source: return IPAddress(text)?.description
        case .larger, .older, .newer: return Int64(text).flatMap { $0 < 0 ? nil : String($0) }
        case .stream: return ["transactional", "bulk", "test"].contains(lower) ? lower : nil
        case .incoming: return Bool(lower) == nil ? nil : lower
        case .list:
            let isName = text.utf8.allSatisfy { (byte: UInt8) -> Bool in
                (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || ".-_".utf8.contains(byte)
            }
            return isName && text.utf8.count <= Self.listBytesMax ? lower : nil
        }
    }

    /// Returns why the condition makes no sense in this place, or nil if the place takes it.
    package func obstacle(in place: Place) -> String? {
        switch (place, self) {
        case (.rule, .id): "a rule cannot select by id: future mail has other ids"
        // New mail meets every `newer`, so that condition only narrows the queued mail.
        case (.rule, .older): "a rule cannot select older mail: it sees mail on arrival"
        case (.rule, .state): "a rule cannot select by state: it sees mail on arrival"
        case (.rule, .heldBy): "a rule cannot select by held-by: only commands for held mail can"
        case (.rule, .source):
            "a rule cannot select by source: each attempt chooses its address. "
                + "Next: select by pool, or run posthouse source pause ADDRESS"
        case (.transcript, .older), (.transcript, .newer), (.transcript, .state),
            (.transcript, .heldBy):
            "a transcript cannot be selected by \(self.name), which describes waiting mail"
        case (.history, .older), (.history, .newer), (.history, .state), (.history, .heldBy):
            "the history cannot be selected by \(self.name), which describes waiting mail"
        case (.account, .provider), (.account, .pool), (.account, .source), (.account, .heldBy):
            "only an operator selects by \(self.name)"
        case _: nil
        }
    }
}

extension MailCondition {
    /// The type of a condition's value in JSON and in the settings.
    package enum Kind: Sendable { case text, size, flag, age }

    package struct Declaration: Sendable {
        package let condition: MailCondition
        package var kind = Kind.text
        /// Completes "NAME takes …".
        package let form: String
        /// Describes the selected mail, and is followed by the value.
        package let phrase: String
        /// Completes "Selects …" in the references of commands, settings and the HTTP API.
        package let help: String
        /// A value for the example file. Only a condition that has one is a key of `[[route]]`.
        package var routeExample: String?
    }

    /// The declarations are in the order of a request's members.
    package static let declarations: [Declaration] = [
        Declaration(
            condition: .id, form: "a queue id", phrase: "with the id",
            help: "the message with this queue id"),
        Declaration(
            condition: .from, form: "an address or @domain", phrase: "from",
            help: "mail from this address, from a domain (`@example.org`), "
                + "or from the null sender (`<>`)"),
        Declaration(condition: .to, form: "an address", phrase: "to", help: "this recipient"),
        Declaration(
            condition: .domain, form: "a domain", phrase: "to recipients at",
            help: "recipients in this domain. In the queue, this also matches the next hop"),
        Declaration(
            condition: .older, kind: .age, form: "a time in milliseconds",
            phrase: "accepted more than", help: "mail of at least this age"),
        Declaration(
            condition: .newer, kind: .age, form: "a time in milliseconds",
            phrase: "accepted in the last", help: "mail of at most this age"),
        Declaration(
            condition: .state,
            form: "one of due, sending, waiting, deferred, held, scheduled, held-report",
            phrase: "in the state",
            help: "mail that is `due` (or `queued`), `sending` (or `waiting` or `leased`), "
                + "`deferred`, `held`, `scheduled` or `held-report`"),
        Declaration(
            condition: .heldBy, form: "the number of a rule, recovery or archive",
            phrase: "held by",
            help: "mail that the rule with this number has held, or `recovery` or `archive`"),
        Declaration(
            condition: .account, form: "the name of an account", phrase: "of the account",
            help: "mail from this account"),
        Declaration(
            condition: .tag, form: "NAME=VALUE, or NAME for any value", phrase: "with the tag",
            help: "mail with this tag: NAME=VALUE, or NAME for any value",
            routeExample: "campaign=spring"),
        Declaration(
            condition: .stream, form: "transactional, bulk or test", phrase: "of the stream",
            help: "mail in this stream: transactional, bulk or test", routeExample: "bulk"),
        Declaration(
            condition: .list,
            form: "1 to \(Self.listBytesMax) ASCII letters, digits, dots, - and _",
            phrase: "of the list", help: "mail that belongs to this mailing list",
            routeExample: "news"),
        Declaration(
            condition: .user, form: "an SMTP user, or the name or id of an API key",
            phrase: "of the user or API key",
            help: "mail from this SMTP user, or from the API key with this name or id",
            routeExample: "shop"),
        Declaration(
            condition: .client, form: "an IP address, or a network such as 192.0.2.0/24",
            phrase: "submitted from",
            help: "mail from this client address or network, such as 192.0.2.0/24",
            routeExample: "10.2.0.0/16"),
        Declaration(
            condition: .incoming, kind: .flag, form: "true or false",
            phrase: "from clients that may",
            help: "mail from clients that may not relay, or, if false, all other mail",
            routeExample: "true"),
        Declaration(
            condition: .provider, form: "the name of a provider, such as google",
            phrase: "for the provider", help: "recipients at this provider, such as google",
            routeExample: "outlook"),
        Declaration(
            condition: .pool, form: "the name of a pool", phrase: "of the pool",
            help: "mail that is sent from this IP pool"),
        Declaration(
            condition: .source, form: "an IP address", phrase: "leaving from",
            help: "mail that is sent from this IP address"),
        Declaration(
            condition: .larger, kind: .size, form: "a size in bytes", phrase: "larger than",
            help: "messages above this size", routeExample: "\"10MB\""),
    ]
}

/// Has at most one text for each condition.
package protocol MailFilter {
    subscript(condition: MailCondition) -> String? { get set }
}

extension MailFilter {
    package var conditions: [(condition: MailCondition, text: String)] {
        MailCondition.allCases.compactMap { condition in self[condition].map { (condition, $0) } }
    }

    /// Returns why one of the conditions makes no sense in this place, or nil.
    package func obstacle(in place: MailCondition.Place) -> String? {
        self.conditions.compactMap { $0.condition.obstacle(in: place) }.first
    }
}

package struct ConditionSet: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package init(_ condition: MailCondition) { self.rawValue = 1 << UInt32(condition.rawValue) }

    package init(of conditions: [MailCondition]) {
        self.rawValue = conditions.reduce(0) { $0 | Self($1).rawValue }
    }

    package static let all = Self(rawValue: .max)
    /// The conditions that can differ between the recipients of one message.
    package static let ofRecipient = Self(of: [.to, .domain, .provider, .pool, .source])
    package static let ofMessage = Self(rawValue: ~Self.ofRecipient.rawValue)
    /// A sender can give its mail any value for these conditions.
    package static let chosenBySender = Self(of: [.stream, .list, .tag])

    package func has(_ condition: MailCondition) -> Bool {
        self.rawValue & Self(condition).rawValue != 0
    }
}
