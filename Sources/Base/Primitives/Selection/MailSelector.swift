// MailSelector.swift - decides whether mail meets a set of conditions.
//
// The same words must select the same mail in the queue, in standing rules, in routes, in the
// history and for webhooks. So all of them use this matcher. Mail must meet every condition, and it
// meets a condition if it has any of the condition's values.
//
// For example, a route with `streams = ["bulk"]` and `providers = ["google", "yahoo"]` has two
// conditions, and selects the bulk mail for either provider.
//
// Stable    standing rules match while entries are applied, so a change of what matches needs a
//           new feature level.

package struct MailSelector: Hashable, Sendable {
    /// The details of matching that have changed between feature levels.
    package struct Dialect: Hashable, Sendable {
        let folding: CaseFolding
        /// `smtp:HOST:PORT` also selects that host's routes with `tls` or `user`.
        let ignoresHopOptions: Bool
        /// `.example.org` selects the senders in that domain's subdomains. Webhooks need this.
        package var hasSuffixKeys = false

        package init(folding: CaseFolding = .stable, ignoresHopOptions: Bool = true) {
            self.folding = folding
            self.ignoresHopOptions = ignoresHopOptions
        }
    }

    struct Clause: Hashable, Sendable {
        var condition: MailCondition
        var keys: [[UInt8]]
    }

    package private(set) var conditions: ConditionSet = []
    let dialect: Dialect
    private(set) var clauses: [Clause] = []
    private(set) var networks: [AddressRange] = []
    private var largerThan: UInt64 = 0

    /// Selects all mail.
    package init(_ dialect: Dialect = Dialect()) { self.dialect = dialect }

    /// Adds a condition, unless it has no values. Call this once for each condition.
    ///
    /// - Parameter values: results of `MailCondition.normalized`.
    package mutating func require(_ condition: MailCondition, anyOf values: [String]) {
        guard !values.isEmpty else { return }
        self.conditions.insert(ConditionSet(condition))
        if condition == .client { self.networks = values.compactMap { AddressRange($0) } }
        if condition == .larger { self.largerThan = values.compactMap { UInt64($0) }.min() ?? .max }
        let texts = condition == .tag ? values : values.map(self.dialect.folding.lower)
        self.clauses.append(Clause(condition: condition, keys: texts.map { Array($0.utf8) }))
    }

    /// - Parameter ignored: these conditions count as met.
    package func matches(_ mail: MailTraits, ignoring ignored: ConditionSet = []) -> Bool {
        self.clauses.allSatisfy { ignored.has($0.condition) || self.meets($0, mail) }
    }

    /// Returns whether matching mail may be sent another way. Strangers and customers choose their
    /// own tags, lists and streams, and customers choose the names of their keys. So their mail is
    /// steered by such values only if the selector also says whose mail it means.
    package func maySteer(_ mail: MailTraits) -> Bool {
        if mail.isIncoming, !self.conditions.has(.incoming) { return false }
        guard mail.isCustomer, !self.conditions.has(.account) else { return true }
        return self.conditions.isDisjoint(with: .chosenBySender) && self.identifiesUser(of: mail)
    }

    /// Returns false if a customer's key matches only by its name, which any customer can choose.
    package func identifiesUser(of mail: MailTraits) -> Bool {
        guard mail.isCustomer, !self.conditions.has(.account),
            let clause = self.clauses.first(where: { $0.condition == .user }),
            var user = mail.user
        else { return true }
        var byID = MailTraits()
        byID.user = user.withUTF8 { utf8 -> String in
            let bytes = UnsafeRawBufferPointer(utf8)
            let span = MailTraits.keyIDSpan(inUser: bytes) ?? 0..<bytes.count
            return String(decoding: bytes.part(span), as: UTF8.self)
        }
        return self.meets(clause, byID)
    }

    private func meets(_ clause: Clause, _ mail: MailTraits) -> Bool {
        if clause.condition == .larger { return mail.bytes > self.largerThan }
        if clause.condition == .client {
            guard let address = mail.clientAddress else { return false }
            return self.networks.contains { $0.contains(address) }
        }
        // The runtime's folding also takes two Unicode forms of one text for equal.
        let joinsForms = self.dialect.folding == .runtime && clause.condition != .tag
        return mail.hasKey(of: clause.condition, self.dialect) { own in
            if clause.keys.contains(where: { $0.count == own.count && $0.elementsEqual(own) }) {
                return true
            }
            guard joinsForms, own.contains(where: { $0 >= 0x80 }) else { return false }
            let text = String(decoding: own, as: UTF8.self)
            return clause.keys.contains { String(decoding: $0, as: UTF8.self) == text }
        }
    }
}
