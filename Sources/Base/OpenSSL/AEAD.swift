// AEAD.swift - authenticated encryption of bytes in memory: AES-256-GCM.
//
// Format    12 bytes of nonce, the ciphertext, 16 bytes of tag.
// Limits    one key may seal 2^32 times (NIST SP 800-38D §8.3).
// Standard  RFC 5116; EVP_EncryptInit(3), "AEAD Interface".

import COpenSSL
import Primitives

package enum AEAD {
    package static let keyBytes = 32
    private static let nonceBytes = 12
    private static let tagBytes = 16

    /// Fetched once. `nonisolated(unsafe)`: OpenSSL counts references, and it never changes.
    nonisolated(unsafe) private static let cipher: OpaquePointer? = EVP_CIPHER_fetch(
        nil, "AES-256-GCM", nil)

    /// - Parameter context: the associated data. It is not stored, and `open` needs it again.
    package static func seal(_ plain: [UInt8], key: [UInt8], context: [UInt8]) -> [UInt8] {
        let nonce = Secrets.randomBytes(Self.nonceBytes)
        var tag = [UInt8](repeating: 0, count: Self.tagBytes)
        guard let text = Self.run(plain, key, nonce, context, tag: &tag, seals: true) else {
            unreachable("AES-256-GCM seals bytes in memory")
        }
        return nonce + text + tag
    }

    /// - Returns: nil if the key or the context is another, or a byte has changed.
    package static func open(_ sealed: [UInt8], key: [UInt8], context: [UInt8]) -> [UInt8]? {
        guard sealed.count >= Self.nonceBytes + Self.tagBytes else { return nil }
        var tag = Array(sealed.suffix(Self.tagBytes))
        return Self.run(
            Array(sealed.dropFirst(Self.nonceBytes).dropLast(Self.tagBytes)), key,
            Array(sealed.prefix(Self.nonceBytes)), context, tag: &tag, seals: false)
    }

    private static func run(
        _ input: [UInt8], _ key: [UInt8], _ nonce: [UInt8], _ context: [UInt8],
        tag: inout [UInt8], seals: Bool
    ) -> [UInt8]? {
        invariant(key.count == Self.keyBytes, "a key of AES-256 has 32 bytes")
        guard let state = EVP_CIPHER_CTX_new() else { unreachable("no memory for a cipher") }
        defer { EVP_CIPHER_CTX_free(state) }
        // One byte more, so that the array has an address even for an empty input.
        var output = [UInt8](repeating: 0, count: input.count + 1)
        var count: Int32 = 0
        let length = Int32(Self.tagBytes)
        guard EVP_CipherInit_ex2(state, Self.cipher, key, nonce, seals ? 1 : 0, nil) == 1,
            EVP_CipherUpdate(state, nil, &count, context, Int32(context.count)) == 1,
            EVP_CipherUpdate(state, &output, &count, input, Int32(input.count)) == 1,
            seals || EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_AEAD_SET_TAG, length, &tag) == 1,
            // GCM keeps no bytes back, so this writes none.
            EVP_CipherFinal_ex(state, &output, &count) == 1,
            !seals || EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_AEAD_GET_TAG, length, &tag) == 1
        else {
            ERR_clear_error()
            return nil
        }
        output.removeLast()
        return output
    }
}

extension AEAD {
    /// Seals many short values with one key and no context. Confined to one thread.
    package final class Sealer {
        private let state: OpaquePointer

        package init(key: [UInt8]) {
            invariant(key.count == AEAD.keyBytes, "a key of AES-256 has 32 bytes")
            guard let state = EVP_CIPHER_CTX_new(),
                EVP_CipherInit_ex2(state, AEAD.cipher, key, nil, 1, nil) == 1
            else { unreachable("no memory for a cipher") }
            self.state = state
        }

        deinit { EVP_CIPHER_CTX_free(self.state) }

        /// Replaces the contents of `out` by what `AEAD.open` reads.
        ///
        /// - Parameter nonce: must never be used for other bytes.
        package func seal(_ plain: [UInt8], nonce: (UInt64, UInt32), into out: inout [UInt8]) {
            out.removeAll(keepingCapacity: true)
            withUnsafeBytes(of: nonce.0.littleEndian) { out += $0 }
            withUnsafeBytes(of: nonce.1.littleEndian) { out += $0 }
            out += plain
            withUnsafeBytes(of: (UInt64(0), UInt64(0))) { out += $0 }
            let isSealed = out.withUnsafeMutableBufferPointer { all in
                guard let start = all.baseAddress else { return false }
                let (text, tagBytes) = (start + AEAD.nonceBytes, Int32(AEAD.tagBytes))
                var count: Int32 = 0
                return EVP_CipherInit_ex2(self.state, nil, nil, start, 1, nil) == 1
                    && EVP_CipherUpdate(self.state, text, &count, text, Int32(plain.count)) == 1
                    && EVP_CipherFinal_ex(self.state, text, &count) == 1
                    && EVP_CIPHER_CTX_ctrl(
                        self.state, EVP_CTRL_AEAD_GET_TAG, tagBytes, text + plain.count) == 1
            }
            invariant(isSealed, "AES-256-GCM seals bytes in memory")
        }
    }
}
