// Account.swift - what an account's clients may send, and what their messages get from it.
//
// Gives     the account's refusals of senders, and its facts for a message.
// Never     permits relaying.
// See       Accounts (whose client it is), AuthorCheck (the header's authors), UserLimit.

package import Primitives
package import QueueModel
package import SMTP
package import Settings

package final class Account: Sendable {
    /// How an account stands to a domain.
    package enum Claim: Sendable {
        case verified
        /// It has added this domain or parent, which is not verified.
        case unverified(String)
        /// The settings declare this domain or parent, whose record has not been looked up yet.
        case unchecked(String)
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
    package let options: AccountOptions
    /// Whether the account's row was made from an `[[account]]`.
    let isDeclared: Bool
    let stream: StreamMark?
    /// A customer and an API key may never send from all domains.
    let needsVerifiedDomain: Bool
    /// The account with the narrower rights of its API keys, or nil if their rights are the same.
    let ofKeys: Account?
    private let domains: DomainPatterns
    /// This answers for a domain as things are now.
    private let verified: @Sendable (Substring) -> Claim
    private let facts: Facts<MessageFact>

    package init(
        _ id: AccountID, _ options: AccountOptions, isDeclared: Bool = false,
        isOfKeys: Bool = false,
        verified: @escaping @Sendable (Substring) -> Claim = { _ in .unclaimed }
    ) {
        self.id = id
        self.options = options
        self.isDeclared = isDeclared
        self.stream = options.stream.flatMap { StreamMark(label: $0.rawValue) }
        self.needsVerifiedDomain = id.isCustomer || isOfKeys
        self.ofKeys =
            self.needsVerifiedDomain
            ? nil : Account(id, options, isOfKeys: true, verified: verified)
        self.domains = DomainPatterns(options.from)
        self.verified = verified
        self.facts = Self.facts(of: id, options)
    }

    /// The queue reads an account's limits from its row. An own account can send before its row is
    /// stored, so its messages carry the limits too.
    private static func facts(of id: AccountID, _ options: AccountOptions) -> Facts<MessageFact> {
        var facts = Facts<MessageFact>()
        facts.account = id
        guard !id.isCustomer else { return facts }
        if !options.pool.isEmpty { facts[text: .pool] = options.pool }
        if options.priority != .normal {
            facts[number: .priority] = UInt64(options.priority.rawValue)
        }
        if options.rate != nil { facts[number: .hasRate] = 1 }
        var carried: CarriedOptions = options.reports == .events ? .reportsAsEvents : []
        if options.complaintsStopAll { carried.insert(.complaintsStopAll) }
        carried.carry(in: &facts)
        return facts
    }

    package var name: String { self.id.name }

    package var isCustomer: Bool { self.id.isCustomer }

    package var hasRate: Bool { self.options.rate != nil }

    package var hasQuota: Bool {
        self.isCustomer || self.options.messagesMax != nil || self.options.bytesMax != nil
    }

    /// Whether it may send from some domains only.
    package var isRestricted: Bool { self.needsVerifiedDomain || !self.options.from.isEmpty }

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
        let hasList = !self.options.from.isEmpty
        if hasList, self.domains.contain(domain) { return nil }
        let step: String
        switch self.verified(domain) {
        case .verified: return nil
        case .unverified(let name):
            step = "publish the DKIM record of \(name.prefix(Self.shownMax)); see GET /v1/domains"
        case .unchecked(let name):
            return Reply(
                451, EnhancedCode(4, 7, 1),
                "The DKIM record of \(name.prefix(Self.shownMax)) is being checked, try again later"
            )
        case .shared(let senders):
            guard let local = localParts().first(where: { !senders.permits($0, at: domain) })
            else { return nil }
            return self.refusal(ofLocal: local, in: field, senders)
        case .sharedUnverified(let name):
            step = "its platform must publish the DKIM record of \(name.prefix(Self.shownMax))"
        case .unclaimed where hasList: return self.refusal("\(what) allowed")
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
        let from = self.options.from
        guard !from.isEmpty else { return Reply(550, EnhancedCode(5, 7, 1), what) }
        let named = from.prefix(Self.namedMax).map { $0.prefix(Self.shownMax) }
        let list = named.joined(separator: ", ") + (from.count > Self.namedMax ? ", ..." : "")
        return Reply(
            550, EnhancedCode(5, 7, 1), "\(what): account \(self.name) may send from \(list)")
    }
}
