// SuppressionLookup.swift - the one rule that says whether an entry stops a message.
//
// Cost      it reads only memory: one key for each scope, in each list that has entries.
// See       Deliveries/Screening (when it is asked); Docs/Guides/Suppression.md.

import Primitives
package import SMTP
package import Tables

extension SuppressibleMail {
    var isListMail: Bool { self.list != nil || self.mark == .bulk }

    /// The scopes that stop it, the widest first.
    var scopes: [SuppressionScope] {
        var scopes = self.scopesOfStream
        if self.isMailing { scopes.append(.mailings) }
        if let author = self.guessedAuthor { scopes += [.mailings, .furtherAuthor(author)] }
        if let listID { scopes.append(.discussion(listID)) }
        return scopes
    }

    /// Whether an entry of one of `scopes` applies. Only a complaint's author can rule that out.
    func obeys(_ entry: RowInfo) -> Bool {
        entry.author == nil || self.isMailing || entry.author == self.guessedAuthor
    }

    private var guessedAuthor: AuthorHash? {
        self.authorOfGuessedBulk.map(AuthorHash.init(address:))
    }

    private var scopesOfStream: [SuppressionScope] {
        if let list {
            let contactList = self.hasTopic ? [String(list.prefix { $0 != "." })] : []
            let lists = (contactList + [list]).map(SuppressionScope.list)
            return [.allMail, .unmarked, .allLists] + lists
        }
        switch self.mark {
        case .bulk: return [.allMail, .unmarked, .allLists]
        case nil: return [.allMail, .unmarked]
        case .transactional: return [.allMail]
        }
    }
}

extension RowInfo {
    /// For a row of `AccountSuppression`.
    package var suppressionCause: SuppressionCause? {
        SuppressionCause(rawValue: UInt8(truncatingIfNeeded: self.summary[0]))
    }

    package var author: AuthorHash? {
        AuthorHash(bits: self.summary[0] >> AccountSuppression.authorShift)
    }

    var isOfImport: Bool { self.summary[0] & AccountSuppression.importBit != 0 }
}

extension ClusterRecords {
    /// Why such mail to `address` is stopped now; nil if it is not.
    package func suppression(of address: String, for mail: SuppressibleMail) -> SuppressionCause? {
        if let cause = self.accountSuppression(of: address, for: mail) { return cause }
        guard let entry = self.refusal(of: address) else { return nil }
        return entry.isAutomatic ? (mail.account.isCustomer ? nil : .bounce) : .operatorEntry
    }

    /// Without the operator's list.
    package func accountSuppression(of address: String, for mail: SuppressibleMail)
        -> SuppressionCause?
    {
        let account = mail.account.name
        // Below that level, the queue does not learn a message's mark.
        let scopes = self.usesWishRules || mail.list != nil ? mail.scopes : [.allMail]
        let own = self.entries(of: address, account: account, scopes: scopes)
        if let entry = own.first(where: mail.obeys) { return entry.suppressionCause }
        guard mail.isListMail else { return nil }
        for former in self.formerAccounts(of: account, sender: mail.sender) {
            for entry in self.entries(of: address, account: former, scopes: scopes)
            where entry.suppressionCause != .bounce && mail.obeys(entry)
                && !self.isLifted(entry.version, by: account)
            {
                return entry.suppressionCause
            }
        }
        return nil
    }

    /// The address's entries in one account's list, under all its names.
    package func entries(of address: String, account: String, scopes: [SuppressionScope])
        -> [RowInfo]
    {
        guard self.hasEntries(account) else { return [] }
        var found: [RowInfo] = []
        for name in self.storedNames(of: address, account: account) {
            let prefix = AccountSuppression.key(account, name)
            for scope in scopes {
                let key = prefix + RowKey(scope.keyText)
                if let info = self.info(in: AccountSuppression.table, key) {
                    found.append(info)
                }
            }
        }
        return found
    }

    package func hasEntries(_ account: String) -> Bool {
        self.tables.count(of: AccountSuppression.table, owner: account) > 0
    }

    /// Changes with everything that can stop leased mail.
    package var suppressionDigest: UInt64 {
        let tables = [
            Suppression.table, AccountSuppression.table, SuppressionSettings.table,
            BulkSenders.table,
        ]
        var digest = UInt64(self.level)
        for table in tables { digest &+= self.tables.digest(of: table) }
        return digest
    }
}
