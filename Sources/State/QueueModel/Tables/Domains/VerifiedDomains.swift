// VerifiedDomains.swift - from which domains an account may send.
//
// Rule      admission and the signer both ask here. The account's own rows come first, and then
//           those of its platform that its `AllowedSenders` use.
// See       DKIM/Rotation.swift (when a key counts); Docs/Internals/Secrets.md#dkim.

package import Primitives
package import Tables

package struct VerifiedDomains: Sendable {
    package enum Standing: Equatable, Sendable {
        /// The nearest verified one of the domain and its parents.
        case verified(SigningDomain)
        /// The nearest one that the account has added. None is verified.
        case unverified(String)
        case unclaimed
    }

    private let rows: ResidentRows<SigningDomain>
    private var includesDisabled = false

    package init(_ rows: ResidentRows<SigningDomain>) { self.rows = rows }

    /// The mail that was accepted before a domain was disabled is still signed and sent.
    package var forQueuedMail: Self {
        var domains = self
        domains.includesDisabled = true
        return domains
    }

    /// - Parameter domain: in lower case and A-labels.
    package func standing(of domain: Substring, for account: String) -> Standing {
        var (rest, standing) = (domain, Standing.unclaimed)
        while !account.isEmpty, let dot = rest.utf8.firstIndex(of: UInt8(ascii: ".")) {
            if let row = self.rows[SigningDomain.key(String(rest), account: account)],
                self.includesDisabled || !row.isDisabled
            {
                if row.isVerified { return .verified(row) }
                if standing == .unclaimed { standing = .unverified(row.name) }
            }
            rest = rest[rest.utf8.index(after: dot)...]
        }
        return standing
    }

    /// Like `standing`, for the domains that the account's platform shares with the account.
    package func sharedStanding(of domain: Substring, platform: String, senders: AllowedSenders)
        -> Standing
    {
        let standing = self.standing(of: domain, for: Platform.owner(platform))
        switch standing {
        case .verified(let row): return senders.uses(row.name) ? standing : .unclaimed
        case .unverified(let name): return senders.uses(name) ? standing : .unclaimed
        case .unclaimed: return standing
        }
    }
}

extension SigningDomain.Key {
    /// The raw value of `PublicKey.Kind.rsa`.
    package static let rsaKind: UInt8 = 1

    package var isConfirmed: Bool { self.isVouched || self.record == .fits }
}

extension SigningDomain {
    /// How long an account's domain stays verified after its record has gone: a long weekend.
    package static let grace = Duration.seconds(3 * 86_400)

    /// From when the next answer without the record ends the verification; nil if none would.
    package var endOfGrace: WallTime? {
        let trusted = self.keys.filter { $0.kind == Key.rsaKind && self.trusts($0) }
        guard !trusted.contains(where: \.isConfirmed) else { return nil }
        return trusted.map { $0.since + Self.grace }.max()
    }

    package var isVerified: Bool {
        self.keys.contains { $0.kind == Key.rsaKind && self.trusts($0) }
    }

    /// An account's key still counts while its record has been gone for less than the grace time.
    package func trusts(_ key: Key) -> Bool {
        key.isConfirmed || (key.hasFitted && !self.account.isEmpty)
    }
}
