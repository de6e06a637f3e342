// SigningKey.swift - RSA and Ed25519 keys that sign SHA-256 digests.
//
// Standard  RFC 8017 §8.2 (PKCS #1 v1.5), RFC 8032. Both are deterministic.

import COpenSSL
import Primitives
import Synchronization

package struct PublicKey: Hashable, Sendable {
    /// Raw values are stored in the log.
    package enum Kind: UInt8, Sendable {
        case rsa = 1
        case ed25519 = 2
    }
    package let kind: Kind
    package let bits: Int
    /// RSA: SubjectPublicKeyInfo in DER. Ed25519: the 32 raw bytes.
    package let bytes: [UInt8]

    package var fingerprint: [UInt8] { SHA256.digest(self.bytes).bytes }

    /// Reads the form of `bytes`, and for RSA also RSAPublicKey.
    package init?(_ kind: Kind, _ bytes: [UInt8]) {
        defer { ERR_clear_error() }
        let key = bytes.withUnsafeBufferPointer { buffer -> OpaquePointer? in
            var (first, second) = (buffer.baseAddress, buffer.baseAddress)
            return switch kind {
            case .rsa:
                d2i_PUBKEY(nil, &first, buffer.count)
                    ?? d2i_PublicKey(NID_rsaEncryption, nil, &second, buffer.count)
            case .ed25519: EVP_PKEY_new_raw_public_key(NID_ED25519, nil, first, buffer.count)
            }
        }
        defer { EVP_PKEY_free(key) }
        guard let key, let read = PublicKey(key), read.kind == kind else { return nil }
        self = read
    }

    fileprivate init?(_ key: OpaquePointer) {
        self.bits = Int(EVP_PKEY_get_bits(key))
        switch EVP_PKEY_get_base_id(key) {
        case NID_rsaEncryption:
            var bytes = [UInt8](repeating: 0, count: max(0, Int(i2d_PUBKEY(key, nil))))
            let count = bytes.withUnsafeMutableBufferPointer { buffer in
                var start = buffer.baseAddress
                return buffer.isEmpty ? 0 : i2d_PUBKEY(key, &start)
            }
            guard count > 0 else { return nil }
            (self.kind, self.bytes) = (.rsa, bytes)
        case NID_ED25519:
            var bytes = [UInt8](repeating: 0, count: 32)
            var count = bytes.count
            guard EVP_PKEY_get_raw_public_key(key, &bytes, &count) == 1 else { return nil }
            (self.kind, self.bytes) = (.ed25519, bytes)
        case _: return nil
        }
    }
}

/// `@unchecked Sendable`: the key never changes, and a context serves one thread at a time.
/// See openssl-threads(7).
package final class SigningKey: @unchecked Sendable {
    package let publicKey: PublicKey
    private let key: OpaquePointer
    /// Addresses of RSA contexts that no thread is using. Making one costs several name lookups.
    private let idleContexts = Mutex<[UInt]>([])

    /// Takes ownership of `key`.
    private init(_ key: OpaquePointer?) throws(OpenSSLError) {
        defer { ERR_clear_error() }
        guard let key else {
            throw OpenSSLError(label: "signing_key", detail: "holds no complete private key")
        }
        guard let publicKey = PublicKey(key) else {
            EVP_PKEY_free(key)
            throw OpenSSLError(label: "signing_key", detail: "is neither an RSA nor an Ed25519 key")
        }
        self.key = key
        self.publicKey = publicKey
    }

    deinit {
        for address in self.idleContexts.withLock({ $0 }) {
            EVP_PKEY_CTX_free(OpaquePointer(bitPattern: address))
        }
        EVP_PKEY_free(self.key)
    }

    /// Reads PEM (PKCS #1 or #8), or base64 of DER or of an Ed25519 seed.
    ///
    /// - Throws: an error whose detail continues a sentence that begins with the file's name.
    package static func read(_ text: String) throws(OpenSSLError) -> SigningKey {
        guard !(text.contains("-----") && text.contains("ENCRYPTED")) else {
            throw OpenSSLError(
                label: "signing_key", detail: "is encrypted",
                remedy: "Remove its passphrase with: openssl pkey -in OLD -out NEW")
        }
        guard let bytes = Base64.decode(text.utf8.filter { $0 > 0x20 }) else {
            return try SigningKey(MemoryBIO(text).readPrivateKey())
        }
        let key = bytes.withUnsafeBufferPointer { buffer -> OpaquePointer? in
            var start = buffer.baseAddress
            // rspamd writes the public key behind the seed.
            return buffer.count == 32 || buffer.count == 64
                ? EVP_PKEY_new_raw_private_key(NID_ED25519, nil, start, 32)
                : d2i_AutoPrivateKey(nil, &start, buffer.count)
        }
        return try SigningKey(key)
    }

    /// An RSA key has 2048 bits.
    package static func generate(_ kind: PublicKey.Kind) throws(OpenSSLError) -> SigningKey {
        let context = EVP_PKEY_CTX_new_id(kind == .rsa ? NID_rsaEncryption : NID_ED25519, nil)
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        guard EVP_PKEY_keygen_init(context) == 1,
            kind != .rsa || EVP_PKEY_CTX_set_rsa_keygen_bits(context, 2048) == 1,
            EVP_PKEY_keygen(context, &key) == 1
        else { throw .capture("signing_key", "cannot make a key") }
        return try SigningKey(key)
    }

    /// PKCS #8, not encrypted.
    package func pem() throws(OpenSSLError) -> [UInt8] {
        Array(try MemoryBIO.pem(ofPrivateKey: self.key).utf8)
    }

    /// The same in DER, which `read` takes as base64.
    package func der() throws(OpenSSLError) -> [UInt8] {
        let lines = try self.pem().split(separator: 10).dropFirst().dropLast()
        guard let bytes = Base64.decode(Array(lines.joined())) else { unreachable("PEM is base64") }
        return bytes
    }

    /// Ed25519 signs the digest as its message (RFC 8463 §3). Too slow for an event loop.
    package func sign(digest: [UInt8]) throws(OpenSSLError) -> [UInt8] {
        var count = Int(EVP_PKEY_get_size(self.key))
        var signature = [UInt8](repeating: 0, count: count)
        let isSigned: Bool
        switch self.publicKey.kind {
        case .rsa:
            let context = try self.takeRSAContext()
            isSigned = EVP_PKEY_sign(context, &signature, &count, digest, digest.count) == 1
            let address = UInt(bitPattern: context)
            self.idleContexts.withLock { $0.append(address) }
        case .ed25519:
            let context = EVP_MD_CTX_new()
            defer { EVP_MD_CTX_free(context) }
            isSigned =
                EVP_DigestSignInit(context, nil, nil, nil, self.key) == 1
                && EVP_DigestSign(context, &signature, &count, digest, digest.count) == 1
        }
        guard isSigned else { throw .capture("signing_key", "cannot sign") }
        signature.removeLast(signature.count - count)
        return signature
    }

    /// EVP_PKEY_sign(3) allows any number of signatures with one context.
    private func takeRSAContext() throws(OpenSSLError) -> OpaquePointer? {
        if let address = self.idleContexts.withLock({ $0.popLast() }) {
            return OpaquePointer(bitPattern: address)
        }
        let context = EVP_PKEY_CTX_new(self.key, nil)
        guard EVP_PKEY_sign_init(context) == 1,
            EVP_PKEY_CTX_set_signature_md(context, EVP_sha256()) == 1
        else {
            EVP_PKEY_CTX_free(context)
            throw .capture("signing_key", "cannot sign")
        }
        return context
    }
}
