// DKIMKeyChooser.swift - decides which DKIM keys sign a message.
//
// A domain can have several keys, from key files and from commands. A signature is useful only if
// the DNS has the matching public key; the key's record then "fits". The chooser tries the domain
// of `From` and then its parents, and for each domain the keys from files before the others.
// Among a domain's RSA keys, it selects:
//
// 1. the newest key whose record fits;
// 2. otherwise, the newest key whose record did fit, and is now missing;
// 3. otherwise, the oldest key for which the DNS has never answered.
//
// A doubtful key may sign because receivers treat a failed signature like a missing one. An Ed25519
// key is selected in the same way, but signs only together with an RSA key. The domain of the
// setting `dkim.own` adds its signature too. If no key signs for `From`, the result has an
// `UnsignedReason`.
//
// For example, example.com has the key files s1 and s2, and the newer s2 is not yet published. Mail
// from news.example.com is signed with s1 until a lookup finds the record of s2.
//
// The chooser does no I/O. `due` lists the records that the caller must look up, `learn` caches the
// answers, and `choose` makes the decision.
//
// See       Docs/Guides/DKIM.md#which-key-signs.

import OpenSSL
package import Primitives
package import Settings

/// Why a message gets no signature for its From domain. Raw values appear in the log.
package enum UnsignedReason: String, Error, Sendable {
    case noKey = "no_key"
    case badKey = "bad_key"
    case noRSAKey = "no_rsa_key"
    case noRecord = "no_record"
    case recordDiffers = "record_differs"
    case noFrom = "no_from"
    case twoFrom = "two_from"
    case headerTooLarge = "header_too_large"
    case alreadySigned = "already_signed"
    case stranger
    case route
}

package struct KeyChoice: Hashable, Sendable {
    package var keys: [KnownKey] = []
    package var reason: UnsignedReason?

    package init(reason: UnsignedReason? = nil) { self.reason = reason }

    /// Describes the choice for the log: `example.com/s1`, `no_key`, or `no_key,relay.example/s1`.
    package var text: String {
        ((self.reason.map { [$0.rawValue] } ?? []) + self.keys.map(\.name.description))
            .joined(separator: ",")
    }

    /// Returns the part of the choice that a route's signing mode permits.
    package func following(_ signing: Settings.Signing, for author: Author) -> KeyChoice {
        switch signing.mode {
        case .always: return self
        case .never: return KeyChoice(reason: .route)
        case .once:
            guard author.signedBy.isEmpty else { return KeyChoice(reason: .alreadySigned) }
            var choice = self
            choice.keys = Array(self.keys.prefix(1))
            return choice
        }
    }
}

/// A key that the cluster keeps, and what the cluster knows of its record.
package struct StoredKey: Equatable, Sendable {
    package let key: KnownKey
    /// A key is confirmed if its record matched at the last check, or if an operator vouches for
    /// it. The chooser requests no lookup for a confirmed key.
    let isConfirmed: Bool
    let hasFitted: Bool
    package var isFromFile = false

    package init(_ key: KnownKey, isConfirmed: Bool, hasFitted: Bool) {
        (self.key, self.isConfirmed, self.hasFitted) = (key, isConfirmed, hasFitted)
    }

    /// Describes the key of a file whose record the cluster has not checked.
    package init(fileOf key: KnownKey) {
        self.init(key, isConfirmed: false, hasFitted: false)
        self.isFromFile = true
    }
}

