// AccountDKIMKeys.swift - the keys for the mail of a managed account.
//
// Rule      such mail leaves only from a domain that is verified now, and with that domain's keys.
// Never     the operator's key for the domain, or a lookup of its own.
// See       Docs/Internals/Secrets.md#dkim.

import DKIM
import QueueModel
import SMTP

extension DKIMKeyStore {
    func keys(of account: String, for author: Result<Author, UnsignedReason>) throws(SigningFailure)
        -> [KnownKey]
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
        let managed = self.stored?.account(named: account)
        let shared =
            managed.flatMap {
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
    func forbid(_ piece: Piece, _ why: String) {
        self.conclude(piece, Verdict(.failed, Reply(550, EnhancedCode(5, 7, 1), why)))
    }
}
