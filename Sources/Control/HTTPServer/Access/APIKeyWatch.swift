// APIKeyWatch.swift - ends a request whose key is revoked or expires while it is being served.
//
// Gives     a check after an upload, during a wait, before an account's answer, and before each
//           piece of a streamed one.
// See       KeyedChanges, for changes.

package import API
import Hummingbird
import HummingbirdCore
import MailQueue
import Networking
import Primitives

extension APIKey {
    func checkState() throws(APIError) {
        switch self.state(at: SystemClock.wallTime()) {
        case .active: return
        case .revoked: throw APIError(.unauthorized, "the key \(self.name) is revoked")
        case .expired: throw APIError(.unauthorized, "the key \(self.name) has expired")
        }
    }
}

extension AdminNode {
    /// A deleted account's keys end with its first entry, before their rows are revoked.
    func check(_ key: APIKey) throws(APIError) {
        try key.checkState()
        guard key.account.isEmpty || self.keeps(account: key.account) else {
            throw APIError(.unauthorized, "the account of the key \(key.name) is deleted")
        }
    }
}

extension Call {
    private static var keyCheckInterval: Duration { .milliseconds(250) }

    /// Throws if the caller has a key, and that has ended.
    package func checkKey() throws(APIError) {
        guard let id = self.caller.key?.id else { return }
        guard let key = self.node.key(id) else { throw APIError(.unauthorized, "the key is gone") }
        try self.node.check(key)
        try self.checkGrant()
    }

    /// A handler reads by the account's name, which may have passed to another account meanwhile.
    /// But a client must learn that its mail is queued, or that it has revoked its own key.
    func checkKeyBeforeAnswer() throws(APIError) {
        guard self.account != nil, self.endpoint.permission != .send,
            self.endpoint.name != API.revokeKey.declaration.name
        else { return }
        try self.checkKey()
    }

    /// A stream breaks off once the key has ended.
    func guarded(_ response: Response) -> Response {
        guard self.caller.key != nil, response.body.contentLength == nil else { return response }
        var guarded = response
        guarded.body = response.body.map { piece in
            try self.checkKey()
            return piece
        }
        return guarded
    }

    /// For a read that may wait long. `work` is cancelled once the key has ended.
    package func whileKeyLasts<Result: Sendable>(
        _ work: @escaping @Sendable () async throws -> Result
    ) async throws -> Result {
        guard self.caller.key != nil else { return try await work() }
        return try await withThrowingTaskGroup(of: Result.self) { group in
            group.addTask(operation: work)
            group.addTask {
                while true {
                    try self.checkKey()
                    guard !self.port.clients.isDraining else {
                        throw APIError(.stopping, "the node is stopping")
                    }
                    // Only the end of the request or of the server cancels this.
                    do { try await Task.sleep(for: Self.keyCheckInterval) } catch {
                        throw APIError(.stopping, "the node is stopping")
                    }
                }
            }
            defer { group.cancelAll() }
            guard let result = try await group.next() else { unreachable("there are two tasks") }
            try self.checkKey()
            return result
        }
    }
}
