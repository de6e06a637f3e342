// TLSARecord.swift - a DANE record that an SMTP client can use.
//
// Standard  RFC 6698 §2.1 (format), RFC 7672 §3.1.3 (the PKIX usages are unusable for SMTP).

import COpenSSL

package struct TLSARecord: Hashable, Sendable {
    let usage: UInt8
    let selector: UInt8
    let matching: UInt8
    let data: [UInt8]

    /// Returns nil if the record is unusable.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count > 3, bytes[0] == 2 || bytes[0] == 3, bytes[1] <= 1 else { return nil }
        (self.usage, self.selector, self.matching) = (bytes[0], bytes[1], bytes[2])
        self.data = Array(bytes[3...])
        switch self.matching {
        case 0: guard Self.isWhole(self.data, isKey: self.selector == 1) else { return nil }
        case 1: guard self.data.count == 32 else { return nil }
        case 2: guard self.data.count == 64 else { return nil }
        case _: return nil
        }
    }

    /// Whether `data` is exactly one public key or certificate in DER.
    private static func isWhole(_ data: [UInt8], isKey: Bool) -> Bool {
        defer { ERR_clear_error() }
        return data.withUnsafeBufferPointer { buffer in
            var next = buffer.baseAddress
            if isKey {
                guard let key = d2i_PUBKEY(nil, &next, buffer.count) else { return false }
                EVP_PKEY_free(key)
            } else {
                guard let certificate = d2i_X509(nil, &next, buffer.count) else { return false }
                defer { X509_free(certificate) }
                guard X509_get0_pubkey(certificate) != nil else { return false }
            }
            return next == buffer.baseAddress?.advanced(by: buffer.count)
        }
    }
}
