// CertificateMeter.swift - exports certificate expiry times to Prometheus.
//
// Takes     the certificates loaded at startup and after each file change.
// Limits    one series for each certificate of the settings.

import Metrics
package import OpenSSL
import Primitives

package enum CertificateMeter {
    /// Where the certificate is presented.
    package enum Use: String, Sendable {
        case smtp, cluster
    }

    /// - Parameter files: the certificates' paths, in the same order.
    package static func record(
        _ certificates: [CertificateInfo], files: [String], _ use: Use
    ) {
        for (certificate, file) in zip(certificates, files) {
            Gauge(
                label: "posthouse_certificate_not_after_seconds",
                dimensions: [("use", use.rawValue), ("file", file)]
            ).record(certificate.notAfter.milliseconds / 1000)
        }
    }
}
