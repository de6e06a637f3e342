// SharedBarrier.swift - one read barrier for all who ask about a name that this node does not know.
//
// Why       a barrier is a log entry, and strangers choose those names.
// Limits    one barrier at a time, and ten a second.

import Synchronization

final class SharedBarrier: Sendable {
    private typealias Waiter = CheckedContinuation<Bool, Never>

    private static let pause = Duration.milliseconds(100)

    private struct State {
        /// For the next barrier: one that is under way may have been committed before they asked.
        var waiting: [Waiter] = []
        var isRunning = false
    }

    private let state = Mutex(State())

    fileprivate func wait(on node: NodeAccess) async -> Bool {
        await withCheckedContinuation { waiter in
            let wasRunning = self.state.withLock { state in
                state.waiting.append(waiter)
                return exchange(&state.isRunning, with: true)
            }
            if !wasRunning { Task { await self.run(on: node) } }
        }
    }

    private func run(on node: NodeAccess) async {
        while case let waiters = self.takeWaiting(), !waiters.isEmpty {
            let isCurrent = await node.tryReadBarrier()
            for waiter in waiters { waiter.resume(returning: isCurrent) }
            try? await Task.sleep(for: Self.pause)  // nothing cancels this task
        }
    }

    /// An empty result ends the work.
    private func takeWaiting() -> [Waiter] {
        self.state.withLock { state in
            state.isRunning = !state.waiting.isEmpty
            return exchange(&state.waiting, with: [])
        }
    }
}

extension NodeAccess {
    /// `tryReadBarrier`, for a request that anybody can make.
    package func sharedReadBarrier() async -> Bool {
        await self.node.shared.barrier.wait(on: self)
    }
}
