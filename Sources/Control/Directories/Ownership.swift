// Ownership.swift - which account owns each client, API key, domain and webhook.
//
// A suppression list and a pause belong to an account's name, and its sender is recognized by keys,
// users and networks. A change that separates the two is rarely meant to. For example, an operator
// removes the account `cafe` from a file, but its user can still sign in. That user would now have
// no account, and so no pause and no limit on its sender domains.
//
// Two values of this type describe the state before and after a change, and `moves(to:)` compares
// them. A move is *stated* if the change takes the object from an account that stays.
//
// See       OwnerGuard, which decides what is refused; Docs/Internals/Access.md#changes-of-owner.

import API
import OpenSSL
import Primitives
import QueueModel
import Settings

struct Ownership {
    enum Object: Hashable {
        /// The name is in lower case.
        case user(String)
        case localUser(String, SubmissionMethod)
        case network(AddressRange, SubmissionMethod)
        case key(id: String)
        case domain(String)
        /// Many accounts may use one name or one URL.
        case webhook(name: String, url: String)

        var isClient: Bool {
            switch self {
            case .user, .localUser, .network: true
            case .key, .domain, .webhook: false
            }
        }
    }

    struct Move: Equatable {
        enum Cause {
            /// The change takes the object from its account.
            case stated
            /// The object's account is removed, or was removed earlier.
            case removal
            /// The account still names the client, but another account now comes first.
            case precedence
            /// A new declaration replaces the options that commands have set, and omits the client.
            case declaration
        }

        let object: Object
        let from: String
        /// The name is empty for no account.
        let to: String
        let cause: Cause
    }

    /// The accounts of the settings, and the enabled accounts of the commands.
    private let declared: Set<String>
    private let created: Set<String>
    private var objects: [Object] = []
    /// The accounts that name each object, in the order of their precedence. Never iterated.
    private var claims: [Object: [String]] = [:]
    private var networks: [SubmissionMethod: PatternIndex<NetworkPattern>] = [:]
    /// The account of each rule in `networks`.
    private var networkOwners: [String] = []

    /// - Parameter rows: of these, only the accounts that commands manage count.
    init(_ settings: Settings, _ rows: [AccountRow]) {
        let declared = Set(settings.accounts.map(\.name))
        let created = rows.filter {
            $0.life == .active && !$0.isDeclared && !$0.isDisabled && !declared.contains($0.name)
        }
        self.declared = declared
        self.created = Set(created.map(\.name))
        let withClients = created.filter(\.options.hasClients)
        for row in withClients.sorted(by: { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }) {
            self.addClients(row.options, of: row.name)
        }
        for account in settings.accounts { self.addClients(account.options, of: account.name) }
    }

    /// Adds the accounts that only their rows declare, because this node's settings are outdated
    /// or lost.
    mutating func addDeclared(_ rows: [AccountRow]) {
        for row in rows where row.life == .active && row.isDeclared && self.lacks(row.name) {
            self.addClients(row.options, of: row.name)
        }
    }

    private mutating func addClients(_ options: AccountOptions, of name: String) {
        for user in options.users { self.add(.user(user.lowercased()), of: name) }
        for way in options.localWaysIn {
            for user in options.localUsers { self.add(.localUser(user, way), of: name) }
        }
        for way in options.networkWaysIn {
            for range in options.networks {
                self.add(.network(range, way), of: name)
                self.networks[way, default: PatternIndex()]
                    .add(NetworkPattern(range), rule: self.networkOwners.count)
            }
        }
        self.networkOwners.append(name)
    }

    mutating func addDeclarations(of settings: Settings) {
        for key in settings.apiKeys {
            guard let id = HashedToken(hashing: key.token)?.id else { continue }
            self.add(.key(id: id), of: Self.owner(key.account ?? "", key.role, key.name))
        }
        for domain in settings.domains { self.add(.domain(domain.name), of: domain.account ?? "") }
        for hook in settings.webhooks {
            self.add(.webhook(name: hook.name, url: hook.url.description), of: hook.account)
        }
    }

    /// A removed account keeps all of these until it is deleted.
    mutating func addRows(_ keys: [APIKey], _ domains: [SigningDomain]) {
        for key in keys where key.revokedAt == nil {
            self.add(.key(id: key.id), of: Self.owner(key.account, key.role, key.name))
        }
        for domain in domains where !domain.isDisabled || self.lacks(domain.account) {
            self.add(.domain(domain.name), of: domain.account)
        }
    }

    /// A platform is identified by the name of its keys.
    private static func owner(_ account: String, _ role: String, _ keyName: String) -> String {
        role == Role.platform.rawValue ? Platform.owner(keyName.lowercased()) : account
    }

    private mutating func add(_ object: Object, of name: String) {
        if self.claims[object] == nil { self.objects.append(object) }
        if self.claims[object]?.contains(name) != true {
            self.claims[object, default: []].append(name)
        }
    }

    private func lacks(_ owner: String) -> Bool {
        !owner.isEmpty && Platform.name(ofOwner: owner) == nil
            && !self.declared.contains(owner) && !self.created.contains(owner)
    }

    /// The account that a client gets, or an empty name.
    private func account(ofClient object: Object) -> String {
        guard case .network(let range, let way) = object else {
            return self.claims[object]?.first ?? ""
        }
        let rule = self.networks[way]?.first(NetworkPattern(range))
        return rule.map { self.networkOwners[$0] } ?? ""
    }

    /// Returns what leaves an account. An object that has had no account loses nothing by a move.
    func moves(to next: Ownership) -> [Move] {
        // A new network may be a part of a wider one.
        let newClients = next.objects.filter { $0.isClient && self.claims[$0] == nil }
        return (self.objects + newClients).compactMap { object in
            guard let (from, to) = self.owners(of: object, next), to != from, !from.isEmpty else {
                return nil
            }
            let cause = self.cause(ofTaking: object, from: from, next)
            return Move(object: object, from: from, to: to, cause: cause)
        }
    }

    private func owners(of object: Object, _ next: Ownership) -> (from: String, to: String)? {
        let before = self.claims[object] ?? []
        let after = next.claims[object] ?? []
        switch object {
        case .user, .localUser, .network:
            let (from, to) = (self.account(ofClient: object), next.account(ofClient: object))
            // Otherwise a wider network hides this one, and is compared itself.
            return before.contains(from) || after.contains(to) ? (from, to) : nil
        case .key:
            return after.first.map { (before[0], $0) }
        case .domain, .webhook:
            // What several accounts share, or what its account keeps, does not move.
            let owners = before.filter { !$0.isEmpty }
            guard owners.count == 1, next.lacks(owners[0]) || !after.contains(owners[0]) else {
                return nil
            }
            return after.first { !before.contains($0) }.map { (owners[0], $0) }
        }
    }

    private func cause(ofTaking object: Object, from name: String, _ next: Ownership) -> Move.Cause
    {
        if next.lacks(name) { return .removal }
        if next.claims[object]?.contains(name) == true { return .precedence }
        let isNewlyDeclared = next.declared.contains(name) && self.created.contains(name)
        return isNewlyDeclared && object.isClient ? .declaration : .stated
    }
}
