// AccountWebhook.swift - the table of the webhooks of accounts, platforms and the operator.
//
// Why       the key is the account and one of its `slotsMax` slots, so that requests at several
//           nodes together cannot pass the account's limit. The slot of a `[[webhook]]` is
//           a hash of its name.
// See       WebhookProgress; Docs/Internals/History.md#webhooks.

package import Primitives
package import Tables

/// An event must match each list that is not empty, by any of its entries.
package struct WebhookFilter: Hashable, Sendable {
    package static let entriesMax = 50
    /// The size limit of all entries together.
    package static let bytesMax = 4000

    /// Labels, so that a node keeps the kinds of a later release.
    package var kinds: [String] = []
    /// `NAME`, or `NAME=VALUE`.
    package var tags: [String] = []
    package var lists: [String] = []
    /// The domains of the envelope's sender, in lower case.
    package var domains: [String] = []
    /// Labels of `MailStream`. The row stores them with its options.
    package var streams: [String] = []

    package init() {}

    private var all: [[String]] { [self.kinds, self.tags, self.lists, self.domains] }

    package var byteCount: Int { self.all.joined().reduce(0) { $0 + $1.utf8.count } }

    fileprivate func encode(into writer: inout ByteWriter) {
        for texts in self.all {
            writer.list(texts)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodecError) {
        func texts() throws(CodecError) -> [String] {
            var texts: [String] = []
            for _ in 0..<(try reader.count(atMost: Self.entriesMax)) {
                texts.append(try reader.string(atMost: Self.bytesMax))
            }
            return texts
        }
        (self.kinds, self.tags) = (try texts(), try texts())
        (self.lists, self.domains) = (try texts(), try texts())
    }
}

/// What a row remembers of its `[[webhook]]`. The URL's path and the secrets stay in the settings.
package struct WebhookDeclaration: Hashable, Sendable {
    package var name: String
    /// The name is derived from the URL, so a new `[[webhook]]` without a name may succeed it.
    package var isUnnamed = false
    /// A digest of the URL and the secrets.
    package var fingerprint: UInt64 = 0
    /// The versions of the settings that may have chosen the URL or a secret lie in this range.
    package var firstVersion: UInt64 = 0
    package var lastVersion: UInt64 = 0
    /// In its `events`, `bounced` includes the hard bounces. This needs `FeatureLevel.allBounces`.
    package var hasAllBounces = false

    package init(name: String) { self.name = name }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.string(self.name)
        writer.bool(self.isUnnamed)
        writer.u64(self.fingerprint)
        writer.varint(self.firstVersion)
        writer.varint(self.lastVersion)
        if self.hasAllBounces { writer.bool(true) }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodecError) {
        self.name = try reader.string(atMost: 255)
        self.isUnnamed = try reader.bool()
        self.fingerprint = try reader.u64()
        self.firstVersion = try reader.varint()
        self.lastVersion = try reader.varint()
        if reader.remaining > 0 { self.hasAllBounces = try reader.bool() }
    }
}

package struct AccountWebhook: Hashable, Sendable {
    package static let slotsMax = 20
    package static let descriptionBytesMax = 200
    package static let skippedMax = 50
    package static let eventIDBytesMax = 100

    package enum State: UInt8, Sendable {
        case enabled, disabled
        /// The endpoint has answered 410.
        case gone
    }

    /// The name of an account, or a platform's `Platform.owner`. It is empty for the operator.
    package let account: String
    package let slot: Int
    package let id: String
    package let createdAt: WallTime
    package var url = ""
    package var description = ""
    package var filter = WebhookFilter()
    package var state = State.enabled
    package var secret: Sealed
    /// It signs too, until `oldSecretEnd`.
    package var oldSecret: Sealed?
    package var oldSecretEnd = WallTime(milliseconds: 0)
    package var format = WebhookFormat.posthouse
    /// `USER:PASSWORD`.
    package var basicAuth: Sealed?
    /// The ids of the events that it does not get, the newest last.
    package var skipped: [String] = []
    /// Nil if a command has created the webhook. Any other value needs `FeatureLevel.declarations`.
    package var declaration: WebhookDeclaration?
    /// The number of events in a request. It is not stored, since only a declaration changes it.
    package var batch = 250
    /// The log entry of its creation or last replay. 0: the entry that stores this row.
    package private(set) var epoch: UInt64 = 0
    /// Where the last replay begins.
    private var replayStart: EventPosition?
    /// Counts changes, so that each one ends a wait for a retry.
    package private(set) var revision: UInt64 = 0

    package init(account: String, slot: Int, id: String, createdAt: WallTime, secret: Sealed) {
        (self.account, self.slot, self.id) = (account, slot, id)
        (self.createdAt, self.secret) = (createdAt, secret)
    }

    package static func key(_ account: String, slot: Int) -> RowKey {
        RowKey(account) + RowKey(number: UInt64(slot))
    }

    /// The operator's webhooks get the events of all mail, and may reach any address.
    package var isOperators: Bool { self.account.isEmpty }

    /// False for a later account of its account's name.
    package func belongs(to scope: AccountScope) -> Bool {
        if case .account(let id) = scope.holder, id.storedIndex >= self.epoch { return false }
        return scope.owner ?? "" == self.account
    }

    /// Where the events of this epoch begin.
    package var start: EventPosition { self.replayStart ?? EventPosition(index: self.epoch) }

    package mutating func replay(after position: EventPosition) {
        (self.epoch, self.replayStart) = (0, position)
        self.skipped = []
    }

    package mutating func skip(_ eventID: String) {
        guard !self.skipped.contains(eventID) else { return }
        self.skipped = Array(self.skipped.suffix(Self.skippedMax - 1)) + [eventID]
    }

    /// Such a row needs `FeatureLevel.webhookOptions`.
    package var hasOptions: Bool {
        self.format != .posthouse || self.basicAuth != nil || !self.skipped.isEmpty
            || !self.filter.streams.isEmpty || self.declaration != nil
    }
}

