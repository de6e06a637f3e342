// AuthorityCheck.swift - checks that a certificate was issued by the CA that peers require.
//
// Why       nodes authenticate with certificates of one CA. A wrong certificate would otherwise
//           fail only at the next reconnect, possibly weeks after the files changed.
// Standard  RFC 5280 §6.1 (path validation).

import COpenSSL
import Primitives

extension CertificateFiles {
    /// Returns nil if `authority` issued the certificate. The validity period is not checked.
    ///
    /// - Parameter authority: a PEM file.
    package func fault(with authority: String) -> OpenSSLError? {
        do throws(OpenSSLError) {
            let context = try SharedContext(server: true, minimum: .tls12)
            try context.use(self)
            try context.trust(file: authority)
            X509_STORE_set_flags(
                SSL_CTX_get_cert_store(context.pointer), UInt(X509_V_FLAG_NO_CHECK_TIME))
            ERR_clear_error()
            // Builds the chain that it would send, from the authorities that were loaded.
            let built = SSL_CTX_ctrl(context.pointer, SSL_CTRL_BUILD_CERT_CHAIN, 0, nil)
            _ = OpenSSLError.drain()
            if built == 1 { return nil }
            return OpenSSLError(
                label: "certificate_authority",
                detail: "the certificate \(self.certificate) is not of the authority \(authority): "
                    + "other nodes refuse it",
                remedy: "Issue one with the authority that all nodes have in cluster.ca")
        } catch {
            return error
        }
    }
}
