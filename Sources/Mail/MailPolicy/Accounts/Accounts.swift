// Accounts.swift - which account a client that may relay belongs to.
//
// A client with an account's API key belongs to that account. Any other client belongs to the first
// account that names its user or its address. The accounts that commands have created come first,
// and then those of the settings, in their written order.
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

        func firstAccount(user: String?, address: IPAddress?) -> Int? {
            var first = user.flatMap { self.users[$0] } ?? .max
            if let address, let match = self.networks.first(where: { $0.range.contains(address) }) {
                first = min(first, match.account)
            }
            return first == .max ? nil : first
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

    /// Returns the name of the first account that matches.
    package func account(of principal: Principal) -> String? {
        guard !self.names.isEmpty else { return nil }
        let (localUser, address) = (principal.localUser?.name, principal.address)
        let index =
            switch principal.wayIn {
            case .smtp: self.smtp.firstAccount(user: principal.user?.lowercased(), address: address)
            case .http: self.http.firstAccount(user: localUser, address: address)
            case .sendmail: self.sendmail.firstAccount(user: localUser, address: address)
            }
        return index.map { self.names[$0] }
    }

    /// Nil unless the principal's account cannot be told: it must not send without one then.
    fileprivate func refusal(ofUnknown principal: Principal) -> Reply? {
        guard principal.wayIn != .smtp else { return nil }
        let members = principal.wayIn == .http ? self.http : self.sendmail
        guard !members.users.isEmpty else { return nil }
        return principal.refusalOfUnknownUser(neededBy: "account.local_users")
    }
}

/// A reload builds a new value.
struct Accounts: Sendable {
    private let clients: AccountClients
    /// The declared accounts of the operator. They need no row, unlike customers.
    private let own: [String: Account]
    private let declared: Set<String>

    init(_ settings: Settings) {
        let own = settings.accounts.filter(\.options.isOwn)
        self.clients = AccountClients(settings.accounts.map { ($0.name, $0.options) })
        self.own = Dictionary(own.map { ($0.name, Account(.own($0.name), $0.options)) }) { $1 }
        self.declared = Set(settings.accounts.map(\.name))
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
        guard let name = others?.account(of: principal) ?? self.clients.account(of: principal)
        else { return .success(nil) }
        let own = self.own[name]
        // If two accounts shared a name, one's mail and events would be shown to the other's keys.
        guard let account = stored?.account(named: name) ?? own,
            account.isCustomer == (own == nil) || !self.declared.contains(name)
        else { return .failure(.queue(.accountNotStored)) }
        return .success(account)
    }
}