package struct DKIMKeyChooser: Sendable {
    package enum Limit {
        /// An answer is cached for the first duration if the record fits, and otherwise for the
        /// second.
        package static let fitting = Duration.seconds(300)
        package static let unfitting = Duration.seconds(5)
        /// After a failed lookup has expired, mail does not wait for a new lookup for this long.
        package static let failure = Duration.seconds(60)
    }

    private struct Lookup {
        /// This is the last answer, or nil if the DNS has never answered.
        var record: KeyRecord?
        var hasEverFitted = false
        var hasFailed = false
        var until = Instant.zero

        var fits: Bool { if case .fits? = self.record { true } else { false } }
    }

    private struct Candidate {
        let key: KnownKey
        /// The lookup is nil if the key's record has never been looked up.
        var lookup: Lookup?
        var isConfirmed = false

        var fits: Bool { self.isConfirmed || self.lookup?.fits == true }
    }

    /// The domain that signs all mail besides its From domain; "" for none.
    package var own = ""
    package var checksRecords = true
    /// Domains with a key file that cannot be used.
    package var faultyDomains: Set<String> = []
    /// The cluster's keys of a domain, newest first. They are not copied: there may be many.
    package var stored: @Sendable (Substring) -> [StoredKey] = { _ in [] }
    private var lookups: [KnownKey: Lookup] = [:]

    package init() {}

    /// Returns two lists: the domain's keys from files, and its keys from commands.
    private func candidates(_ domain: Substring) -> [[Candidate]] {
        guard !domain.isEmpty else { return [] }
        var lists: [[Candidate]] = [[], []]
        for stored in self.stored(domain) {
            var lookup = self.lookups[stored.key]
            if stored.hasFitted { lookup?.hasEverFitted = true }
            lists[stored.isFromFile ? 0 : 1].append(
                Candidate(key: stored.key, lookup: lookup, isConfirmed: stored.isConfirmed))
        }
        return lists
    }

    /// The domain and its parents, nearest first (DMARC's relaxed alignment).
    package static func domainAndParents(of domain: String) -> [Substring] {
        var (names, rest) = ([Substring](), domain[...])
        while let dot = rest.utf8.firstIndex(of: UInt8(ascii: ".")) {
            names.append(rest)
            rest = rest[rest.utf8.index(after: dot)...]
        }
        return names
    }

    // MARK: Records.

    /// The records to look up before or beside signing for `author`. Mail waits for an answer only
    /// for a new key or if it would otherwise lack a signature, and not while the DNS fails.
    package func due(for author: Author, at now: Instant) -> [(key: KnownKey, isAwaited: Bool)] {
        guard self.checksRecords else { return [] }
        var due: [(key: KnownKey, isAwaited: Bool)] = []
        for domain in Self.domainAndParents(of: author.domain ?? "") + [self.own[...]] {
            let all = self.candidates(domain).joined()
            for candidate in all where !candidate.isConfirmed {
                let (key, lookup) = (candidate.key, candidate.lookup ?? Lookup())
                guard lookup.until <= now else { continue }
                let isCovered =
                    candidate.lookup != nil && all.contains { $0.key.kind == key.kind && $0.fits }
                let isFailing = lookup.hasFailed && now < lookup.until + Limit.failure
                due.append((key, !isCovered && !isFailing))
            }
        }
        return due
    }

    /// - Parameter record: nil if the lookup failed; the last answer then stays in force.
    /// - Returns: whether the result differs from the previous result.
    @discardableResult
    package mutating func learn(_ record: KeyRecord?, of key: KnownKey, at now: Instant) -> Bool {
        var lookup = self.lookups[key] ?? Lookup()
        let isNews = record == nil ? !lookup.hasFailed : record != lookup.record
        lookup.record = record ?? lookup.record
        lookup.hasFailed = record == nil
        lookup.hasEverFitted = lookup.hasEverFitted || lookup.fits
        lookup.until = now + (lookup.fits ? Limit.fitting : Limit.unfitting)
        self.lookups[key] = lookup
        return isNews
    }

    /// Also forgets the answers for keys that the cluster no longer has.
    package mutating func expireLookups() {
        self.lookups = self.lookups.filter { key, _ in
            self.stored(key.name.domain[...]).contains { $0.key == key }
        }
        for key in Array(self.lookups.keys) { self.lookups[key]?.until = .zero }
    }

    // MARK: The choice.

    /// - Parameter accountKeys: they sign for the author instead of the operator's keys.
    package func choose(for author: Author, accountKeys: [KnownKey]? = nil) -> KeyChoice {
        let domainAndParents =
            accountKeys == nil ? Self.domainAndParents(of: author.domain ?? "") : []
        // Nothing verifies a signature that a message brings. An account must not be able to shed
        // `dkim.own` with a false one, or lose its own to a stale one.
        let signedBy = accountKeys == nil ? author.signedBy : []
        var choice = KeyChoice()
        choice.keys = accountKeys ?? []
        for domain in domainAndParents where choice.keys.isEmpty {
            choice.keys = self.signers(of: domain)
        }
        if choice.keys.isEmpty {
            choice.reason =
                author.domain == nil
                ? .noFrom : domainAndParents.compactMap(self.obstacle).first ?? .noKey
        } else if choice.keys.allSatisfy({ signedBy.contains($0.name) }) {
            choice.reason = .alreadySigned
        }
        if choice.keys.first?.name.domain != self.own {
            choice.keys += self.signers(of: self.own[...])
        }
        choice.keys.removeAll { signedBy.contains($0.name) }
        return choice
    }

    /// Returns the newest RSA key for the author's domain, whatever the DNS has for that key.
    package func newestKey(for author: Author) -> KnownKey? {
        Self.domainAndParents(of: author.domain ?? "").flatMap { self.candidates($0).joined() }
            .first { $0.key.kind == .rsa }?.key
    }

    /// Ed25519 signs only beside RSA, because the largest providers do not verify it.
    private func signers(of domain: Substring) -> [KnownKey] {
        for keys in self.candidates(domain) {
            guard let rsa = self.best(.rsa, of: keys) else { continue }
            return self.best(.ed25519, of: keys).map { [rsa, $0] } ?? [rsa]
        }
        return []
    }

    /// A signature that fails counts as none (RFC 6376 §6.1), so a key in doubt still signs.
    private func best(_ kind: PublicKey.Kind, of keys: [Candidate]) -> KnownKey? {
        let keys = keys.filter { $0.key.kind == kind }
        guard self.checksRecords else { return keys.first?.key }
        let best =
            keys.first(where: \.fits)
            ?? keys.first { $0.lookup?.hasEverFitted == true && $0.lookup?.record == .missing }
            ?? keys.last { $0.lookup?.record == nil }
        return best?.key
    }

    private func obstacle(_ domain: Substring) -> UnsignedReason? {
        if self.faultyDomains.contains(String(domain)) { return .badKey }
        let keys = self.candidates(domain).joined()
        guard !keys.isEmpty else { return nil }
        guard let rsa = keys.first(where: { $0.key.kind == .rsa }) else { return .noRSAKey }
        return rsa.lookup?.record == .missing ? .noRecord : .recordDiffers
    }
}
