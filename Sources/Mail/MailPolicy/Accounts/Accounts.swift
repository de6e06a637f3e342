// Accounts.swift - which account a client that may relay belongs to.
//
// A client with an account's API key belongs to that account. Any other client belongs to the first
// account that names its user or, if there is none, to the first that names its address. The
// accounts that commands have created come first, and then those of the settings, in their written
// order.
//
// The conditions of an `[[account]]` are read from the settings and not from its row, which follows
// a moment later. One change can therefore add a network to `relay.allow` and restrict it, and no
// message passes in between.
//
// See       Account; Docs/Guides/Accounts.md.

import Primitives
import SMTP
package import Settings

/// The accounts that the cluster has rows of, for any thread.
package protocol StoredAccounts: Sendable {
    /// Returns nil if there is no such account, or if it is disabled or deleted.
    func account(named name: String) -> Account?

    /// The clients of the accounts that commands have created.
    var clients: AccountClients { get }
}

package final class AccountClients: Sendable {
    /// Whom the accounts name for one way in, with their indexes.
    private struct Members: Sendable {
        /// Signed-in users in lower case, or local users. Each has its first account.
        var users: [String: Int] = [:]
        /// In the order of their accounts.
        var networks: [(range: AddressRange, account: Int)] = []

        init(_ accounts: [AccountOptions], of wayIn: SubmissionMethod) {
            for (index, account) in accounts.enumerated() {
                // Any case, since a password database may accept a name in any case.
                let signedIn = wayIn == .smtp ? account.users.map { $0.lowercased() } : []
                let local = account.localWaysIn.contains(wayIn) ? account.localUsers : []
                for user in signedIn + local where self.users[user] == nil {
                    self.users[user] = index
                }
                guard account.networkWaysIn.contains(wayIn) else { continue }
                self.networks += account.networks.map { ($0, index) }
            }
        }
    }

    private let names: [String]
    private let smtp: Members
    private let http: Members
    private let sendmail: Members

    package init(_ accounts: [(name: String, options: AccountOptions)] = []) {
        let matching = accounts.filter(\.options.hasClients)
        self.names = matching.map(\.name)
        self.smtp = Members(matching.map(\.options), of: .smtp)
        self.http = Members(matching.map(\.options), of: .http)
        self.sendmail = Members(matching.map(\.options), of: .sendmail)
    }

    /// Returns the name of the principal's account.
    ///
    /// - Parameter earlier: accounts that are tried before these.
    package func account(of principal: Principal, after earlier: AccountClients? = nil) -> String? {
        earlier?.account(ofUser: principal) ?? self.account(ofUser: principal)
            ?? earlier?.account(ofAddress: principal) ?? self.account(ofAddress: principal)
    }

    private func members(of wayIn: SubmissionMethod) -> Members {
        switch wayIn {
        case .smtp: self.smtp
        case .http: self.http
        case .sendmail: self.sendmail
        }
    }

    private func account(ofUser principal: Principal) -> String? {
        guard !self.names.isEmpty else { return nil }
        let user =
            principal.wayIn == .smtp ? principal.user?.lowercased() : principal.localUser?.name
        return user.flatMap { self.members(of: principal.wayIn).users[$0] }.map { self.names[$0] }
    }

    private func account(ofAddress principal: Principal) -> String? {
        guard !self.names.isEmpty, let address = principal.address else { return nil }
        let match = self.members(of: principal.wayIn).networks.first { $0.range.contains(address) }
        return match.map { self.names[$0.account] }
    }

    /// Nil unless the principal's account cannot be told: it must not send without one then.
    fileprivate func refusal(ofUnknown principal: Principal) -> Reply? {
        guard principal.wayIn != .smtp, !self.members(of: principal.wayIn).users.isEmpty else {
            return nil
        }
        return principal.refusalOfUnknownUser(neededBy: "account.local_users")
    }
}

/// A reload builds a new value.
struct Accounts: Sendable {
    private let clients: AccountClients
    /// The declared accounts of the operator. They need no row, unlike customers.
    private let own: [String: Account]
    private let declared: [String: AccountOptions]

    init(_ settings: Settings) {
        let ownNames = settings.accountsThatBeginAsOwn
        let own = settings.accounts.filter { ownNames.contains($0.name) }
        self.clients = AccountClients(settings.accounts.map { ($0.name, $0.options) })
        self.own = Dictionary(own.map { ($0.name, Account(.own($0.name), $0.options)) }) { $1 }
        self.declared = settings.accountOptions
    }

    /// The result is nil if the principal has no account.
    func account(of principal: Principal, among stored: (any StoredAccounts)?)
        -> Result<Account?, AdmissionRefusal>
    {
        if let name = principal.keyAccount {
            guard let account = stored?.account(named: name),
                principal.expectedAccount ?? account.id == account.id,
                principal.resendsFor ?? account.id == account.id
            else { return .failure(.queue(.accountGone)) }
            return .success(account.ofKeys ?? account)
        }
        if let id = principal.resendsFor {
            let account = stored?.account(named: id.name) ?? self.own[id.name]
            return id == account?.id ?? .noAccount
                ? .success(account) : .failure(.queue(.accountGone))
        }
        let others = stored?.clients
        if let reply = others?.refusal(ofUnknown: principal)
            ?? self.clients.refusal(ofUnknown: principal)
        {
            return .failure(.account(reply))
        }
        guard let name = self.clients.account(of: principal, after: others) else {
            return .success(nil)
        }
        guard let account = stored?.account(named: name) ?? self.own[name],
            self.isDeclaredKind(account)
        else { return .failure(.queue(.accountNotStored)) }
        return .success(account)
    }

    /// If two accounts shared a name, one's mail and events would be shown to the other's keys.
    private func isDeclaredKind(_ account: Account) -> Bool {
        guard let options = self.declared[account.name] else { return true }
        // A declaration that states no kind keeps the kind that it has begun with.
        return account.isDeclared && options.own == nil
            || account.isCustomer == (self.own[account.name] == nil)
    }
}
