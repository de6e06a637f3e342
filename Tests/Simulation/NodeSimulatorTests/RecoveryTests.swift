// RecoveryTests.swift - when a fault ends, mail flows again, and a short fault repeats none.
//
// See       Docs/Internals/Simulation.md#recovery.

import TestSupport
import Testing

@Suite("Mail flows after a fault, Docs/Internals/Architecture.md, invariant 21")
struct RecoveryTests {
    private let tool: Tool

    init() throws { self.tool = try Tool("simulate-node") }

    @Test func `a backlog drains again after random incidents`() throws {
        let seeds = Campaign.size(short: 3, long: 64)
        let line = try #require(
            try self.tool.lines(["--recovery", "random", "--seeds", "1..\(seeds)", "--jobs", "1"])
                .last)
        #expect(line.hasPrefix("seeds \(seeds), broken 0:") && line.contains(" recoveries "))
    }

    /// The seeds 7 and 8 have one node, and the others have three.
    @Test(arguments: [
        ("pause", 7), ("busyOnce", 8), ("pause", 1), ("freeze", 3), ("isolate", 1),
        ("rollingRestart", 3),
    ])
    func `a short fault needs no limit and repeats no mail`(incident: String, seed: Int) throws {
        let line = try #require(
            try self.tool.lines(["--recovery", incident, "--seed", "\(seed)"]).first)
        #expect([": sound,", " recoveries 1", "repeats 0"].allSatisfy(line.contains))
    }

    @Test(arguments: ["kill", "vanish"])
    func `a failed node loses its leases in time`(incident: String) throws {
        let line = try #require(try self.tool.lines(["--recovery", incident, "--seed", "3"]).first)
        #expect(line.contains(": sound,") && line.contains("expiries 1"))
    }

    @Test(arguments: [
        ("blocked", 20), ("publishedWait", 1), ("misconfiguredBackup", 5), ("silentBackup", 5),
        ("slowGreeting", 5), ("freshMail", 1), ("silentExchanger", 3), ("silentSmartHost", 3),
        ("deadDomain", 3), ("deferringAddress", 3), ("oneLiveAddress", 5), ("slowSmartHost", 3),
        ("mailBesideDeferral", 1),
    ])
    func `pauses, probes and turns keep their times`(scene: String, short: Int) throws {
        let seeds = Campaign.size(short: short, long: 20 * short)
        let line = try #require(
            try self.tool.lines(["--scene", scene, "--seeds", "1..\(seeds)", "--jobs", "1"]).last)
        #expect(line.hasPrefix("seeds \(seeds), broken 0:"))
    }
}
