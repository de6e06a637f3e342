// Rotation.swift - replaces a domain's DKIM key without leaving any message unsigned.
//
// A new key must not sign before its public key is in the DNS, because receivers could not verify
// the signature. So the old key signs until the new key is "confirmed": a DNS check has found its
// record, or an operator has stated that the record is published. RSA and Ed25519 keys rotate
// independently. For example, to replace the key s1 by s2:
//
// 1. `insert` adds s2, marked with `isNext`. The key s1 still signs.
// 2. `learn` receives a DNS answer with the record of s2. In one change, s2 begins to sign and s1
//    is retired: its private key is deleted, and only its selector is stored.
// 3. The record of s1 should stay in the DNS for seven days, since mail with its signature may
//    still be in transit. After that time, `learn` forgets s1 once its record is gone.
//
// The domain's replicated row, `SigningDomain`, holds the whole state of a rotation, so a new
// leader simply continues. These functions only compute the next row, and the caller stores it.
//
// See       Docs/Internals/Secrets.md#dkim; RotationTests.

import OpenSSL
package import Primitives
package import QueueModel

extension SigningDomain.Key {
    /// Returns nil for an invalid name, or for a kind of key that only a later release knows.
    package func known(in domain: String) -> KnownKey? {
        guard let name = KeyName(domain: domain, selector: self.selector),
            let kind = PublicKey.Kind(rawValue: self.kind)
        else { return nil }
        return KnownKey(name, kind: kind, fingerprint: SHA256.digest(self.publicKey).bytes)
    }
}

extension SigningDomain.Retired {
    /// Other hosts may hold signed mail for five days before they pass it on (RFC 5321 §4.5.4.1).
    package var deleteAfter: WallTime { self.since + .seconds(7 * 86_400) }
}

extension SigningDomain {
    /// The keys that sign an account's mail: RSA, and then Ed25519.
    package var accountSigners: [KnownKey] {
        [PublicKey.Kind.rsa, .ed25519].compactMap { kind in
            self.keys.first { $0.kind == kind.rawValue && self.trusts($0) }?.known(in: self.name)
        }
    }

    /// Lists the keys that may sign, newest first.
    package var signingKeys: [StoredKey] {
        self.keys.compactMap { key in
            guard !key.isNext, let known = key.known(in: self.name) else { return nil }
            return StoredKey(known, isConfirmed: key.isConfirmed, hasFitted: key.hasFitted)
        }
    }

    /// A next key takes the place of an earlier next key of its kind, which has never signed.
    package mutating func insert(_ key: Key) {
        if key.isNext { self.keys.removeAll { $0.isNext && $0.kind == key.kind } }
        self.retired.removeAll { $0.selector == key.selector }
        let index = self.keys.firstIndex { $0.created <= key.created } ?? self.keys.count
        self.keys.insert(key, at: index)
    }

    /// Returns a creation time that makes a key the newest, even if a clock was wrong earlier.
    package func timeOfNewKey(at now: WallTime) -> WallTime {
        self.keys.first.map { max(now, $0.created + .milliseconds(1)) } ?? now
    }

    /// - Parameters:
    ///   - answers: by selector, the TXT records at its name; none if the lookup failed.
    ///   - hasFiles: the row has keys from files, so no key is retired; see KeySubmission.swift.
    package mutating func learn(
        _ answers: [String: [String]], hasFiles: Bool = false, at now: WallTime
    ) {
        for (index, key) in self.keys.enumerated() {
            guard let texts = answers[key.selector], let known = key.known(in: self.name) else {
                continue
            }
            let record: Record =
                switch KeyRecord(texts, for: known) {
                case .fits: .fits
                case .missing: .missing
                case .differs: .differs
                }
            let isInGrace = self.trusts(key) && !key.isConfirmed && record != .fits
            if isInGrace, now >= key.since + Self.grace { self.keys[index].hasFitted = false }
            guard record != key.record else { continue }
            self.keys[index].record = record
            if !isInGrace { self.keys[index].since = now }
            if record == .fits { self.keys[index].hasFitted = true }
        }
        self.retired.removeAll { key in
            key.deleteAfter <= now
                && answers[key.selector]?.contains(where: KeyRecord.isOfKey) == false
        }
        guard !hasFiles else { return }
        self.keys.removeAll(where: \.isSpare)
        self.switchKeys(at: now)
    }

    /// Confirms the newest key of each kind.
    ///
    /// - Parameters:
    ///   - kind: only the key of this kind.
    ///   - includingNext: false leaves a rotation waiting for its record.
    package mutating func assumePublished(
        for kind: UInt8? = nil, includingNext: Bool, at now: WallTime
    ) {
        var kinds: Set<UInt8> = []
        let confirmed = Set(self.keys.filter(\.isConfirmed).map(\.kind))
        for (index, key) in self.keys.enumerated() where key.kind == kind ?? key.kind {
            // Adopted files may have been in the midst of a rotation, too.
            let waits = key.isNext || (!key.isConfirmed && confirmed.contains(key.kind))
            guard includingNext || !waits else { continue }
            if kinds.insert(key.kind).inserted { self.keys[index].isVouched = true }
        }
        self.switchKeys(at: now)
    }

    /// Lets the newest confirmed key of each kind sign, and retires the older ones.
    private mutating func switchKeys(at now: WallTime) {
        var (old, confirmed) = ([Key](), Set<UInt8>())
        for (index, key) in self.keys.enumerated() {
            if confirmed.contains(key.kind) {
                old.append(key)
            } else if key.isConfirmed {
                self.keys[index].isNext = false
                confirmed.insert(key.kind)
            }
        }
        self.retire(at: now, where: old.contains)
    }

    /// Forgets private keys, and remembers that their records are to be deleted.
    package mutating func retire(at now: WallTime, where isOld: (Key) -> Bool) {
        let old = self.keys.filter(isOld)
        self.keys.removeAll(where: old.contains)
        // Files of two nodes may have had different keys under one name, whose record must stay.
        var named = Set(self.keys.map(\.selector))
        let fresh = old.filter { named.insert($0.selector).inserted }
            .map { Retired(selector: $0.selector, since: now) }
        self.retired = Array((fresh + self.retired).prefix(Self.keysMax))
    }
}
