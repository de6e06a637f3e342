// VirtualLoop.swift - an event loop of a simulated process.
//
// Takes     tasks and timers of the node.
// Gives     each to the timeline, at its time by the process's own clock.
// Why       NIO's own loops for tests either run what another node asks for at once, or stand on
//           threads of their own.
// Limits    the loops of a process share one thread, so they show no data race.

package import Dispatch
package import NIOCore
import Primitives

/// `@unchecked Sendable`: one at a time has the timeline's turn.
package final class VirtualLoop: EventLoop, @unchecked Sendable {
    package let process: SimulatedProcess
    private let timeline: Timeline
    private let turns: ThreadTurns

    package init(_ process: SimulatedProcess) {
        self.process = process
        self.timeline = process.timeline
        self.turns = process.timeline.turns
    }

    package var inEventLoop: Bool {
        self.turns.running == nil && self.timeline.current === self.process
    }

    package var now: NIODeadline {
        let reading = self.process.clock.reading(at: self.timeline.now)
        return .uptimeNanoseconds(UInt64(reading.nanoseconds))
    }

    package func next() -> any EventLoop { self }

    /// It ends with its process.
    package func shutdownGracefully(
        queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void
    ) {}

    package func execute(_ task: @escaping @Sendable () -> Void) {
        self.timeline.plan(at: self.timeline.now, of: self.process, task)
    }

    package func submit<T>(_ task: @escaping @Sendable () throws -> T) -> EventLoopFuture<T> {
        self.scheduleTask(deadline: self.now, task).futureResult
    }

    package func scheduleTask<T>(
        in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T
    ) -> Scheduled<T> {
        self.scheduleTask(deadline: self.now + delay, task)
    }

    // Specialised for single and repeated timers: most events of a quiet node are these.
    @_specialize(where T == Void)
    @_specialize(where T == EventLoopFuture<Void>)
    package func scheduleTask<T>(
        deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T
    ) -> Scheduled<T> {
        let promise = self.makePromise(of: T.self)
        let reading = Instant(nanoseconds: Int64(clamping: deadline.uptimeNanoseconds))
        let event = PlannedEvent(self.process) {
            do {
                promise.assumeIsolatedUnsafeUnchecked().succeed(try task())
            } catch {
                promise.fail(error)
            }
        }
        event.deadline = reading
        self.timeline.plan(event, at: self.process.clock.time(at: reading))
        return Scheduled(promise: promise) { event.cancel() }
    }
}
