// BulkSenders.swift - the table of the accounts under which a domain has sent bulk mail.
//
// Suppression entries belong to an account, but a recipient unsubscribes from a sender, whichever
// account that sender uses. For example, shop.example sends its newsletter without an account, and
// later becomes a customer. The earlier unsubscribes must still apply.
//
// This table therefore lists up to 32 accounts for each domain of an envelope sender. There are
// three kinds: no account, one of the operator's own accounts, and a customer. If a domain's bulk
// mail comes from another kind of account, the sender is assumed to have moved, and inherits the
// entries for bulk mail. Two accounts of the same kind are different senders, and share nothing.
//
// See       SuppressionLookup; LiftedEntry; Docs/Internals/Delivery.md#suppression.

package import Primitives
package import Tables

package struct BulkSenders: TableRow {
    package static let table = Table(
        id: 123, name: "senders of bulk mail", level: FeatureLevel.wishes, rowsMax: 20_000,
        kind: .resident(bytesMax: 8 << 20), backup: .included)
    static let accountsMax = 32

    /// This is the domain of the envelope's sender.
    let domain: String
    package var accounts: [AccountID] = []

    init(domain: String) { self.domain = domain }

    package var key: RowKey { RowKey(self.domain) }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.accounts.count)
        for account in self.accounts {
            writer.string(account.name)
            writer.varint(account.storedIndex)
        }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.init(domain: try key.text())
        for _ in 0..<(try reader.count(atMost: Self.accountsMax)) {
            self.accounts.append(
                AccountID(name: try reader.string(), storedIndex: try reader.varint()))
        }
    }
}

extension ClusterRecords {
    /// Notes that the account sends bulk mail from this address.
    ///
    /// - Parameter hasWishes: it has entries to pass on. Otherwise it only joins a known domain.
    package mutating func noteBulkSender(_ sender: String, of account: AccountID, hasWishes: Bool) {
        let domain = Suppression.lowercaseDomain(of: sender)
        guard self.usesWishRules, !domain.isEmpty else { return }
        let known = self.row(BulkSenders.self, RowKey(domain))
        // Customers leave half of the table to the operator's own senders.
        let isCrowded = self.tables.count(of: BulkSenders.table) >= BulkSenders.table.rowsMax / 2
        guard known != nil || hasWishes && !(account.isCustomer && isCrowded) else { return }
        if known == nil, account.isCustomer {
            let half = BulkSenders.table.rowsMax / 2
            guard self.admitsRow(of: account.name, to: BulkSenders.table, capacity: half) else {
                return
            }
        }
        var row = known ?? BulkSenders(domain: domain)
        guard !row.accounts.contains(account), row.accounts.count < BulkSenders.accountsMax else {
            return
        }
        // A customer that borrows a domain must not suppress the operator's mail from that domain.
        if let row = self.accountRow(account.name), row.hasHadSenders, row.id == account {
            let domains = VerifiedDomains(self.rows(SigningDomain.self))
            guard case .verified = domains.standing(of: domain[...], for: row.name) else {
                return
            }
        }
        row.accounts.append(account)
        self.tables.put(row)
    }

    /// The names of the accounts whose entries for bulk mail also hold for this one.
    ///
    /// - Parameter sender: that of a message; nil for all that the account has used.
    package func formerAccounts(of name: String, sender: String?) -> [String] {
        guard self.usesWishRules else { return [] }
        let account = self.currentAccount(named: name)
        var others: [AccountID] = account.isCustomer ? [] : [.noAccount]
        if let sender {
            let key = RowKey(Suppression.lowercaseDomain(of: sender))
            others += self.row(BulkSenders.self, key)?.accounts ?? []
        } else {
            for row in self.rows(BulkSenders.self).all()
            where row.accounts.contains(account) {
                others += row.accounts
            }
        }
        var names: [String] = []
        for other in others where other.name != name && !names.contains(other.name) {
            if self.hasLostName(other) { continue }
            let now = self.hasLeftList(other) ? other : self.currentAccount(named: other.name)
            let isOtherKind =
                now.isCustomer != account.isCustomer || now.name.isEmpty != name.isEmpty
            if isOtherKind, now == other || !other.isCustomer { names.append(other.name) }
        }
        return names
    }

    private func currentAccount(named name: String) -> AccountID {
        self.activeAccount(named: name)?.id ?? AccountID(name: name, createdIndex: nil)
    }
}
