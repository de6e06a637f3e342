// AssertionKey.swift - signs a JSON Web Token with the RSA key of a certificate.
//
// Standard  RFC 7515 §4.1.8 (x5t#S256), §7.1; RFC 7518 §3.5 (PS256).

import COpenSSL
package import Primitives

package struct AssertionKey {
    private let key: PEMKey
    /// The SHA-256 of the certificate, by which the receiver finds the public key.
    private let thumbprint: [UInt8]

    /// - Parameters:
    ///   - certificates: a PEM text that has the certificate of `key`.
    ///   - key: a PEM text.
    package init(certificates: String, key: String) throws(OpenSSLError) {
        self.key = try PEMKey(pem: key)
        guard EVP_PKEY_is_a(self.key.pointer, "RSA") == 1 else {
            throw .capture("certificate_key", "the private key is not an RSA key")
        }
        guard let found = try CertificateAuthority.authority(in: certificates, key: key) else {
            throw .capture("certificate_key", "the private key does not belong to the certificate")
        }
        self.thumbprint = try CertificateInfo(pem: found.certificate).fingerprint.bytes
    }

    package func token(claims: JSON) throws(OpenSSLError) -> String {
        let header: JSON = [
            "alg": "PS256", "typ": "JWT", "x5t#S256": .text(Base64.urlText(self.thumbprint)),
        ]
        let signed = "\(Base64.urlText(header.bytes)).\(Base64.urlText(claims.bytes))"
        let message = Array(signed.utf8)
        let context = EVP_MD_CTX_new()
        defer { withExtendedLifetime(self.key) { EVP_MD_CTX_free(context) } }
        var options: OpaquePointer?
        var count = Int(EVP_PKEY_get_size(self.key.pointer))
        var signature = [UInt8](repeating: 0, count: count)
        guard context != nil,
            EVP_DigestSignInit(context, &options, EVP_sha256(), nil, self.key.pointer) == 1,
            EVP_PKEY_CTX_ctrl_str(options, "rsa_padding_mode", "pss") == 1,
            EVP_PKEY_CTX_ctrl_str(options, "rsa_pss_saltlen", "digest") == 1,
            EVP_DigestSign(context, &signature, &count, message, message.count) == 1
        else { throw .capture("certificate_key", "cannot sign with the private key") }
        return "\(signed).\(Base64.urlText(Array(signature.prefix(count))))"
    }
}
