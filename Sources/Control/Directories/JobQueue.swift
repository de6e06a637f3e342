// JobQueue.swift - runs asynchronous jobs one at a time, in the order of their arrival.
//
// An actor alone does not do that, because it begins other jobs while one is suspended.

package actor JobQueue {
    private var last: Task<Void, Never>?

    package init() {}

    package func run<Value: Sendable>(_ job: @escaping @Sendable () async -> Value) async -> Value {
        let task = Task { [last] in
            await last?.value
            return await job()
        }
        self.last = Task { _ = await task.value }
        return await task.value
    }
}
