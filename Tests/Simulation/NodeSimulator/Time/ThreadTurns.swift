// ThreadTurns.swift - the threads of all simulated processes, one of which runs at a time.
//
// Takes     threads that the storage starts, and those in which the world opens and closes nodes.
// Gives     a thread its turn as an event of the timeline, when it is signalled or its wait ends.
//           So a signal that the storage forgets leaves a thread asleep, as in the product.
// Why       each thread keeps a stack of its own (a fiber): the storage waits in the middle of its
//           work, and a sync takes time while others append.

import CNodeSimulator
import Primitives
package import Storage

/// `@unchecked Sendable`: the whole simulation runs on one real thread.
package final class ThreadTurns: ThreadScheduler, @unchecked Sendable {
    final class Turn: SimulatedThread, @unchecked Sendable {  // the same
        let name: String
        let process: SimulatedProcess
        /// Nil: the thread has ended.
        var body: (() -> Void)?
        /// What it waits for; nil once that is signalled.
        var condition: ObjectIdentifier?
        /// Gives it the next turn; nil: only a signal does.
        var wakeUp: PlannedEvent?
        private unowned let turns: ThreadTurns
        private(set) lazy var fiber: OpaquePointer = fiber_make(
            { Unmanaged<Turn>.fromOpaque($0).takeUnretainedValue().run() },
            Unmanaged.passUnretained(self).toOpaque())

        init(_ name: String, _ process: SimulatedProcess, _ turns: ThreadTurns) {
            self.name = name
            self.process = process
            self.turns = turns
        }

        var hasEnded: Bool { self.body == nil }

        private func run() {
            let body = self.body
            body?()
            self.body = nil
        }

        func join() {
            if self.turns.running == nil {
                // The world ends a process: nothing of others happens meanwhile.
                self.turns.finish(self.process) { self.hasEnded }
            } else if !self.hasEnded {
                _ = self.turns.wait(for: ObjectIdentifier(self), until: nil)
            }
        }
    }

    private unowned let timeline: Timeline
    /// Nil: an event loop or the world has the turn.
    private(set) var running: Turn?

    init(_ timeline: Timeline) { self.timeline = timeline }

    private var process: SimulatedProcess {
        guard let process = self.timeline.current else { unreachable("a thread of no process") }
        return process
    }

    /// By the clock of the thread's process.
    package var now: Duration { self.process.clock.reading(at: self.timeline.now) - .zero }

    package func start(
        _ name: String, _ body: @escaping @Sendable () -> Void
    ) -> any SimulatedThread {
        let turn = Turn(name, self.process, self)
        turn.body = body
        turn.process.threads.append(turn)
        self.wake(turn, at: self.timeline.now)
        return turn
    }

    package func wait(for condition: ObjectIdentifier, until deadline: Duration?) -> Bool {
        guard let turn = self.running else { unreachable("an event loop waits for a thread") }
        turn.condition = condition
        if let deadline { self.wake(turn, at: turn.process.clock.time(at: .zero + deadline)) }
        fiber_yield(turn.fiber)
        return turn.condition.take() == nil
    }

    /// Lets simulated time pass for the running thread.
    func spend(_ time: Duration) {
        _ = self.wait(for: ObjectIdentifier(self), until: self.now + time)
    }

    package func signal(_ condition: ObjectIdentifier) {
        for turn in self.timeline.current?.threads ?? [] where turn.condition == condition {
            turn.condition = nil
            self.wake(turn, at: self.timeline.now)
        }
    }

    private func wake(_ turn: Turn, at time: Instant) {
        turn.wakeUp?.cancel()
        turn.wakeUp = self.timeline.plan(at: time, of: turn.process) { self.resume(turn) }
    }

    private func resume(_ turn: Turn) {
        turn.wakeUp.take()?.cancel()
        self.running = turn
        fiber_resume(turn.fiber)
        self.running = nil
        guard turn.hasEnded else { return }
        fiber_free(turn.fiber)
        turn.process.threads.removeAll { $0 === turn }
        self.signal(ObjectIdentifier(turn))
    }

    /// Runs the threads of a process that has ended until `isDone`. No time passes: waits with a
    /// deadline end at once.
    func finish(_ process: SimulatedProcess, until isDone: () -> Bool) {
        while !isDone() {
            let awake = process.threads.filter { $0.wakeUp != nil }
            invariant(!awake.isEmpty, "threads never end: \(process.threads.map(\.name))")
            self.timeline.with(process) { for turn in awake { self.resume(turn) } }
        }
    }
}
