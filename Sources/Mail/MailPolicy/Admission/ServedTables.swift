// ServedTables.swift - what `relay.domain_tables` and `relay.recipient_tables` say about strangers'
// recipients.
//
// Never     refuses for good unless every table is loaded and lacks the domain or the address.

package import SMTP
package import Settings

package struct ServedTables: Sendable {
    private let lookups: LookupTables
    private let domains: [String]
    private let recipients: [String]
    private let exceptions: DomainPatterns

    /// Fails if the settings name no such table.
    init?(_ settings: Settings) {
        self.lookups = settings.lookups
        self.domains = settings.relay.domainTables
        self.recipients = settings.relay.recipientTables
        self.exceptions = DomainPatterns(settings.relay.recipientTablesExcept)
        if self.domains.isEmpty, self.recipients.isEmpty { return nil }
    }

    var domainKey: (@Sendable (String) -> String?)? {
        guard !self.domains.isEmpty else { return nil }
        return { self.lookups.find($0, in: self.domains, for: .domains).row?.key }
    }

    /// Ask before relaying is denied. The domain's table may be missing, or may just have arrived.
    func delay(of recipient: Recipient) -> AdmissionRefusal? {
        switch self.lookups.find(String(recipient.domain), in: self.domains, for: .domains) {
        case .absent: return nil
        case .found(let row): return .route(Reply(lookupFailedIn: row.table))
        case .unavailable(let table): return .route(Reply(lookupFailedIn: table))
        }
    }

    /// Whether a row says that this very address exists, which no pattern does.
    package func names(_ recipient: Recipient) -> Bool {
        let answer = self.lookups.find(recipient.address, in: self.recipients, for: .recipients)
        return answer.row?.isOfOneAddress == true
    }

    /// Refuses an address in one of our domains that has no row, unless its host will be asked.
    func requireListed(
        _ recipient: Recipient, _ relay: RelayPolicy, _ routes: RouteTable
    ) throws(AdmissionRefusal) {
        guard !self.recipients.isEmpty, !self.exceptions.contain(recipient.domain) else { return }
        let answer = self.lookups.find(recipient.address, in: self.recipients, for: .recipients)
        guard answer.row == nil, relay.pattern(of: String(recipient.domain)) != nil else { return }
        if case .unavailable(let table) = answer,
            routes.verifier(of: recipient, from: .stranger)?.verify != .rcpt
        {
            throw .route(Reply(lookupFailedIn: table))
        }
        // A route may have a better answer, or may itself be waiting for its table.
        if let reply = routes.refusal(of: recipient, from: .stranger) { throw .route(reply) }
        guard routes.verifier(of: recipient, from: .stranger)?.verify != .rcpt else { return }
        throw .unknownRecipient(Reply(550, EnhancedCode(5, 1, 1), "No such recipient here"))
    }
}

extension RelayPolicy {
    /// Fails if the settings name neither a domain nor a table of domains.
    package init?(servedBy settings: Settings, local: LocalAddresses) {
        let tableKey = ServedTables(settings)?.domainKey
        guard tableKey != nil || !settings.relay.domains.isEmpty else { return nil }
        self.init(domains: settings.relay.domains, local: local, tableKey: tableKey)
    }
}
