// ReportSlots.swift - limits and divides the reports that a node works on at once.
//
// Why       a crafted report takes half a second to read, and one token serves for any number.
// Limits    `Claim.countMax`; beyond one, the client is told to try later.
// See       ReportService; Docs/Internals/History.md#reports.

import Primitives

struct ReportSlots {
    enum Claim: Hashable {
        /// The complaints' address and the return addresses share no place.
        case any(isAtReturnPath: Bool)
        /// An IPv6 address counts as its /64.
        case client(IPAddress, isAtReturnPath: Bool)
        /// In lower case, without the domain: all return domains take the same token.
        case token(String)

        var countMax: Int {
            switch self {
            case .any: 128
            case .client: 32
            case .token: 8
            }
        }
    }

    /// Never iterated.
    private var counts: [Claim: Int] = [:]

    /// - Parameter token: nil at the complaints' address.
    static func claims(of client: IPAddress?, token: String?) -> [Claim] {
        var claims = [Claim.any(isAtReturnPath: token != nil)]
        if let client {
            let network = client.isV4 ? client : IPAddress(v6: client.high, 0)
            claims.append(.client(network, isAtReturnPath: token != nil))
        }
        if let token { claims.append(.token(token)) }
        return claims
    }

    /// Takes all or none.
    mutating func take(_ claims: [Claim]) -> Bool {
        guard claims.allSatisfy({ self.counts[$0, default: 0] < $0.countMax }) else { return false }
        for claim in claims { self.counts[claim, default: 0] += 1 }
        return true
    }

    mutating func release(_ claims: [Claim]) {
        for claim in claims {
            self.counts[claim] = self.counts[claim].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
    }
}
