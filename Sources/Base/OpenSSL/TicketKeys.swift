// TicketKeys.swift - the keys that seal a listener's session tickets, replaced every hour.
//
// Why       OpenSSL keeps one key for as long as a context lives. A TLS 1.2 ticket holds its
//           session's secret, so whoever gets that key can read all traffic recorded since.
// Never     shares keys between listeners, which may trust different clients.
// Standard  RFC 5077 §4, §5.5; SSL_CTX_set_tlsext_ticket_key_evp_cb(3).

import COpenSSL
import Synchronization

final class TicketKeys: Sendable {
    enum Limit {
        /// A key seals tickets for this long.
        static let sealing = Duration.seconds(3600)
        /// At this age it is erased.
        static let opening = Duration.seconds(7200)
    }

    /// A name, then keys for AES-256 and for HMAC-SHA-256.
    private final class Key: Sendable {
        static let nameBytes = 16
        private static let secretBytes = 32
        private static let allBytes = nameBytes + 2 * secretBytes

        let madeAt: ContinuousClock.Instant
        /// `unsafe`: only `init` and `deinit` write. It is no array, so that it can be erased.
        nonisolated(unsafe) let name = UnsafeMutablePointer<UInt8>.allocate(capacity: allBytes)

        init?(at now: ContinuousClock.Instant) {
            self.madeAt = now
            guard RAND_priv_bytes(self.name, Int32(Self.allBytes)) == 1 else { return nil }
        }

        deinit {
            OPENSSL_cleanse(self.name, Self.allBytes)
            self.name.deallocate()
        }

        func prepare(
            _ cipher: OpaquePointer?, _ mac: OpaquePointer?, iv: UnsafePointer<UInt8>, seals: Bool
        ) -> Bool {
            let secret = self.name + Self.nameBytes
            guard EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), nil, secret, iv, seals ? 1 : 0) == 1
            else { return false }
            // A parameter only points to its name and value.
            return OSSL_MAC_PARAM_DIGEST.withCString { name in
                SN_sha256.withCString { digest in
                    let parameters = [
                        OSSL_PARAM_construct_utf8_string(name, .init(mutating: digest), 0),
                        OSSL_PARAM_construct_end(),
                    ]
                    let key = secret + Self.secretBytes
                    return EVP_MAC_init(mac, key, Self.secretBytes, parameters) == 1
                }
            }
        }
    }

    /// What OpenSSL takes from the callback.
    private enum Answer: Int32 {
        case failure = -1
        case noTicket = 0
        case done = 1
        case doneAndRenew = 2
    }

    private static let ivBytes: Int32 = 16
    /// The index at which `SSL_CTX_set_app_data` stores its pointer.
    private static let dataIndex: Int32 = 0

    /// The newest last; at most two.
    private let keys = Mutex<[Key]>([])
    private let clock: @Sendable () -> ContinuousClock.Instant

    init(clock: @escaping @Sendable () -> ContinuousClock.Instant) { self.clock = clock }

    /// The caller keeps this object alive for as long as the context has connections.
    func install(in context: SharedContext) {
        let own = Unmanaged.passUnretained(self).toOpaque()
        SSL_CTX_set_ex_data(context.pointer, Self.dataIndex, own)
        SSL_CTX_set_tlsext_ticket_key_evp_cb(context.pointer) { ssl, name, iv, cipher, mac, seals in
            guard let name, let iv,
                let own = SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), TicketKeys.dataIndex)
            else { return Answer.failure.rawValue }
            let keys = Unmanaged<TicketKeys>.fromOpaque(own).takeUnretainedValue()
            if seals == 1 { return keys.seal(name, iv, cipher, mac).rawValue }
            let answer = keys.open(name, iv, cipher, mac)
            // A client uses a ticket of TLS 1.3 only once (RFC 8446 §C.4).
            let renews = answer == .done && SSL_version(ssl) >= TLSVersion.tls13.rawValue
            return (renews ? .doneAndRenew : answer).rawValue
        }
    }

    func eraseOld() {
        let now = self.clock()
        self.keys.withLock { $0.removeAll { now - $0.madeAt >= Limit.opening } }
    }

    private func seal(
        _ name: UnsafeMutablePointer<UInt8>, _ iv: UnsafeMutablePointer<UInt8>,
        _ cipher: OpaquePointer?, _ mac: OpaquePointer?
    ) -> Answer {
        self.eraseOld()
        let now = self.clock()
        let key: Key? = self.keys.withLock { keys in
            if let newest = keys.last, now - newest.madeAt < Limit.sealing { return newest }
            guard let fresh = Key(at: now) else { return nil }
            keys.append(fresh)
            return fresh
        }
        guard let key, RAND_bytes(iv, Self.ivBytes) == 1 else { return .failure }
        name.update(from: key.name, count: Key.nameBytes)
        return key.prepare(cipher, mac, iv: iv, seals: true) ? .done : .failure
    }

    private func open(
        _ name: UnsafePointer<UInt8>, _ iv: UnsafePointer<UInt8>, _ cipher: OpaquePointer?,
        _ mac: OpaquePointer?
    ) -> Answer {
        self.eraseOld()
        let keys = self.keys.withLock { $0 }
        guard let key = keys.first(where: { CRYPTO_memcmp($0.name, name, Key.nameBytes) == 0 })
        else { return .noTicket }
        return key.prepare(cipher, mac, iv: iv, seals: false) ? .done : .failure
    }
}
