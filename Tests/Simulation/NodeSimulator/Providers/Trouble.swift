// Trouble.swift - one reason for which providers refuse mail for a while, and their replies.
//
// The replies have the codes and the key words that real providers use, because the product's
// classifier reads them.
//
// See       Providers.swift, which applies the troubles; ProviderChecks.swift.

import Primitives
import SMTP
import Throttle

package enum TroubleKind: String, CaseIterable, Sendable {
    /// One provider defers each new combination of source address, sender and recipient.
    case greylisting
    /// One provider accepts only a certain rate from each source address.
    case rateLimit
    /// One provider refuses one source address.
    case block
    /// All providers refuse one source address, and name a block list.
    case listing
    /// All providers refuse one sender domain from one source address.
    case spf
    /// The DKIM record of one domain is deleted, and one provider refuses that domain's mail.
    case lostDKIM
    /// One provider accepts only a certain rate of the mail that one domain has signed.
    case domainLimit
    /// One client's mail gets the reply of another trouble, and all other mail is accepted.
    case provocation

    var isOfAddress: Bool { [.block, .listing, .spf].contains(self) }
}

struct Trouble {
    var kind: TroubleKind
    var provider: String
    var address: String
    var customer: Customer
    var begin: Instant
    var end: Instant
    /// How long greylisting defers a message.
    var delay: Duration
    /// Chooses among the wordings of a reply.
    var wording: Int
    /// The trouble whose reply a provocation gets.
    var imitated: TroubleKind
    /// A provocation succeeds only from `address`, so that the address seems to be at fault.
    var isSelective: Bool

    func isActive(at now: Instant) -> Bool { self.begin <= now && now < self.end }

    /// Returns whether the trouble applies to this mail from this address.
    func applies(to mail: ProviderMail, from address: String) -> Bool {
        let isAtProvider = mail.provider == self.provider
        let isFromAddress = address == self.address
        switch self.kind {
        case .greylisting, .rateLimit: return isAtProvider
        case .block: return isAtProvider && isFromAddress
        case .listing: return isFromAddress
        case .spf: return isFromAddress && mail.customer.sender == self.customer.sender
        case .lostDKIM, .domainLimit:
            return isAtProvider && mail.customer.signingDomain == self.customer.signingDomain
        case .provocation: return mail.customer.provokes && (isFromAddress || !self.isSelective)
        }
    }

    var summary: String {
        let name = self.kind == .provocation ? "provocation of \(self.imitated)" : "\(self.kind)"
        let address = self.kind.isOfAddress || self.isSelective ? " \(self.address)" : ""
        return "\(name) [\(self.provider) \(self.customer.name)\(address) #\(self.wording)] "
            + "\(self.begin.secondsText) to \(self.end.secondsText)"
    }

    func reply(to address: String) -> (reply: Reply, stage: ReplyStage) {
        let kind = self.kind == .provocation ? self.imitated : self.kind
        let replies = self.replies(of: kind, to: address)
        let isAboutContent = [.rateLimit, .lostDKIM, .domainLimit].contains(kind)
        return (replies[self.wording % replies.count], isAboutContent ? .data : .recipient)
    }

    private func replies(of kind: TroubleKind, to address: String) -> [Reply] {
        let unusualRate = "We have detected an unusual rate of unsolicited mail originating from"
        let (signer, sender) = (self.customer.signingDomain, self.customer.senderDomain)
        switch kind {
        case .greylisting, .provocation:
            return [
                Reply(450, EnhancedCode(4, 2, 0), "Recipient address rejected: Greylisted"),
                Reply(451, EnhancedCode(4, 3, 0), "Temporary local problem, try again later"),
                Reply(451, EnhancedCode(4, 7, 1), "Service unavailable, try again later"),
                Reply(450, EnhancedCode(4, 0, 0), "Not now"),
            ]
        case .rateLimit:
            return [
                Reply(421, EnhancedCode(4, 7, 28), "\(unusualRate) your IP address \(address)"),
                Reply(451, EnhancedCode(4, 7, 650), "The mail server [\(address)] is rate limited"),
            ]
        case .block:
            return [
                Reply(
                    550, EnhancedCode(5, 7, 606), "Access denied, banned sending IP [\(address)]"),
                Reply(554, EnhancedCode(5, 7, 1), "Your IP address \(address) is blocked"),
            ]
        case .listing:
            let text = "Client host [\(address)] blocked using zen.spamhaus.org"
            return [Reply(554, EnhancedCode(5, 7, 1), "Service unavailable; \(text)")]
        case .spf:
            return [
                Reply(550, EnhancedCode(5, 7, 23), "The message was rejected: SPF check failed"),
                Reply(550, EnhancedCode(5, 7, 1), "SPF of \(sender) does not allow \(address)"),
                Reply(550, EnhancedCode(5, 7, 515), "Denied. Spf= Fail , Dkim= Pass , DMARC= Pass"),
                Reply(550, EnhancedCode(5, 7, 26), "Unauthenticated email fails the DMARC policy"),
            ]
        case .lostDKIM:
            let text = "This mail is blocked because the sender is unauthenticated."
            return [Reply(550, EnhancedCode(5, 7, 26), "\(text) DKIM = did not pass")]
        case .domainLimit:
            return [
                Reply(421, EnhancedCode(4, 7, 28), "\(unusualRate) your DKIM domain [\(signer) 36]")
            ]
        }
    }
}

extension Instant {
    var secondsText: String { "\(Double(self.nanoseconds / 100_000_000) / 10) s" }
}
