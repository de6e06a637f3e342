// Queries.swift - what readers ask of the history, and what they get.

package import API
package import MailQueue
package import Primitives
package import SMTP

/// A position with its cluster, as consumers keep it.
package struct EventCursor: Hashable, Sendable {
    package var cluster: ClusterID
    package var position: EventPosition

    package init(cluster: ClusterID, position: EventPosition) {
        self.cluster = cluster
        self.position = position
    }

    package var text: String {
        [self.cluster.raw, self.position.index, UInt64(self.position.skipped)].map(Base32.text)
            .joined(separator: "_")
    }

    package init?(text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "_"), omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Base32.value($0) }
        guard parts.count == 3, numbers.count == 3, numbers[1] < 1 << 63, numbers[2] < 1 << 32
        else { return nil }
        self.cluster = ClusterID(raw: numbers[0])
        self.position = EventPosition(index: numbers[1], skipped: Int(numbers[2]))
    }
}

/// The log entries with an index above `after`, up to `last`.
package struct IndexRange: Hashable, Sendable {
    package var after: UInt64
    package var last: UInt64

    package init(after: UInt64, last: UInt64) {
        self.after = after
        self.last = last
    }

    package func contains(_ other: IndexRange) -> Bool {
        self.after <= other.after && other.last <= self.last
    }
}

/// Entries whose events, if they had any, this node does not have.
package struct Gap: Hashable, Sendable {
    package var range: IndexRange
    /// The times of the events around it; nil where there are none.
    package var from: WallTime?
    package var until: WallTime?
    /// Nothing is kept before it.
    package var isFirst: Bool
    /// If only some accounts have lost events in the range, their names in lower case.
    package var accounts: Set<String>?
}

/// A nil or empty field matches everything. Texts are as `QueueFilter` has them.
package struct EventFilter: Hashable, Sendable {
    private(set) var account: AccountID?
    private(set) var isConfined = false
    package var subjects = SubjectAccess.noMail
    /// All of these are in the subject.
    private(set) var subjectWords: [SearchWord] = []
    /// A member of `meta`: `name=value`, or `name` for any value.
    package var meta: String?
    package var id: QueueID?
    package var from: SearchAddress?
    /// `from` may also be the header's From, or the sender before a rewrite.
    package var takesAnySender = false
    package var to: SearchAddress?
    /// These two repeat conditions of `selector`, so that a search can skip records undecoded.
    private(set) var domain: String?
    private(set) var tag: String?
    private var selector = MailSelector()
    private var provider: String?
    /// An event without an attempt belongs to the selected provider if it has one of these domains.
    package var providerDomains: Set<String> = []
    /// The pool of mail whose events name no pool.
    package var defaultPool: String?
    package var kinds: [EventKind] = []
    package var since: WallTime?
    /// Events of other accounts are not even decoded.
    package var accounts: Set<String>?
    /// With a scope, `platform:NAME` in `accounts` stands for all accounts of that platform.
    package var scope: AccountScope?
    package var webhook: WebhookFilter?

    package init() {}

    /// Takes all conditions but the account, which needs `select`.
    package init(_ filter: QueueFilter, local: LocalAddresses? = nil) {
        // The index answers these conditions, and also knows addresses from before a rewrite.
        self.id = filter.id
        self.from = filter.from.map { SearchAddress($0, local: local) }
        self.to = filter.to.map { SearchAddress($0, local: local) }
        var rest = filter
        for condition in [MailCondition.id, .from, .to, .account] { rest[condition] = nil }
        self.selector = rest.selector
        self.domain = filter.domain
        self.tag = filter.tag
        self.provider = filter.provider
    }

    /// Lets only this account's events match; nil lets all.
    ///
    /// - Parameter isConfined: the account itself asks; see `Event.selected`.
    package mutating func select(_ account: AccountID?, isConfined: Bool) {
        self.account = account
        self.isConfined = isConfined
    }

    /// Lets only the events match that the scope's holder may see.
    package mutating func confine(to scope: AccountScope) {
        switch scope.holder {
        case .operators: break
        case .account(let id): self.select(id, isConfined: true)
        case .platform(let name):
            self.select(nil, isConfined: true)
            self.scope = scope
            self.accounts = [Platform.owner(name)]
        }
    }

    /// Tests `accounts` without decoding the event.
    func hasAccount(of records: RecordReader) -> Bool {
        guard let accounts else { return true }
        let name = String(decoding: records.bytes[records.detailSpans.account], as: UTF8.self)
        guard !name.isEmpty else { return false }
        if accounts.contains(name) { return true }
        return self.scope?.platformOwner(ofAccount: name).map { accounts.contains($0) } ?? false
    }

    package mutating func select(subject words: String) {
        self.subjectWords = SearchWord.all(in: words)
    }

    /// The event as the reader will see it; nil if it is another account's.
    func shown(_ event: Event) -> Event? {
        var event = event
        event.message.subject = event.subject(for: self.subjects)
        event.message.authorName = event.authorName(for: self.subjects)
        if self.isConfined, let scope { return event.shown(within: scope) }
        guard let account else { return event }
        return event.selected(for: account, isConfined: self.isConfined)
    }

    /// Every match has one of these keys.
    var keys: [UInt64]? {
        if let id { return [SearchKey.of(id)] }
        if let to { return to.keys }
        return self.from.flatMap { $0.text.isEmpty || $0.text.hasPrefix("@") ? nil : $0.keys }
    }

    func matches(_ event: Event) -> Bool {
        if let webhook, !webhook.matches(event) { return false }
        if let from {
            let isFound = (self.takesAnySender ? event.senders : [event.sender]).contains {
                from.text.hasPrefix("@")
                    ? $0.lowercased().hasSuffix(from.text.lowercased())
                    : $0 == from.text || from.finds($0)
            }
            guard isFound else { return false }
        }
        guard let event = self.shown(event) else { return false }
        if let meta, !event.message.hasMeta(meta) { return false }
        for word in self.subjectWords {
            let subject = Array((event.message.subject ?? "").utf8)
            guard word.occurs(in: subject, subject.indices) else { return false }
        }
        if let to, !to.finds(event.address), !to.finds(event.original) { return false }
        guard event.id == self.id ?? event.id else { return false }
        return self.selector.conditions.isEmpty || self.selector.matches(self.traits(of: event))
    }

    private func traits(of event: Event) -> MailTraits {
        let attempt = event.details.facts
        var mail = MailTraits()
        mail.recipient = event.kind.isAboutAccount ? event.sender : event.address
        guard !event.kind.isAboutAccount else { return mail }
        mail.user = event.message.user
        mail.origin = event.message.client
        mail.bytes = event.message.bytes
        mail.stream = event.stream?.rawValue
        mail.list = event.message.list
        mail.tags = event.message.tags.text
        mail.isIncoming = event.message.isIncoming
        mail.source = attempt[text: .source] ?? attempt[text: .localAddress]
        mail.provider = attempt[text: .provider]
        // An attempt at a smart host names that host, and not the recipient's provider.
        if let provider, event.details.verdict?.facts[text: .provider] == provider {
            mail.provider = provider
        }
        if let provider,
            self.providerDomains.contains(event.domain)
                || QueueFilter.isHop(provider) && QueueFilter.names(mail.provider ?? "", provider)
        {
            mail.provider = provider
        }
        mail.pool = attempt[text: .pool]
        // An attempt without a source address has used no pool.
        if mail.pool == nil, attempt.isEmpty || attempt.has(.source) {
            mail.pool = event.message.pool.isEmpty ? self.defaultPool : event.message.pool
        }
        return mail
    }
}