extension AccountWebhook: SealedRow {
    package static let table = Table(
        id: 40, name: "accounts' webhooks", level: FeatureLevel.accountWebhooks, rowsMax: 200_000,
        kind: .resident(bytesMax: 256 << 20), backup: .included)

    package var key: RowKey { Self.key(self.account, slot: self.slot) }

    package var secrets: [Sealed] {
        self.declaration == nil ? [self.secret, self.basicAuth].compactMap { $0 } : []
    }

    package var lossNotice: String {
        let owner = self.isOperators ? "the operator" : "the account \(self.account)"
        return "the secret of a webhook of \(owner): its events wait until it has a new one "
            + "(posthouse webhook rotate \(self.id))"
            + (self.basicAuth == nil ? "" : ", and its password again (posthouse webhook update)")
    }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        var row = self
        if row.epoch == 0 { row.epoch = entry.index }
        row.revision = old.map { $0.revision &+ 1 } ?? 0
        return row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(self.id)
        writer.wallTime(self.createdAt)
        writer.string(self.url)
        writer.string(self.description)
        self.filter.encode(into: &writer)
        writer.u8(self.state.rawValue)
        self.secret.encode(into: &writer)
        writer.optional(self.oldSecret) { $1.encode(into: &$0) }
        writer.wallTime(self.oldSecretEnd)
        writer.varint(self.epoch)
        writer.optional(self.replayStart) { $1.encode(into: &$0) }
        writer.varint(self.revision)
        guard self.hasOptions else { return }
        writer.string(self.format.rawValue)
        writer.optional(self.basicAuth) { $1.encode(into: &$0) }
        writer.list(self.skipped)
        writer.string(self.filter.streams.joined(separator: " "))
        self.declaration?.encode(into: &writer)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.account = try key.text()
        self.slot = Int(clamping: try key.number())
        self.id = try reader.string(atMost: 64)
        self.createdAt = try reader.wallTime()
        self.url = try reader.string(atMost: 4000)
        self.description = try reader.string(atMost: Self.descriptionBytesMax)
        self.filter = try WebhookFilter(from: &reader)
        self.state = try reader.tag("state")
        self.secret = try Sealed(from: &reader)
        self.oldSecret = try reader.optional(Sealed.init(from:))
        self.oldSecretEnd = try reader.wallTime()
        self.epoch = try reader.varint()
        self.replayStart = try reader.optional(EventPosition.init(from:))
        self.revision = try reader.varint()
        guard reader.remaining > 0 else { return }
        guard let format = WebhookFormat(rawValue: try reader.string(atMost: 64)) else {
            throw .unknown("format")
        }
        self.format = format
        self.basicAuth = try reader.optional(Sealed.init(from:))
        for _ in 0..<(try reader.count(atMost: Self.skippedMax)) {
            self.skipped.append(try reader.string(atMost: Self.eventIDBytesMax))
        }
        self.filter.streams = try reader.string(atMost: 64).split(separator: " ").map { String($0) }
        if reader.remaining > 0 { self.declaration = try WebhookDeclaration(from: &reader) }
    }
}
