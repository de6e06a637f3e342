// AccountDKIMKeys.swift - the keys for the mail of an account.
//
// Rule      a customer's mail leaves only from a domain that is verified now, and with that
//           domain's keys. An own account falls back to the operator's keys.
// Never     the operator's key for a customer's domain, or a lookup of its own.
// See       Docs/Internals/Secrets.md#dkim.

import DKIM
import NodeAPI
import QueueModel
import SMTP

extension DKIMKeyStore {
    func hasDomains(_ account: String) -> Bool { self.stored?.hasDomains(account) == true }

    /// Returns nil if the operator's keys sign.
    func accountKeys(of origin: MailOrigin, for author: Result<Author, UnsignedReason>)
        throws(SigningFailure) -> [KnownKey]?
    {
        guard let account = origin.account else { return nil }
        if origin.isCustomer { return try self.keys(of: account, for: author) }
        guard case .success(let author) = author, let domain = author.domain, let stored,
            case .verified(let row) = VerifiedDomains(stored.domains).forQueuedMail
                .standing(of: domain[...], for: account)
        else { return nil }
        return row.accountSigners
    }

    private func keys(of account: String, for author: Result<Author, UnsignedReason>)
        throws(SigningFailure) -> [KnownKey]
    {
        guard case .success(let author) = author, let domain = author.domain else {
            let why =
                author == .failure(.headerTooLarge)
                ? "its header is too large" : "it needs one From field, with one domain"
            throw .forbidden("the message cannot be signed: \(why)")
        }
        let domains = self.stored.map { VerifiedDomains($0.domains).forQueuedMail }
        let own = domains?.standing(of: domain[...], for: account) ?? .unclaimed
        if case .verified(let row) = own { return row.accountSigners }
        let row = self.stored?.account(named: account)
        let shared =
            row.flatMap {
                domains?.sharedStanding(of: domain[...], platform: $0.platform, senders: $0.senders)
            } ?? own
        switch shared == .unclaimed ? own : shared {
        case .verified(let row): return row.accountSigners
        case .unverified(let name):
            throw .noKey("the domain \(name) is not verified any more; publish its DKIM record")
        case .unclaimed:
            throw .forbidden("the domain \(domain) has been removed from account \(account)")
        }
    }
}

extension DeliveryLoop {
    func forbid(_ batch: RecipientBatch, _ why: String) {
        self.conclude(batch, Verdict(.failed, Reply(550, EnhancedCode(5, 7, 1), why)))
    }
}
