// APIKeyWatch.swift - ends a request whose key is revoked or expires while it is being served.
//
// Every HTTP request is authenticated when it begins, but an upload, a download or a wait for
// events can outlast its API key. The functions in this file therefore check the key again:
//
// - after the request's body has arrived;
// - four times a second while the request waits for events;
// - before each piece of a streamed response;
// - before the response to an account's key. The handler has read data by the account's name, and
//   the account may have been deleted and its name reused in the meantime.
//
// For example, if an operator revokes a leaked key during a streamed download, the download breaks
// off at the next piece.
//
// These checks use only what this node knows. KeyedChanges.swift protects changes of tables even on
// a node that has not received the revocation.

package import API
import Hummingbird
import HummingbirdCore
import Networking
import Primitives
import QueueModel

extension APIKey {
    func checkState() throws(APIError) {
        switch self.state(at: SystemClock.wallTime()) {
        case .active: return
        case .revoked: throw APIError(.unauthorized, "the key \(self.name) is revoked")
        case .disabled: throw APIError(.unauthorized, "the key \(self.name) is disabled")
        case .expired: throw APIError(.unauthorized, "the key \(self.name) has expired")
        }
    }
}

extension AdminNode {
    /// An account's keys fail as soon as its deletion begins, before their rows are revoked.
    func check(_ key: APIKey) throws(APIError) {
        try key.checkState()
        guard key.account.isEmpty || self.keeps(account: key.account) else {
            throw APIError(
                .unauthorized, "the account of the key \(key.name) is disabled or deleted")
        }
    }
}

extension Call {
    private static var keyCheckInterval: Duration { .milliseconds(250) }

    /// Throws if the caller has an API key that is no longer valid.
    package func checkKey() throws(APIError) {
        guard let given = self.caller.key else { return }
        guard let key = self.node.key(given.id) else {
            throw APIError(.unauthorized, "the key is gone")
        }
        try self.node.check(key)
        // The settings can give a declared key other rights.
        guard key.role == given.role, key.account == given.account, key.isTest == given.isTest
        else {
            throw APIError(.unauthorized, "the key \(key.name) has changed; repeat the request")
        }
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

    /// Makes a streamed response break off once the key is no longer valid.
    func guarded(_ response: Response) -> Response {
        guard self.caller.key != nil, response.body.contentLength == nil else { return response }
        var guarded = response
        guarded.body = response.body.map { piece in
            try self.checkKey()
            return piece
        }
        return guarded
    }

    /// Runs a read that may wait long, and cancels it once the key is no longer valid.
    package func whileKeyLasts<Result: Sendable>(
        _ work: @escaping @Sendable () async throws -> Result
    ) async throws -> Result {
        guard self.caller.key != nil else { return try await work() }
        return try await withThrowingTaskGroup(of: Result.self) { group in
            group.addTask(operation: work)
            group.addTask {
                // Only the end of the request or of the server cancels the wait.
                repeat {
                    try self.checkKey()
                    if self.port.clients.isDraining { break }
                } while await Periodic.wait(Self.keyCheckInterval)
                throw APIError(.stopping, "the node is stopping")
            }
            defer { group.cancelAll() }
            guard let result = try await group.next() else { unreachable("there are two tasks") }
            try self.checkKey()
            return result
        }
    }
}
