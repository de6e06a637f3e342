// LoopExecutor.swift - runs a task on an event loop, so that no other thread must wake for it.

package import NIOCore

/// For tasks that mostly wait, and never compute for long.
package final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop  // existential: NIO's own type

    package init(_ loop: any EventLoop) { self.loop = loop }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
