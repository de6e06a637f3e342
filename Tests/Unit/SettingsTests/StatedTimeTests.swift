// StatedTimeTests.swift - the grammar of times in commands and requests.

import Primitives
import Settings
import Testing

@Suite("Stated times") struct StatedTimeTests {
    /// 2027-03-02T00:00:00Z.
    private static let midnight = WallTime(milliseconds: 1_803_945_600_000)

    @Test(arguments: [
        "2027-03-02T00:00:00Z", "2027-03-02t00:00z", "2027-03-02T01:00+01:00", "2027-03-02Z",
        "2027-03-02T01:00:00+0100", "2027-03-02 01:00:00+01", "2027-03-01T18:30:00.000-0530",
        "2027-03-02T01:00:00 01:00", "2027-03-02 01:00:00 +0100",
    ])
    func `a time is read as its library writes it`(text: String) {
        #expect(StatedTime(text) == .absolute(Self.midnight, hasZone: true))
    }

    @Test(arguments: ["2027-03-02", "2027-03-02 00:00", "2027-03-02T00:00:00.000"])
    func `a time without a zone is in UTC`(text: String) {
        #expect(StatedTime(text) == .absolute(Self.midnight, hasZone: false))
    }

    @Test func `an age counts back from now, to 1970 at most`() {
        #expect(StatedTime("2h")?.time(at: Self.midnight).rfc3339 == "2027-03-01T22:00:00.000Z")
        #expect(StatedTime("99999999999d")?.time(at: Self.midnight).milliseconds == 1)
    }

    @Test(arguments: [
        "", "2", "1M", "May", "2027-02-30", "2027-03-02T", "2027-03-02T09:00:", "2027-03-02T09:00 ",
        "2027-03-02T09:00:00+1", "2027-03-02T09:00:00+1:00", "2027-03-02T09:00:00+2400",
        "2026-03-02 22", "20Z26-03-02",
    ])
    func `other texts are refused`(text: String) { #expect(StatedTime(text) == nil) }
}
