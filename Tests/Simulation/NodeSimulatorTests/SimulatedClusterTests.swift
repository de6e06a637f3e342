// SimulatedClusterTests.swift - several of the product's nodes over simulated connections.
//
// Each run  is a process of its own: the switches for clock and random numbers are global.
// See       Docs/Internals/Simulation.md.

import Foundation
import TestSupport
import Testing

@Suite("Several nodes in a simulated world, Docs/Internals/Architecture.md, invariants 1, 12")
struct SimulatedClusterTests {
    private let tool: Tool

    init() throws { self.tool = try Tool("simulate-node") }

    @Test func `the same seeds are the same runs in two processes, and lose nothing`() throws {
        let arguments = ["--seeds", "1..2", "--seconds", "10"]
        let first = try self.tool.lines(arguments)
        #expect(first.count == 2)
        #expect(first.allSatisfy { $0.contains("sound") })
        #expect(try self.tool.lines(arguments) == first)
    }

    @Test func `a minute of faults breaks no invariant`() throws {
        let seeds = Campaign.size(short: 3, long: 200)
        let lines = try self.tool.lines(["--seeds", "1..\(seeds)", "--jobs", "1"])
        #expect(lines.count == 1)
        #expect(
            lines.allSatisfy {
                $0.hasPrefix("seeds \(seeds), broken 0:") && $0.contains("snapshots")
            })
        #expect(lines.allSatisfy { $0.contains("batches") && $0.contains("rowsExpired") })
        #expect(lines.allSatisfy { $0.contains("overlapped") })
    }

    @Test func `a retry is delivered once, and a deliberate repeat again`() throws {
        let seeds = ["--seeds", "1..\(Campaign.size(short: 6, long: 100))", "--jobs", "1"]
        let line = try #require(
            try self.tool.lines(seeds + ["--seconds", "20", "--faults", "kill,ambush"]).last)
        let parts = ["broken 0:", "deliberate ", "absorbed ", "retriesAfterLostReply "]
        #expect(parts.allSatisfy(line.contains))
    }

    @Test func `mail goes neither early nor late under faults`() throws {
        let lines = try self.tool.lines(["--seeds", "14..23", "--jobs", "1", "--seconds", "20"])
        #expect(lines.allSatisfy { $0.contains("broken 0:") && $0.contains("limitsReached") })
    }

    @Test func `erasures and kept content cost nobody else mail under faults`() throws {
        let seeds = ["--seeds", "1..\(Campaign.size(short: 4, long: 200))", "--jobs", "1"]
        let line = try #require(
            try self.tool.lines(seeds + ["--seconds", "30", "--erasures"]).last)
        #expect(["broken 0:", "kept ", "erased ", "erasedInFlight "].allSatisfy(line.contains))
    }

    @Test(arguments: ["portRefused", "hungDisk", "backlog"])
    func `mail does not wait for a sick or busy node`(drill: String) throws {
        let calm = ["--seed", "2", "--seconds", "1", "--faults", "none"]
        let line = try #require(try self.tool.lines(calm + ["--drill", drill]).first)
        #expect(line.contains(": sound,"))
        #expect(line.contains(drill == "backlog" ? "backlogs 1" : "sickNodes 1"))
    }

    @Test func `a node stays set aside only if it alone cannot connect`() throws {
        let seeds = ["--seeds", "1..\(Campaign.size(short: 6, long: 100))", "--jobs", "1"]
        let calm = ["--seconds", "1", "--faults", "none", "--drill", "outage"]
        let line = try #require(try self.tool.lines(seeds + calm).last)
        #expect(line.contains("broken 0:") && line.contains("briefBlames "))
    }

    @Test func `a permitted stop costs neither the quorum nor a last copy`() throws {
        let seeds = ["--seeds", "1..\(Campaign.size(short: 3, long: 100))", "--jobs", "1"]
        let calm = ["--seconds", "1", "--faults", "none", "--drill", "stops"]
        let line = try #require(try self.tool.lines(seeds + calm).last)
        #expect(line.contains("broken 0:") && line.contains("allowedStops "))
    }

    @Test(arguments: [("15", "20"), ("107", "20"), ("31", "60"), ("47", "60"), ("63", "60")])
    func `a backlog uses all the connections that the nodes share`(seed: String, seconds: String)
        throws
    {
        let lines = try self.tool.lines(["--seed", seed, "--seconds", seconds])
        #expect(lines.first?.contains(": sound,") == true)
    }

    @Test func `a node that learns its cluster while it greets the leader is admitted`() throws {
        #expect(try self.tool.lines(["--seed", "4284"]).first?.contains(": sound,") == true)
    }

    @Test func `a seed repeats with real TLS, and whatever ran before it`() throws {
        let arguments = ["--tls", "--seconds", "5", "--seeds"]
        let alone = try self.tool.lines(arguments + ["2..2"])
        #expect(alone.count == 1 && alone.allSatisfy { $0.contains("realTLS 1") })
        #expect(try self.tool.lines(arguments + ["1..2"]).last == alone.last)
    }

    @Test func `a sweep fails when disks do not sync the journal`() {
        let arguments = ["--seeds", "1..5", "--jobs", "1", "--first", "--faults", "blackout"]
        let failure = #expect(throws: ProgramFailure.self) {
            try self.tool.lines(arguments + ["--lies-about", "/journal/"])
        }
        #expect(failure?.description == "simulate-node ended with 1")
    }

    @Test func `without faults everything comes once`() throws {
        let lines = try self.tool.lines(["--seeds", "3..3", "--seconds", "10", "--faults", "none"])
        #expect(lines.count == 1)
        #expect(lines.allSatisfy { $0.contains("sound") && $0.contains("repeats 0") })
        #expect(lines.allSatisfy { !$0.contains("absorbed") })
    }
}
