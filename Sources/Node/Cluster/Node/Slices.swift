// Slices.swift - runs long jobs on the node's loop in slices, and serves the sockets in between.
//
// SwiftNIO polls its sockets only when no task is ready. A pause within each job is not enough. For
// example, a restarted node reviews the routes of its backlog while it compacts its journal. Each
// job's pause ends during the other job's slice, so the loop would ignore its clients until one job
// is done. All jobs therefore wait in one line, and a pause precedes every slice. The tasks that a
// slice causes can outlast the pause, which is then repeated until the loop has polled.

import DequeModule
import NIOCore
import Networking

/// `@unchecked`: the line is confined to the loop.
final class Slices: @unchecked Sendable {
    private static let pause: TimeAmount = .milliseconds(1)

    private let loop: any EventLoop
    /// A slice stays first in the line until it has run.
    private var line: Deque<@Sendable () -> Void> = []
    /// The loop's turn in which the last slice ran.
    private var lastTurn: UInt64?

    init(on loop: any EventLoop) { self.loop = loop }

    /// Runs the slice on the loop, after those that wait already. Call it from any thread.
    func add(_ slice: @escaping @Sendable () -> Void) {
        guard self.loop.inEventLoop else { return self.loop.execute { self.add(slice) } }
        self.line.append(slice)
        if self.line.count == 1 { self.planNext() }
    }

    private func planNext() {
        guard let slice = self.line.first else { return }
        self.loop.scheduleTask(in: Self.pause) {
            if let turn = LoopTurns.current, turn == self.lastTurn { return self.planNext() }
            self.lastTurn = LoopTurns.current
            slice()
            self.line.removeFirst()
            self.planNext()
        }
    }
}
