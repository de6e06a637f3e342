// Queries.swift - what readers ask of the history, and what they get.

package import API
package import Primitives
package import QueueModel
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
    /// `from` may also be the header's From. It always matches the sender before a rewrite.
    package var takesAnySender = false
    /// The conditions of `selector`, by which a search skips records without decoding them.
    private(set) var wanted = QueueFilter()
    /// Every match has one of these keys in the index.
    private(set) var keys: [UInt64]?
    private var selector = MailSelector()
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
    /// For a webhook, the labels of its kinds. An empty list means the usual kinds.
    private var webhookKinds: [String]?

    package init() {}

    /// Takes all conditions but the account, which needs `select`.
    package init(_ filter: QueueFilter, local: LocalAddresses? = nil) {
        self.wanted = filter
        for (condition, text) in filter.conditions where condition != .account {
            let address =
                [.from, .to].contains(condition) ? SearchAddress(text, local: local) : nil
            self.selector.require(condition, anyOf: address?.spellings ?? [text])
            if let address, !text.isEmpty, !text.hasPrefix("@") { self.keys = address.keys }
        }
        if let id = filter.id { self.keys = [SearchKey.of(id)] }
    }

    package init(_ webhook: WebhookFilter) {
        var dialect = MailSelector.Dialect()
        dialect.hasSuffixKeys = true
        self.selector = MailSelector(dialect)
        self.selector.require(.from, anyOf: webhook.domains.flatMap { ["@\($0)", ".\($0)"] })
        self.selector.require(.list, anyOf: webhook.lists)
        self.selector.require(.stream, anyOf: webhook.streams)
        self.selector.require(.tag, anyOf: webhook.tags)
        self.webhookKinds = webhook.kinds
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
        case .account(let id):
            self.select(id, isConfined: true)
            if scope.isTestOnly || !id.isCustomer { self.scope = scope }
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

    package func matches(_ event: Event) -> Bool {
        var ignored: ConditionSet = []
        if let kinds = self.webhookKinds {
            guard kinds.isEmpty ? !event.kind.isOptIn : kinds.contains(event.kind.label) else {
                return false
            }
            // A webhook gets the news about its account, whichever mail it has chosen.
            if event.kind.isAboutAccount {
                ignored = event.kind == .accountPaused ? .all : .chosenBySender
            }
        }
        guard let event = self.shown(event) else { return false }
        if let meta, !event.message.hasMeta(meta) { return false }
        for word in self.subjectWords {
            let subject = Array((event.message.subject ?? "").utf8)
            guard word.occurs(in: subject, subject.indices) else { return false }
        }
        return self.selector.conditions.isEmpty
            || self.selector.matches(self.traits(of: event), ignoring: ignored)
    }

    private func traits(of event: Event) -> MailTraits {
        let attempt = event.details.facts
        var mail = MailTraits()
        mail.id = event.id
        mail.sender = Suppression.folded(event.sender)
        if self.wanted.from != nil {
            mail.otherSenders = [
                event.message.givenSender, self.takesAnySender ? event.author : nil,
            ]
            .compactMap { $0.map(Suppression.folded) }
        }
        mail.recipient =
            event.kind.isAboutAccount ? event.sender : Suppression.folded(event.address)
        mail.alias = Suppression.folded(event.original)
        guard !event.kind.isAboutAccount else { return mail }
        mail.user = event.message.user
        mail.origin = event.message.client
        mail.bytes = event.message.bytes
        mail.stream = event.stream?.rawValue
        mail.facts = event.message.furtherFacts
        if self.selector.conditions.has(.list) { mail.facts[text: .list] = event.message.list }
        if self.selector.conditions.has(.tag) { mail.facts[text: .tags] = event.message.tags.text }
        mail.isIncoming = event.message.isIncoming
        guard !self.selector.conditions.isDisjoint(with: .ofRecipient) else { return mail }
        // Behind NAT, both the local and the public address select the attempt.
        let local = attempt[text: .localAddress]
        let isLocalWanted = self.wanted.conditions.contains { $0 == .source && $1 == local }
        mail.source = isLocalWanted ? local : attempt.sourceAddress ?? local
        mail.provider = attempt[text: .provider]
        // An attempt at a smart host names that host, and not the recipient's provider.
        if let provider = self.wanted.provider,
            event.details.verdict?.facts[text: .provider] == provider
                || self.providerDomains.contains(event.domain)
                || QueueGroup.isHop(provider) && QueueFilter.names(mail.provider ?? "", provider)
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
