// AuthorityCheck.swift - checks that a certificate was issued by the CA that peers require.
//
// Why       nodes authenticate with certificates of one CA. A wrong certificate would otherwise
//           fail only at the next reconnect, possibly weeks after the files changed.
// Standard  RFC 5280 §6.1 (path validation).

import COpenSSL
import Primitives

extension CertificateFiles {
    /// A node may not write beside its settings, so it renews into this file of its data directory.
    package static let renewedName = "certificate.pem"

    /// These files with the renewed certificate, if that is for the same name and key and is of
    /// `authority`. Else these files.
    package func renewed(in data: String, authority: String) -> CertificateFiles {
        let path = "\(data)/\(Self.renewedName)"
        let renewed = CertificateFiles(certificate: path, key: self.key)
        // Most nodes have no such file. Whoever loads the result reports a fault of the other one.
        let names = [path, self.certificate].map { try? CertificateInfo(file: $0).commonName }
        guard names[0] != nil, names[0] == names[1], renewed.fault(with: authority) == nil else {
            return self
        }
        return renewed
    }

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
