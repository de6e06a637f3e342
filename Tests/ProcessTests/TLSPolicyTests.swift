// TLSPolicyTests.swift - DANE, MTA-STS and their exceptions, with signed zones on loopback.
//
// Standard  RFC 7672, RFC 8461, RFC 8689.
// See       Tests/Tools/tls-policy, which has the cases and can run one group of them.

import Foundation
import Testing

extension ProcessTests {
    @Suite("TLS policy", .timeLimit(.minutes(15))) struct TLSPolicyTests {
        /// One run for all groups, so that those that wait for timers overlap with the others.
        @Test func `mail leaves only as the recipient's domain allows`() throws {
            try need("python3", package: "python3")
            let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path
            let program = folder + "/../Tools/tls-policy/tls-policy"
            let ended = try run(program, [Relay.binary()], seconds: 840)
            guard ended.status == 0 else { throw Failure(ended.outputText + ended.errorText) }
        }
    }
}
