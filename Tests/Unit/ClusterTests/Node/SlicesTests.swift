// SlicesTests.swift - long jobs leave the loop idle between any two slices.

import NIOCore
import NIOEmbedded
import NIOPosix
import Networking
import Synchronization
import Testing

@testable import Cluster

@Suite("Slices of long jobs") struct SlicesTests {
    @Test func `two jobs take turns, and each slice has its own pause`() {
        let loop = EmbeddedEventLoop()
        let slices = Slices(on: loop)
        let done = Mutex("")
        @Sendable func run(_ steps: Substring) {
            guard let step = steps.first else { return }
            slices.add {
                done.withLock { $0.append(step) }
                run(steps.dropFirst())
            }
        }
        run("abc")
        run("12")
        loop.run()
        for expected in ["", "a", "a1", "a1b", "a1b2", "a1b2c", "a1b2c"] {
            #expect(done.withLock { $0 } == expected)
            loop.advanceTime(by: .milliseconds(1))
        }
    }

    @Test(.timeLimit(.minutes(1)))
    func `the loop polls between two slices, even if a task outlasts the pause`() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: LoopTurns())
        let loop = group.next()
        // The first turn has no number.
        while try await loop.submit({ LoopTurns.current }).get() == nil {
            try Task.checkCancellation()
        }
        let slices = Slices(on: loop)
        let turns = (0..<5).map { _ in loop.makePromise(of: UInt64?.self) }
        for turn in turns {
            slices.add {
                turn.succeed(LoopTurns.current)
                loop.execute {
                    let end = NIODeadline.now() + .milliseconds(3)
                    while NIODeadline.now() < end {}
                }
            }
        }
        var seen: Set<UInt64?> = []
        for turn in turns { seen.insert(try await turn.futureResult.get()) }
        #expect(seen.count == turns.count)
        try await group.shutdownGracefully()
    }
}
