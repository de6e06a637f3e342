// SimulatedClusterTests.swift - several of the product's nodes over simulated connections.
//
// Each run  is a process of its own: the switches for clock and random numbers are global.
// See       Docs/Simulator.md.

import Programs
import Testing

@Suite("Several nodes in a simulated world, Docs/Invariants.md 1, 12")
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

    @Test func `without faults everything comes once`() throws {
        let lines = try self.tool.lines(["--seeds", "3..3", "--seconds", "10", "--faults", "none"])
        #expect(lines.count == 1)
        #expect(lines.allSatisfy { $0.contains("sound") && $0.contains("repeats 0") })
    }
}
