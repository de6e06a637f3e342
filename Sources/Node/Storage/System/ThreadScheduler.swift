// ThreadScheduler.swift - how a simulation runs the storage's threads: one at a time, on its clock.
//
// Takes     the start of a thread, its waits and its readings of the clock.
// Gives     control to one thread at a time; the storage code itself is unchanged.
// Never     used in production, which runs system threads and pays one load and branch per wait.

/// Decides which thread runs. All others block in `wait`.
package protocol ThreadScheduler: AnyObject, Sendable {
    /// - Parameter name: the thread's name, for diagnostics.
    func start(
        _ name: String, _ body: @escaping @Sendable () -> Void
    ) -> any SimulatedThread
    /// Lets others run until `condition` is signalled or `now` has reached `deadline`. The caller
    /// must hold no lock that another thread takes.
    ///
    /// - Returns: false after the deadline.
    func wait(for condition: ObjectIdentifier, until deadline: Duration?) -> Bool
    /// Wakes every thread that waits for `condition`.
    func signal(_ condition: ObjectIdentifier)
    /// Monotonic.
    var now: Duration { get }
}

package protocol SimulatedThread: Sendable {
    /// Returns when the thread has ended.
    func join()
}

package enum StorageThreads {
    /// Nil except in a simulation, which has a process of its own and sets it before anything runs.
    /// `unchecked`, `unsafe`: it never changes after that, and each reading is one load.
    @exclusivity(unchecked) package nonisolated(unsafe) static var scheduler: (any ThreadScheduler)?
}
