// AccountScope.swift - the accounts whose data an API key or a webhook may see.
//
// An operator sees all mail, an account sees its own mail, and a platform sees the mail of all its
// accounts. A platform can have thousands of accounts, and creates more while it waits for events.
// Its scope is therefore not a list: each question looks up one row of the table of accounts.
//
// For example, the platform `mall` deletes its account `shop`. The row remains for a day, so the
// platform's webhook still gets the account's last events. Then the platform `fair` creates a new
// `shop`. The new row has another `AccountID`, so neither platform sees the other's events.
//
// See       Docs/Internals/Access.md#platforms.

package import Primitives

package struct AccountScope: Hashable, Sendable {
    package enum Holder: Hashable, Sendable {
        case operators
        case account(AccountID)
        case platform(String)
    }

    package let holder: Holder
    /// A test key asks, so the scope has only the mail of test keys.
    package var isTestOnly = false
    private let row: @Sendable (String) -> AccountRow?

    /// - Parameter row: returns the row that has a name now, even if its account is deleted.
    package init(_ holder: Holder, row: @escaping @Sendable (String) -> AccountRow?) {
        self.holder = holder
        self.row = row
    }

    package func includes(_ id: AccountID) -> Bool {
        switch self.holder {
        case .operators: return true
        case .account(let own): return id == own
        case .platform(let name):
            // The events of a platform's own domains have the platform in place of an account.
            guard id.isCustomer else { return Platform.name(ofOwner: id.name) == name }
            return self.row(id.name).map { $0.platform == name && $0.id == id } ?? false
        }
    }

    /// The holder sees the account's events after this log index. Earlier events of an own account
    /// may be those of a former account, or may not mark the recipients that are hidden from it.
    package func start(of id: AccountID) -> UInt64 {
        id.isCustomer ? 0 : self.row(id.name)?.createdIndex ?? 0
    }

    /// Returns the row that has this name now, if the scope includes its account.
    package func includedRow(named name: String) -> AccountRow? {
        self.row(name).flatMap { self.includes($0.id) ? $0 : nil }
    }

    /// Whether the holder's lists have the rows that are stored under this account's name.
    package func lists(_ name: String) -> Bool {
        self.holder == .operators
            || self.includedRow(named: name).map { $0.life == .active && !$0.isDisabled } == true
    }

    /// The name under which the holder's webhooks and domains are stored, or nil for operators.
    package var owner: String? {
        switch self.holder {
        case .operators: nil
        case .account(let id): id.name
        case .platform(let name): Platform.owner(name)
        }
    }

    /// Returns `platform:NAME` if the account with this name belongs to a platform now.
    package func platformOwner(ofAccount name: String) -> String? {
        self.row(name).flatMap { $0.platform.isEmpty ? nil : Platform.owner($0.platform) }
    }

    package static func == (a: Self, b: Self) -> Bool {
        a.holder == b.holder && a.isTestOnly == b.isTestOnly
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.holder) }
}

extension Platform {
    /// No account's name has a colon.
    private static let ownerPrefix = "platform:"

    /// Returns what a platform's own webhooks and domains have in place of an account's name.
    package static func owner(_ name: String) -> String { Self.ownerPrefix + name }

    /// Returns nil if the owner is not a platform.
    package static func name(ofOwner owner: String) -> String? {
        guard owner.utf8.starts(with: Self.ownerPrefix.utf8) else { return nil }
        return String(decoding: owner.utf8.dropFirst(Self.ownerPrefix.utf8.count), as: UTF8.self)
    }
}
