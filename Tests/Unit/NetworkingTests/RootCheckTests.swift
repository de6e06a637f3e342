// RootCheckTests.swift - when DNSSEC is tested, and which anchors are trusted.

import Primitives
import Testing

@testable import Networking

@Suite("Root check") struct RootCheckTests {
    private let start = Instant.zero + .seconds(100)

    @Test func `a passed test is never repeated`() {
        var check = RootCheck(isWanted: true)
        let begins = [check.lookup(at: self.start), check.lookup(at: self.start)]
        #expect(begins == [true, false])
        #expect(check.end(isSecure: true, at: self.start) == .passed)
        let later = self.start + .seconds(1_000_000)
        let again = [check.lookup(at: later), check.answered(at: later)]
        #expect(again == [false, false])
    }

    @Test func `the first answer repeats a test that reached no server`() {
        var check = RootCheck(isWanted: true)
        _ = check.lookup(at: self.start)
        #expect(check.end(isSecure: false, at: self.start) == .unreached)
        let begins = [check.lookup(at: self.start), check.answered(at: self.start)]
        #expect(begins == [false, true])
        #expect(check.end(isSecure: false, at: self.start) == .failed)
    }

    @Test func `a failed test is repeated after growing pauses`() {
        var check = RootCheck(isWanted: true)
        var now = self.start
        _ = (check.lookup(at: now), check.answered(at: now))
        for seconds in [30, 60, 120, 240, 480, 900, 900] {
            #expect(check.end(isSecure: false, at: now) == .failed)
            let early = check.lookup(at: now + .seconds(seconds - 1))
            now = now + .seconds(seconds)
            let due = check.lookup(at: now)
            #expect(!early && due)
        }
    }

    @Test func `the system adds its well-formed anchors`() {
        let digest = String(repeating: "AB", count: 32)
        let text = """
            \(RootAnchors.builtIn[0])
            .\t86400\tIN\tDS\t7 13 2 \(digest.lowercased())
            . IN DS 8 13 2 ABC
            example. IN DS 9 13 2 \(digest)
            """
        #expect(RootAnchors.all(with: text) == RootAnchors.builtIn + [". IN DS 7 13 2 \(digest)"])
    }

    @Test func `the built-in anchors include those of dns-root-data`() throws {
        let text = try #require(SystemFile.text(RootAnchors.systemFile), "install dns-root-data")
        #expect(RootAnchors.all(with: text) == RootAnchors.builtIn)
    }
}