extension MessageDetails {
    fileprivate func hasMeta(_ pattern: String) -> Bool {
        let pair = pattern.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard let value = EventDocument.meta(self.meta)[String(pair[0])] else { return false }
        let text = value.asText ?? String(decoding: value.bytes, as: UTF8.self)
        return pair.count == 1 || text == pair[1]
    }
}

extension WebhookFilter {
    package func matches(_ event: Event) -> Bool {
        guard self.kinds.isEmpty ? !event.kind.isOptIn : self.kinds.contains(event.kind.label)
        else { return false }
        if !event.kind.isAboutAccount {
            guard self.lists.isEmpty || self.lists.contains(event.message.list),
                self.streams.isEmpty || self.streams.contains(event.stream?.rawValue ?? ""),
                self.tags.isEmpty || self.tags.contains(where: event.message.tags.matches)
            else { return false }
        }
        guard !self.domains.isEmpty, event.kind != .accountPaused else { return true }
        let domain = event.sender.split(separator: "@").last.map { $0.lowercased() } ?? ""
        return self.domains.contains { domain == $0 || domain.hasSuffix("." + $0) }
    }
}

package struct EventPage: Sendable {
    package var events: [Event] = []
    /// The position after each of `events`.
    package var positions: [EventPosition] = []
    package var gaps: [Gap] = []
    package var next: EventPosition
    /// `next` is the end of what this node has applied.
    package var isAtEnd = false
    /// A gap follows `next`, and a peer may have its events.
    package var isBlocked = false

    package init(next: EventPosition) { self.next = next }
}

package struct Trace: Sendable {
    /// The events of each message in their order. The message with the newest event is first.
    package var messages: [[Event]] = []
    /// A limit has cut the answer short.
    package var hasMore = false
    package var gaps: [Gap] = []
    /// The time of the oldest event that is kept.
    package var oldest: WallTime?
}
