// TLSRequirement.swift - what a connection to one MX host must prove, and who demands it.

package import OpenSSL
package import SMTP

package enum TLSRequirement: Hashable, Sendable {
    /// - Parameter names: valid in the certificate; the first is the TLSA base domain.
    case dane(Set<TLSARecord>, names: [String])
    /// All TLSA records are unusable: TLS with any certificate (RFC 7672 §2.2).
    case daneUnusable
    case sts
    case override(TLSLevel)
    /// The message has `TLS-Required: No`.
    case waived

    var level: TLSLevel {
        switch self {
        case .dane, .sts: .verify
        case .daneUnusable: .encrypt
        case .override(let level): level
        case .waived: .may
        }
    }

    /// For the log.
    var label: String {
        switch self {
        case .dane: "dane"
        case .daneUnusable: "dane_unusable"
        case .sts: "sts"
        case .override: "override"
        case .waived: "waived"
        }
    }

    /// Adds to a TLS failure who demanded the check.
    func explain(_ reply: Reply) -> Reply {
        let source: String
        switch self {
        case .dane, .daneUnusable: source = "the host's DANE records"
        case .sts: source = "the domain's MTA-STS policy"
        case .override(.encrypt), .override(.verify): source = "a tls_override"
        case .override, .waived: return reply
        }
        var reply = reply
        reply.lines = [reply.lines.joined(separator: " ") + " (required by \(source))"]
        return reply
    }
}
