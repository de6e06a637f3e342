// ReportSlotsTests.swift - no token and no client takes all places for reports.

import Primitives
import Testing

@testable import Tenants

@Suite("Places for reports") struct ReportSlotsTests {
    @Test func `a token has 8 places, a client 32, and all together 128`() {
        var places = ReportSlots()
        func taken(_ claims: (UInt32) -> (client: IPAddress, token: String?)) -> Int {
            (0..<200).map(claims).count {
                places.take(ReportSlots.claims(of: $0.client, token: $0.token))
            }
        }
        let counts = [
            taken { (IPAddress(v4: $0), "one") },
            taken { (IPAddress(v6: 1, UInt64($0)), "a\($0)") },
            taken { (IPAddress(v4: $0), "b\($0)") },
            taken { _ in (IPAddress(v4: 1), nil) },
            taken { (IPAddress(v4: $0), nil) },
        ]
        #expect(counts == [8, 32, 88, 32, 96])
        places.release(ReportSlots.claims(of: IPAddress(v4: 0), token: "one"))
        let afterRelease = taken { (IPAddress(v4: $0), "one") }
        #expect(afterRelease == 1)
    }
}
