// Accounts.swift - which `[[account]]` a client that may relay belongs to, and what follows.
//
// Takes     the settings; a principal.
// Gives     the first account that names its user or address; that account's refusals and facts.
// Never     permits relaying.
// See       AuthorCheck (the header's authors), UserLimit; Docs/Guides/Accounts.md.

package import Primitives
package import QueueModel
package import SMTP
package import Settings

/// A reload builds a new value.
package struct Accounts: Sendable {
    /// Whom the accounts name for one way in, with their indexes.
    private struct Members: Sendable {
        /// Signed-in users in lower case, or local users. Each has its first account.
        var users: [String: Int] = [:]
        /// In the order of their accounts.
        var networks: [(range: AddressRange, account: Int)] = []

        init(_ accounts: [Settings.Account], of wayIn: SubmissionMethod) {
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

    private let all: [Account]
    private let smtp: Members
    private let http: Members
    private let sendmail: Members

    package init(_ settings: Settings) {
        self.all = settings.accounts.map { Account($0) }
        self.smtp = Members(settings.accounts, of: .smtp)
        self.http = Members(settings.accounts, of: .http)
        self.sendmail = Members(settings.accounts, of: .sendmail)
    }

    package func account(of principal: Principal) -> Account? {
        guard !self.all.isEmpty else { return nil }
        if let id = principal.resendsFor { return self.all.first { $0.id == id } }
        let (localUser, address) = (principal.localUser?.name, principal.address)
        let index =
            switch principal.wayIn {
            case .smtp: self.smtp.firstAccount(user: principal.user?.lowercased(), address: address)
            case .http: self.http.firstAccount(user: localUser, address: address)
            case .sendmail: self.sendmail.firstAccount(user: localUser, address: address)
            }
        return index.map { self.all[$0] }
    }

    /// Nil unless the principal's account cannot be told: it must not send without one then.
    func refusal(ofUnknown principal: Principal) -> Reply? {
        guard principal.wayIn != .smtp, !principal.isRelay else { return nil }
        let members = principal.wayIn == .http ? self.http : self.sendmail
        guard !members.users.isEmpty else { return nil }
        return principal.refusalOfUnknownUser(neededBy: "account.local_users")
    }
}

package final class Account: Sendable {
    /// How a managed account stands to a domain.
    package enum Claim: Sendable {
        case verified
        /// It has added this domain or parent, which is not verified.
        case unverified(String)
        /// Its platform has verified the domain, and allows it these addresses.
        case shared(AllowedSenders)
        /// Its platform shares this domain or parent, which is not verified.
        case sharedUnverified(String)
        case unclaimed
    }

    /// Allowed domains that a refusal lists.
    private static let namedMax = 3
    /// Characters of a domain in a refusal, so that the reply fits a line of 512 bytes.
    private static let shownMax = 80

    package let id: AccountID
    package let hasRate: Bool
    package let options: AccountOptions
    /// The stream of a static account. A managed account has none, because its keys have streams.
    let stream: StreamMark?
    private let from: [String]
    private let domains: DomainPatterns
    /// Only a managed account has it. It answers for a domain as things are now.
    private let verified: (@Sendable (Substring) -> Claim)?
    private let facts: Facts<MessageFact>

    init(_ settings: Settings.Account) {
        self.id = .own(settings.name)
        self.from = settings.from
        self.stream = settings.stream.flatMap { StreamMark(label: $0.rawValue) }
        (self.domains, self.verified) = (DomainPatterns(settings.from), nil)
        var facts = Facts<MessageFact>()
        facts.account = self.id
        if !settings.pool.isEmpty { facts[text: .pool] = settings.pool }
        switch settings.priority {
        case .high: facts[number: .priority] = UInt64(Priority.high.rawValue)
        case .normal: break
        case .low: facts[number: .priority] = UInt64(Priority.low.rawValue)
        }
        if settings.rate != nil { facts[number: .hasRate] = 1 }
        var options = AccountOptions()
        options.reportsAsEvents = settings.reports == .events
        options.skipsSuppressed = settings.suppressed == .skip
        options.complaintsStopAll = settings.complaints == .all
        options.keepsSubjects = settings.subjects
        options.keepContent = settings.keepContent
        options.carry(in: &facts)
        self.options = options
        self.facts = facts
        self.hasRate = settings.rate != nil
    }

    /// The queue reads its pool, priority and rate from the cluster's table, not from messages.
    package init(
        managed id: AccountID, hasRate: Bool, options: AccountOptions = AccountOptions(),
        verified: @escaping @Sendable (Substring) -> Claim
    ) {
        invariant(id.isCustomer, "only a managed account has verified domains")
        self.id = id
        self.hasRate = hasRate
        self.options = options
        self.verified = verified
        self.from = []
        self.stream = nil
        self.domains = DomainPatterns([])
        var facts = Facts<MessageFact>()
        facts.account = id
        self.facts = facts
    }

    package var name: String { self.id.name }

    package var isCustomer: Bool { self.id.isCustomer }

    /// Whether it may send from some domains only.
    package var isRestricted: Bool { self.isCustomer || !self.from.isEmpty }

    /// Makes a message the account's.
    package func annotate(_ envelope: inout Envelope) {
        guard !envelope.facts.isEmpty else {
            envelope.facts = self.facts
            return
        }
        for tag in [
            MessageFact.account, .pool, .priority, .hasRate, .customerIndex, .accountOptions,
        ] {
            envelope.facts[bytes: tag] = self.facts[bytes: tag]
        }
    }

    /// Nil if the account may use this envelope sender. The null sender is always allowed.
    ///
    /// - Parameter sender: as the grammar gives it, and rewritten.
    package func refusal(ofSender sender: String) -> Reply? {
        guard self.isRestricted, !sender.isEmpty else { return nil }
        let domain = Recipient(address: sender).domain
        return self.refusal(ofDomain: domain, in: "Sender") {
            [String(decoding: sender.utf8.dropLast(domain.utf8.count + 1), as: UTF8.self)]
        }
    }

    /// - Parameters:
    ///   - domain: in lower case and A-labels.
    ///   - field: where the client has named it.
    ///   - localParts: those at the domain. They are needed only for a platform's domain.
    func refusal(
        ofDomain domain: Substring, in field: String, localParts: () -> [String]
    ) -> Reply? {
        var what: String { "\(field) domain \(domain.prefix(Self.shownMax)) is not" }
        guard let verified else {
            return self.domains.contain(domain) ? nil : self.refusal("\(what) allowed")
        }
        let step: String
        switch verified(domain) {
        case .verified: return nil
        case .unverified(let name):
            step = "publish the DKIM record of \(name.prefix(Self.shownMax)); see GET /v1/domains"
        case .shared(let senders):
            guard let local = localParts().first(where: { !senders.permits($0, at: domain) })
            else { return nil }
            return self.refusal(ofLocal: local, in: field, senders)
        case .sharedUnverified(let name):
            step = "its platform must publish the DKIM record of \(name.prefix(Self.shownMax))"
        case .unclaimed: step = "add it with POST /v1/domains, and publish its DKIM record"
        }
        return Reply(
            550, EnhancedCode(5, 7, 1), "\(what) verified for account \(self.name): \(step)")
    }

    private func refusal(ofLocal local: String, in field: String, _ senders: AllowedSenders)
        -> Reply
    {
        guard !local.isEmpty else {
            return self.refusal(
                "\(field) can be read as another address; write NAME <ADDRESS>, "
                    + "without an @ in the name")
        }
        // A reply must be ASCII.
        let named = senders.entries.prefix(Self.namedMax).map { entry in
            String(entry.prefix(Self.shownMax).map { $0.isASCII ? $0 : "?" })
        }
        let more = senders.entries.count > Self.namedMax ? ", ..." : ""
        return self.refusal(
            "\(field) address is not allowed for account \(self.name): its platform allows "
                + named.joined(separator: ", ") + more)
    }

    func refusal(_ what: String) -> Reply {
        guard !self.isCustomer else { return Reply(550, EnhancedCode(5, 7, 1), what) }
        let named = self.from.prefix(Self.namedMax).map { $0.prefix(Self.shownMax) }
        let list = named.joined(separator: ", ") + (self.from.count > Self.namedMax ? ", ..." : "")
        return Reply(
            550, EnhancedCode(5, 7, 1), "\(what): account \(self.name) may send from \(list)")
    }
}
