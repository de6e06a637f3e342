// AccountSuppression.swift - the table of addresses that get none, or part, of an account's mail.
//
// Key       account, address, scope: one prefix finds an account's rows, another an address's.
// Limits    each account has a share. Only entries that refusals have added are ever evicted.
// See       SuppressionLookup (who obeys them); Docs/Guides/Suppression.md.

package import Primitives
package import SMTP
package import Tables

/// Which of an account's mail an entry stops.
package enum SuppressionScope: Hashable, Sendable {
    case allMail
    /// As `allLists`, and also mail that is not expressly transactional.
    case unmarked
    /// All bulk mail, and all mail that names a list.
    case allLists
    /// As `MailList.name` gives it.
    case list(String)

    /// As in the row's key.
    package var text: String {
        switch self {
        case .allMail: ""
        case .unmarked: "**"
        case .allLists: "*"
        case .list(let name): name
        }
    }

    /// Nil if the text is neither empty, nor `*` or `**`, nor a list's name.
    package init?(text: String) {
        if let wide = [Self.allMail, .unmarked, .allLists].first(where: { $0.text == text }) {
            self = wide
        } else {
            guard let name = MailList.name(text) else { return nil }
            self = .list(name)
        }
    }
}

package struct AccountSuppression: Hashable, Sendable {
    /// Empty: the mail that has no account.
    package let account: String
    package let scope: SuppressionScope
    package let cause: SuppressionCause
    /// Its `isAutomatic` says that refusals have added it.
    package var entry: Suppression

    package init(
        _ entry: Suppression, account: String, scope: SuppressionScope, cause: SuppressionCause
    ) {
        (self.entry, self.account, self.scope, self.cause) = (entry, account, scope, cause)
    }

    /// The prefix of the keys of all scopes.
    package static func key(_ account: String, _ address: String) -> RowKey {
        RowKey(account) + Suppression.key(address)
    }

    package static func key(_ account: String, _ address: String, _ scope: SuppressionScope)
        -> RowKey
    {
        Self.key(account, address) + RowKey(scope.text)
    }
}

extension AccountSuppression: TableRow {
    /// Set in the summary, above the cause, if the entry has a batch.
    static let importBit: UInt64 = 1 << 8
    package static let share = Table.Share(rowsMax: 2_000_000, assuredRows: 500)
    package static let table = Table(
        id: 44, name: "accounts' suppressed addresses", level: FeatureLevel.accountSuppression,
        rowsMax: 40_000_000, kind: .large(summaryWords: 1), expires: true, backup: .included,
        share: Self.share)

    package var key: RowKey { RowKey(self.account) + self.entry.key + RowKey(self.scope.text) }
    package var expiry: QueueTime? { self.entry.expiry }
    package var evictionOrder: QueueTime? { self.entry.evictionOrder }
    package var summary: [UInt64] {
        [UInt64(self.cause.rawValue) | (self.entry.batch == 0 ? 0 : Self.importBit)]
    }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        self.entry.stored(over: nil, in: entry).map {
            Self($0, account: self.account, scope: self.scope, cause: self.cause)
        }
    }

    package func encode(into writer: inout ByteWriter) {
        self.entry.encode(into: &writer)
        writer.u8(self.cause.rawValue)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let account = try key.text()
        let entry = try Suppression(key: &key, from: &reader)
        guard let scope = SuppressionScope(text: try key.text()),
            let cause = SuppressionCause(rawValue: try reader.u8()), cause != .operatorEntry,
            cause == .bounce || !entry.isAutomatic
        else { throw .outOfRange("scope or cause of a suppression") }
        self.init(entry, account: account, scope: scope, cause: cause)
    }

    package static func sample(_ number: Int, _ generator: inout Generator) -> Self {
        let entry = Suppression.sample(number, &generator)
        return Self(
            entry, account: "sample \(number % 3)",
            scope: number % 2 == 0 ? .allMail : .list("news"),
            cause: entry.isAutomatic ? .bounce : .unsubscribe)
    }
}
