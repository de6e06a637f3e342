// DNSAnswer.swift - the results of DNS lookups.
//
// Standard  RFC 5321 §5.1 (MX), RFC 7505 (null MX), RFC 4035 §4.3 (secure, bogus).

package import Primitives

/// One mail exchanger.
package struct MXRecord: Hashable, Sendable {
    /// Lower is tried first.
    package var preference: UInt16
    /// In lower case, without the final dot.
    package var host: String

    package init(preference: UInt16, host: String) {
        self.preference = preference
        self.host = host
    }
}

/// Why a lookup failed. All failures are temporary.
package struct DNSFailure: Error, Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// The servers answered with an error (SERVFAIL, REFUSED, CNAME loop, …).
        case server
        /// No answer in time.
        case timeout
        /// DNSSEC says that the answer was tampered with.
        case bogus
        /// A local failure: too many queries are waiting, or the resolver is stopped.
        case overloaded
    }
    package var kind: Kind
    /// For the log and the queue's last reply, in one line.
    package var reason: String

    package init(_ kind: Kind, _ reason: String) {
        self.kind = kind
        self.reason = reason
    }

    /// For metrics.
    package var label: StaticLabel {
        switch self.kind {
        case .server: "dns_server"
        case .timeout: "dns_timeout"
        case .bogus: "dns_bogus"
        case .overloaded: "dns_overloaded"
        }
    }
}

/// The result of an MX lookup.
package enum MXAnswer: Hashable, Sendable {
    /// At least one host, in the order of the answer (neither sorted nor shuffled). `secure`:
    /// proven by DNSSEC.
    case records([MXRecord], secure: Bool)
    /// "This domain takes no mail" (RFC 7505): a permanent failure.
    case null
    /// The domain exists and has no MX: its own address is the exchanger (RFC 5321 §5.1).
    case noRecords
    /// NXDOMAIN from the responding server, or not a valid DNS name.
    case noDomain
    case failed(DNSFailure)
}

/// The result of an address lookup.
package enum AddressAnswer: Hashable, Sendable {
    /// At least one, IPv6 before IPv4, each family in the order of the answer. `secure`: every part
    /// is proven by DNSSEC.
    case addresses([IPAddress], secure: Bool)
    /// The name exists and has no address (of the families that were asked for).
    case noRecords
    /// NXDOMAIN, or not a valid DNS name.
    case noDomain
    case failed(DNSFailure)
}

/// Whether all DNS servers confirm that a name has no such records.
package enum AbsenceAnswer: Hashable, Sendable {
    /// Every server confirms it now.
    case agreed
    /// A server has records or failed. The one-line reason is for the log and the queue's last
    /// reply.
    case disputed(String)
}

/// What a validated lookup says, whether or not the records exist.
package struct Proof: Hashable, Sendable {
    /// DNSSEC proves the answer and every alias on the way.
    package var isSecure = false
    /// Where the name's aliases lead; nil if it is no alias.
    package var target: String?
    /// The data of TLSA records.
    package var tlsa: [[UInt8]] = []
}
