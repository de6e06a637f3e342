// RequestedDKIMKey.swift - what a request says about a domain's new key, checked.

import API
import DKIM
import OpenSSL
import Primitives
import QueueModel

struct RequestedDKIMKey {
    let domain: String
    /// Nil for the operator.
    let account: String?
    let isVouched: Bool
    /// Nil: one is made.
    private(set) var secret: SigningKey?
    private(set) var name: KeyName?

    init(_ request: DomainKeyRequest, of domain: String, for account: String?)
        throws(APIError)
    {
        self.account = account
        (self.domain, self.isVouched) = (domain, request.isVerified == true)
        if let selector = request.selector { self.name = try Self.name(domain, selector) }
        guard let text = request.privateKey else { return }
        guard self.name != nil else {
            throw .invalid("private_key needs selector: the name that its DNS record has")
        }
        guard text.utf8.count <= DomainKeyRequest.keyBytesMax else {
            throw .invalid("private_key takes \(DomainKeyRequest.keyBytesMax) bytes at most")
        }
        do {
            self.secret = try KeyFiles.key(in: text)
        } catch {
            throw .invalid("private_key \(error)")
        }
    }

    /// Also checks that the owner may add the domain.
    init(adding domain: String, _ request: DomainKeyRequest, for account: String?) throws(APIError)
    {
        let name = try DomainService.name(domain)
        guard account == nil || !PublicSuffixes.contain(name) else {
            throw .invalid(
                "domain \(name) is a public suffix; name your own domain, as in example.\(name)")
        }
        try self.init(request, of: name, for: account)
    }

    private static func name(_ domain: String, _ selector: String) throws(APIError) -> KeyName {
        guard !selector.lowercased().contains("_domainkey") else {
            throw .invalid("selector is only the part of the record's name before ._domainkey")
        }
        if let name = KeyName(domain: domain, selector: selector) { return name }
        throw .invalid(
            "selector takes 1 … 63 letters, digits, \"-\" and \"_\", and "
                + "SELECTOR._domainkey.DOMAIN 253 at most")
    }

    /// The algorithm of the key that the request's selector names.
    var kind: PublicKey.Kind { self.secret?.publicKey.kind ?? .rsa }

    /// Who vouches for a key that was brought along does not vouch for one made beside it.
    var vouchedKind: UInt8? { self.secret?.publicKey.kind.rawValue }

    var known: KnownKey? {
        guard let name, let secret else { return nil }
        return KnownKey(name, kind: self.kind, fingerprint: secret.publicKey.fingerprint)
    }

    /// Whether a key is all that the request asks for.
    func matches(_ key: SigningDomain.Key) -> Bool {
        key.kind == self.kind.rawValue && (self.name == nil || self.name?.selector == key.selector)
            && (self.secret == nil || self.secret?.publicKey.bytes == key.publicKey)
    }

    /// A selector that we make is random, so that it meets neither another provider's record, nor
    /// a cached one of an earlier key. An account's has 60 random bits, since any number of
    /// accounts may claim one domain.
    func name(for kind: PublicKey.Kind, at now: WallTime) throws(APIError) -> KeyName {
        if let name, kind == self.kind { return name }
        if let name, kind == .ed25519 { return try Self.name(self.domain, name.selector + "-ed") }
        let date = Civil(milliseconds: now.milliseconds)
        let random = String(Secrets.randomWord() | 1 << 63, radix: 16)
            .suffix(self.account == nil ? 6 : 15)
        let selector = "\(kind == .rsa ? "s" : "ed")\(date.year * 100 + date.month)-\(random)"
        if let name = KeyName(domain: self.domain, selector: selector) { return name }
        throw .invalid("domain is too long: SELECTOR._domainkey.DOMAIN takes 253 bytes at most")
    }
}
