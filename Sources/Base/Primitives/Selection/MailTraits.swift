// MailTraits.swift - the values of one recipient's mail that a selector can test.
//
// The queue, the routes, a client's session and the history each keep mail in a form of their own.
// Each of them fills in this type, so that all use one matcher.
//
// Stable    standing rules match while entries are applied, so a change of the keys needs a new
//           feature level.

/// A value that is nil is unknown or absent, and meets no condition.
package struct MailTraits: Hashable, Sendable {
    package var id: QueueID?
    /// The null sender is the empty text.
    package var sender: String?
    /// `from` also matches these addresses. The queue's actions and rules leave this list empty.
    package var otherSenders: [String] = []
    package var account: String?
    /// The account is a customer's, and not one of the operator's own.
    package var isCustomer = false
    /// An SMTP user, or an API key in the form `NAME (key ID)`.
    package var user: String?
    /// The text of a `MessageOrigin`. It is parsed only for a selector that names a client.
    package var origin = ""
    package var bytes: UInt64 = 0
    package var stream: String?
    package var facts = Facts<MessageFact>()
    package var isIncoming = false

    package var recipient: String?
    /// `to` also matches this address. Only the history sets it.
    package var alias: String?
    /// The name of the queue's group, which is a domain or a next host.
    package var group: String?
    package var provider: String?
    package var pool: String?
    package var source: String?

    package init() {}

    var clientAddress: IPAddress? { MessageOrigin(text: self.origin)?.address }

    /// Returns where the key's id is in a user of the form `NAME (key ID)`.
    package static func keyIDSpan(inUser user: UnsafeRawBufferPointer) -> Range<Int>? {
        let opening = Self.keyOpening.utf8
        let idBytes = 20
        let start = user.count - idBytes - 1
        guard start >= opening.count, user[user.count - 1] == UInt8(ascii: ")"),
            user[(start - opening.count)..<start].elementsEqual(opening)
        else { return nil }
        return start..<(start + idBytes)
    }

    private static let keyOpening = " (key "
    /// A `[[provider]]` divides the mail of one next host into groups.
    private static let providerMark = ";site="

    /// Returns whether one of the mail's keys passes the test. The keys are all values by which the
    /// condition selects this mail. For example, those of a sender are `jo@a.test` and `@a.test`.
    func hasKey(
        of condition: MailCondition, _ dialect: MailSelector.Dialect,
        where test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        if condition == .domain, let group, Self.hasHopKey(of: group, dialect, where: test) {
            return true
        }
        if condition == .tag {
            var isFound = false
            self.facts.withBytes(of: .tags) { isFound = Self.hasTagKey(in: $0, test) }
            return isFound
        }
        func passes(_ value: String?) -> Bool {
            guard let value else { return false }
            var text = dialect.folding.lower(value)
            return text.withUTF8 {
                Self.hasKey(of: condition, in: UnsafeRawBufferPointer($0), dialect, test)
            }
        }
        return passes(self.text(of: condition)) || condition == .to && passes(self.alias)
            || condition == .from && self.otherSenders.contains { passes($0) }
    }

    private func text(of condition: MailCondition) -> String? {
        switch condition {
        case .id: self.id?.text
        case .from: self.sender
        case .to, .domain: self.recipient
        case .account: self.account
        case .user: self.user
        case .provider: self.provider
        case .pool: self.pool
        case .source: self.source
        case .stream: self.stream
        case .list: self.facts[text: .list]
        case .incoming: self.isIncoming ? "true" : "false"
        case .tag, .client, .larger, .older, .newer, .state, .heldBy: nil
        }
    }

    private static func hasKey(
        of condition: MailCondition, in text: UnsafeRawBufferPointer,
        _ dialect: MailSelector.Dialect, _ test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        if condition == .domain {
            let start = text.lastIndex(of: UInt8(ascii: "@")).map { $0 + 1 } ?? text.count
            return test(text.part(start..<text.count))
        }
        if test(text) { return true }
        if condition == .from, let at = text.lastIndex(of: UInt8(ascii: "@")) {
            guard dialect.hasSuffixKeys else { return test(text.part(at..<text.count)) }
            return (at..<text.count).contains { test(text.part($0..<text.count)) }
        }
        guard condition == .user, let id = Self.keyIDSpan(inUser: text) else { return false }
        let nameEnd = id.lowerBound - Self.keyOpening.utf8.count
        return test(text.part(id)) || test(text.part(0..<nameEnd))
    }

    private static func hasTagKey(
        in text: UnsafeRawBufferPointer, _ test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        var start = 0
        while start < text.count {
            let end = text[start...].firstIndex(of: UInt8(ascii: "\n")) ?? text.count
            let nameEnd = text[start..<end].firstIndex(of: UInt8(ascii: "=")) ?? end
            if test(text.part(start..<end)) || test(text.part(start..<nameEnd)) { return true }
            start = end + 1
        }
        return false
    }

    /// The group "smtp:10.1.1.1:25;user=x" also has the keys "smtp:10.1.1.1:25" and "10.1.1.1:25".
    private static func hasHopKey(
        of group: String, _ dialect: MailSelector.Dialect,
        where test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        let colon = UInt8(ascii: ":")
        let semicolon = UInt8(ascii: ";")
        var lowered = dialect.folding.lower(group)
        return lowered.withUTF8 { utf8 -> Bool in
            let name = UnsafeRawBufferPointer(utf8)
            guard let scheme = name.firstIndex(of: colon) else { return false }
            let hostEnd = name[scheme...].firstIndex(of: semicolon) ?? name.count
            // A key that could be a recipient's domain must not select a next host.
            let host = name.part(scheme + 1..<hostEnd)
            if host.contains(colon), host.first != UInt8(ascii: "["), test(host) { return true }
            guard name.first != UInt8(ascii: "[") else { return false }
            for end in hostEnd..<name.count where name[end] == semicolon {
                let isName =
                    end == hostEnd && dialect.ignoresHopOptions
                    || name[end...].starts(with: Self.providerMark.utf8)
                if isName, test(name.part(0..<end)) { return true }
            }
            return test(name)
        }
    }
}
