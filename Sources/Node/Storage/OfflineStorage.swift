// OfflineStorage.swift - a data directory without a running node, for commands that may block.
//
// Never     deletes a body: no queue is there to prove that it is garbage.

package import Primitives

package final class OfflineStorage {
    private struct Progress {
        var durable: UInt64 = 0
        var fault: StorageError?
    }

    package let storage: Storage
    package let recovery: Recovery
    private let progress = Monitor(Progress())
    private var isClosed = false

    /// Opens or creates the directory like `Storage.open`, but reserves no space.
    package init(
        directory: String, node: NodeName, incarnation: Incarnation, cluster: ClusterID
    ) throws(StorageError) {
        var options = StorageOptions.growing()
        (options.reserveBytes, options.spareSegments, options.lowWaterBytes) = (0, 0, 0)
        (self.storage, self.recovery) = try Storage.open(
            directory: directory, node: node, incarnation: incarnation, cluster: cluster,
            options: options)
        let (progress, isNew) = (self.progress, self.recovery.isNew)
        self.storage.start(
            StorageEvents(
                progress: { position in
                    progress.withLock { $0.durable = position }
                    progress.signal()
                },
                fault: { fault in
                    progress.withLock { $0.fault = fault }
                    progress.signal()
                },
                relieved: { progress.withLock { _ in progress.signal() } },
                level: { _ in }, checkpointWanted: { _ in }, alarm: { _ in },
                prove: { ids, answer in
                    // Without an answer, the compactor leaves an existing directory alone.
                    if isNew { answer(GarbageAnswer(mayDelete: ids.map { _ in false }, live: 0)) }
                }))
    }

    deinit { self.close() }

    package func close() {
        if !self.isClosed { self.storage.close() }
        self.isClosed = true
    }

    /// Blocks until a call of `Storage` has answered.
    package func wait<Answer: Sendable>(
        _ call: (@escaping @Sendable (Answer) -> Void) -> Void
    ) -> Answer {
        let box = Monitor<Answer?>(nil)
        call { answer in
            box.withLock { $0 = answer }
            box.signal()
        }
        guard let answer = box.wait({ $0 }) else { unreachable("a wait without a timeout ended") }
        return answer
    }

    /// Blocks while too many appended bytes wait for the disk.
    package func waitForRoom() throws(StorageError) {
        if !self.storage.mayTakeBytes { self.storage.flush() }
        try self.waitUntil { _ in self.storage.mayTakeBytes }
    }

    /// Blocks until everything appended is durable.
    package func sync() throws(StorageError) {
        let position = self.storage.lastPosition
        self.storage.flush()
        try self.waitUntil { $0.durable >= position }
    }

    private func waitUntil(_ isDone: (Progress) -> Bool) throws(StorageError) {
        let end = self.progress.wait { $0.fault != nil || isDone($0) ? $0 : nil }
        if let fault = end?.fault { throw fault }
    }
}
