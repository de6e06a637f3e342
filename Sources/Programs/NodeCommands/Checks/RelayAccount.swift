// RelayAccount.swift - an account with a row, as `posthouse check relay` needs it.
//
// Takes     the account and its domains from the running node.

import API
import CLI
import CommandIO
import MailPolicy
import Primitives
import QueueModel
import Settings

struct RelayAccount {
    let document: AccountDocument
    /// The key with which the client sends.
    let key: KeyIdentity
    private let domains: [DomainDocument]

    /// - Parameter key: the name or the id of one of the account's keys.
    init(named name: String, key: String?, from node: AdminClient?) throws(CommandFailure) {
        guard let node else {
            throw CommandFailure(.noNodeReachable, "--account needs a running node on this machine")
        }
        var (path, query) = (AccountPath(), DomainQuery())
        path.name = name
        self.document = try node.call(API.showAccount, path).value
        query.owner.account = self.document.name
        var domains = try node.domains(query)
        if case let senders = AllowedSenders(self.document.options.senders),
            !senders.entries.isEmpty
        {
            query.owner.account = Platform.owner(self.document.options.platform)
            domains += try node.domains(query).filter { senders.uses($0.domain) }
        }
        self.domains = domains
        self.key = try Self.key(key, of: self.document.name, from: node)
    }

    /// Returns nil unless the node knows more about the client's account than the settings do.
    init?(of client: Principal, _ settings: Settings, from node: AdminClient?)
        throws(CommandFailure)
    {
        // A user who may not list the accounts still gets the answer of the settings.
        let all = (try? node?.accounts().accounts) ?? []
        let created = all.filter { !$0.isDeclared && $0.state != "disabled" }
            .sorted { ($0.created, $0.name) < ($1.created, $1.name) }
        let candidates =
            created.map { ($0.name, $0.options) } + settings.accounts.map { ($0.name, $0.options) }
        let name = AccountClients(candidates).account(of: client)
        guard let found = all.first(where: { $0.name == name }),
            !found.options.isOwn || !settings.accountsThatBeginAsOwn.contains(found.name)
        else { return nil }
        try self.init(named: found.name, key: nil, from: node)
    }

    private static func key(
        _ wanted: String?, of account: String, from node: AdminClient
    ) throws(CommandFailure) -> KeyIdentity {
        guard let wanted else { return KeyIdentity(name: "KEY", id: "KEY") }
        var query = KeysQuery()
        query.account = account
        let keys = try node.call(API.listKeys, query: query).value.keys
        guard let key = keys.first(where: { $0.id == wanted || $0.name == wanted }) else {
            throw CommandFailure(.noSuchThing, "\(account) has no key \(Human.safe(wanted))")
        }
        return KeyIdentity(name: key.name, id: key.id)
    }

    /// The nearest verified one of the domain and its parents; else the nearest that it has added.
    func claim(of domain: Substring) -> DomainDocument? {
        self.domains.filter { $0.domain == domain || domain.hasSuffix(".\($0.domain)") }
            .max { self.rank(of: $0) < self.rank(of: $1) }
    }

    /// The account's own verified domain comes before its platform's.
    private func rank(of domain: DomainDocument) -> (Int, Int) {
        let isOwn = domain.account == self.document.name
        return (domain.isVerified ? (isOwn ? 2 : 1) : 0, domain.domain.count)
    }

    /// As admission knows it. The API does not tell the index, and a trial needs none, since it
    /// queues nothing. No stored account has the index 0.
    var account: Account {
        let (name, options) = (self.document.name, self.document.options)
        let id: AccountID = options.isOwn ? .own(name) : .customer(name, createdIndex: 0)
        return Account(id, options, isDeclared: self.document.isDeclared) { domain in
            guard let found = self.claim(of: domain) else { return .unclaimed }
            if found.account == self.document.name {
                return found.isVerified ? .verified : .unverified(found.domain)
            }
            return found.isVerified
                ? .shared(AllowedSenders(options.senders)) : .sharedUnverified(found.domain)
        }
    }
}
