// BodyHashes.swift - hashes a body once, though each of its recipients has a signature of its own.

import DequeModule
import Primitives
import Synchronization

/// Used from any thread.
final class BodyHashes: Sendable {
    /// The newest messages.
    private static let limit = 4096

    private struct Key: Hashable {
        let message: QueueID
        let isRelaxed: Bool
    }

    private typealias Hashing = Task<Result<[UInt8], SigningFailure>, Never>

    private let state = Mutex<(tasks: [Key: Hashing], order: Deque<Key>)>(([:], []))

    /// - Parameter reader: stands at the body's start. It is read only if no other has been.
    func hash(of message: QueueID, isRelaxed: Bool, by reader: MessageReader)
        async throws(SigningFailure) -> [UInt8]
    {
        let key = Key(message: message, isRelaxed: isRelaxed)
        let task = self.state.withLock { state in
            if let known = state.tasks[key] { return known }
            let task = Hashing { await Self.read(reader, isRelaxed: isRelaxed) }
            state.tasks[key] = task
            state.order.append(key)
            if state.order.count > Self.limit { state.tasks[state.order.removeFirst()] = nil }
            return task
        }
        let result = await task.value
        if case .failure = result { self.state.withLock { $0.tasks[key] = nil } }
        return try result.get()
    }

    private static func read(_ reader: MessageReader, isRelaxed: Bool) async
        -> Result<[UInt8], SigningFailure>
    {
        var reader = reader
        do {
            return .success(try await reader.bodyHash(isRelaxed: isRelaxed))
        } catch {
            return .failure(error)
        }
    }
}
