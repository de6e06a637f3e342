// FilterRequest.swift - the selector, as the queue's and the history's requests carry it.

package import Primitives

/// Selects the recipients that match all given conditions. Also the query of `GET /v1/queue`.
package struct FilterRequest: Document {
    package var id: String?
    package var from: String?
    package var to: String?
    package var domain: String?
    package var olderMilliseconds: Int64?
    package var newerMilliseconds: Int64?
    package var state: String?
    package var account: String?
    package var tag: String?
    package var stream: String?
    package var list: String?
    package var user: String?
    package var client: String?
    package var isIncoming: Bool?
    package var provider: String?
    package var pool: String?
    package var source: String?
    package var largerBytes: Int?
    package var all: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.visitConditions(of: .queue, &visitor)
        visitor.visitIfPresent(
            "all", &self.all, "Everything. A verb needs this if its filter has no other member.")
    }

    package mutating func visitConditions(
        of place: MailCondition.Place, _ visitor: inout MemberVisitor
    ) {
        let isOfQueue = MailCondition.state.obstacle(in: place) == nil
        visitor.visitIfPresent("id", &self.id, "The message with this queue id.")
        visitor.visitIfPresent(
            "from", &self.from, "A sender; `@example.com` for a domain; empty for the null sender.")
        visitor.visitIfPresent("to", &self.to, "A recipient.")
        visitor.visitIfPresent(
            "domain", &self.domain,
            isOfQueue ? "The recipients of a domain or of a next hop." : "The recipients' domain.")
        if isOfQueue {
            visitor.visitAge("older_ms", &self.olderMilliseconds, "Mail of at least this age.")
            visitor.visitAge("newer_ms", &self.newerMilliseconds, "Mail of at most this age.")
            visitor.visitIfPresent(
                "state", &self.state,
                "`due` (or `queued`), `sending` (or `waiting` or `leased`), `deferred`, `held`, "
                    + "`scheduled` or `held-report`.")
        }
        visitor.visitIfPresent("account", &self.account, "An account's mail.")
        visitor.visitIfPresent("tag", &self.tag, "`NAME=VALUE`, or `NAME` for any value.")
        visitor.visitIfPresent("stream", &self.stream, "`transactional`, `bulk` or `test`.")
        visitor.visitIfPresent("list", &self.list, "Mail that names this list.")
        visitor.visitIfPresent(
            "user", &self.user, "Mail of this SMTP user, or of the API key with this name or id.")
        visitor.visitIfPresent(
            "client", &self.client, "Mail from this client address, or from this network.")
        visitor.visitIfPresent(
            "incoming", &self.isIncoming,
            "Mail from clients that may not relay, with its reports; `false` for other mail.")
        visitor.visitIfPresent(
            "provider", &self.provider, "Mail for this provider. Only for operators.")
        visitor.visitIfPresent("pool", &self.pool, "Mail of this pool. Only for operators.")
        visitor.visitIfPresent(
            "source", &self.source, "Mail that leaves from this address. Only for operators.")
        visitor.visitIfPresent(
            "larger", &self.largerBytes, in: 0...(1 << 40),
            "Messages of more than this many bytes.")
    }

    package subscript(condition: MailCondition) -> String? {
        get {
            switch condition {
            case .id: self.id
            case .from: self.from
            case .to: self.to
            case .domain: self.domain
            case .account: self.account
            case .user: self.user
            case .client: self.client
            case .provider: self.provider
            case .pool: self.pool
            case .source: self.source
            case .larger: self.largerBytes.map { String($0) }
            case .stream: self.stream
            case .list: self.list
            case .tag: self.tag
            case .incoming: self.isIncoming.map { String($0) }
            case .older: self.olderMilliseconds.map { String($0) }
            case .newer: self.newerMilliseconds.map { String($0) }
            case .state: self.state
            }
        }
        set(text) {
            switch condition {
            case .id: self.id = text
            case .from: self.from = text
            case .to: self.to = text
            case .domain: self.domain = text
            case .account: self.account = text
            case .user: self.user = text
            case .client: self.client = text
            case .provider: self.provider = text
            case .pool: self.pool = text
            case .source: self.source = text
            case .larger: self.largerBytes = Int(text ?? "")
            case .stream: self.stream = text
            case .list: self.list = text
            case .tag: self.tag = text
            case .incoming: self.isIncoming = Bool(text ?? "")
            case .older: self.olderMilliseconds = Int64(text ?? "")
            case .newer: self.newerMilliseconds = Int64(text ?? "")
            case .state: self.state = text
            }
        }
    }

    package var conditions: [(condition: MailCondition, text: String)] {
        MailCondition.allCases.compactMap { condition in self[condition].map { (condition, $0) } }
    }

    /// Returns why one of the conditions makes no sense in this place, or nil.
    package func obstacle(in place: MailCondition.Place) -> String? {
        self.conditions.compactMap { $0.condition.obstacle(in: place) }.first
    }

    /// The filter as options for a shell.
    package var options: String {
        let given = self.conditions.map { condition, text -> String in
            if condition == .incoming { return text == "true" ? "--incoming" : "--no-incoming" }
            let unit = condition == .older || condition == .newer ? "ms" : ""
            let value = text.isEmpty ? "<>" : text + unit
            // A separate word that begins with a dash would be read as an option.
            return "--\(condition.name)\(value.hasPrefix("-") ? "=" : " ")\(shellWord(value))"
        }
        return given.isEmpty ? "--all" : given.joined(separator: " ")
    }
}
