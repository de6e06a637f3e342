// BlockingWork.swift - runs slow calls where they hold up neither an event loop nor other tasks.
//
// Why       tasks share one thread for each core. One that reads thousands of files would stop
//           the others, such as those that sign mail.

import NIOPosix

package enum BlockingWork {
    /// Returns when `work` has ended.
    package static func run<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value
    {
        await withCheckedContinuation { continuation in
            NIOThreadPool.singleton.submit { _ in continuation.resume(returning: work()) }
        }
    }
}
