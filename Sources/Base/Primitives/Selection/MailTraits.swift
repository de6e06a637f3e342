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
    package var account: String?
    /// The account is a managed one, whose owner is not the operator.
    package var isManaged = false
    /// An SMTP user, or an API key in the form `NAME (key ID)`.
    package var user: String?
    /// The text of a `MessageOrigin`. It is parsed only for a selector that names a client.
    package var origin = ""
    /// If this is set, `origin` is not read.
    package var client: IPAddress?
    package var bytes: UInt64 = 0
    package var stream: String?
    package var list: String?
    /// `name=value` and a line feed for each tag.
    package var tags: String?
    package var isIncoming = false

    package var recipient: String?
    /// The name of the queue's group, which is a domain or a next host.
    package var group: String?
    package var provider: String?
    package var pool: String?
    package var source: String?

    package init() {}

    var clientAddress: IPAddress? { self.client ?? MessageOrigin(text: self.origin)?.address }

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
        guard var text = self.text(of: condition) else { return false }
        if condition != .tag { text = dialect.folding.lower(text) }
        return text.withUTF8 { Self.hasKey(of: condition, in: UnsafeRawBufferPointer($0), test) }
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
        case .list: self.list
        case .tag: self.tags
        case .incoming: self.isIncoming ? "true" : "false"
        case .client, .larger, .older, .newer, .state: nil
        }
    }

    private static func hasKey(
        of condition: MailCondition, in text: UnsafeRawBufferPointer,
        _ test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        if condition == .tag { return Self.hasTagKey(in: text, test) }
        if condition == .domain {
            let start = text.lastIndex(of: UInt8(ascii: "@")).map { $0 + 1 } ?? text.count
            return test(text.part(start..<text.count))
        }
        if test(text) { return true }
        if condition == .from, let at = text.lastIndex(of: UInt8(ascii: "@")) {
            return test(text.part(at..<text.count))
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
