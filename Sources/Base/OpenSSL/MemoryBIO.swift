// MemoryBIO.swift - PEM text in the form that OpenSSL reads and writes.

import COpenSSL
import Primitives

/// Owns one BIO in memory, for PEM.
final class MemoryBIO {
    let pointer: OpaquePointer

    init() throws(OpenSSLError) {
        guard let pointer = BIO_new(BIO_s_mem()) else {
            throw .capture("memory", "no memory for PEM text")
        }
        self.pointer = pointer
    }

    convenience init(_ text: String) throws(OpenSSLError) {
        try self.init()
        let bytes = Array(text.utf8)
        guard bytes.isEmpty || BIO_write(self.pointer, bytes, Int32(bytes.count)) == bytes.count
        else { throw .capture("memory", "no memory for PEM text") }
    }

    deinit { BIO_free(self.pointer) }

    var text: String {
        var start: UnsafeMutablePointer<CChar>?
        let count = posthouse_bio_memory(self.pointer, &start)
        let bytes = UnsafeRawBufferPointer(start: start, count: count)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The caller owns the key. An encrypted one fails instead of prompting for its passphrase.
    func readPrivateKey() -> OpaquePointer? {
        PEM_read_bio_PrivateKey(self.pointer, nil, { _, _, _, _ in -1 }, nil)
    }

    /// PKCS #8, not encrypted.
    static func pem(ofPrivateKey key: OpaquePointer) throws(OpenSSLError) -> String {
        let bio = try MemoryBIO()
        guard PEM_write_bio_PrivateKey(bio.pointer, key, nil, nil, 0, nil, nil) == 1 else {
            throw .capture("certificate_key", "cannot write a private key")
        }
        return bio.text
    }
}
