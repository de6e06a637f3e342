// APIError.swift - why a request is not done: the one error type of the HTTP interface.

package struct APIError: Error, Equatable, Sendable {
    package var code: ErrorCode
    /// A sentence for people.
    package var reason: String
    /// For a 503.
    package var retryAfter: Duration

    package init(_ code: ErrorCode, _ reason: String, retryAfter: Duration = .seconds(1)) {
        self.code = code
        self.reason = reason
        self.retryAfter = retryAfter
    }

    package static func invalid(_ reason: String) -> Self { Self(.invalid, reason) }

    package static func tooLarge(limit: Int) -> Self {
        Self(.tooLarge, "more than the \(limit) bytes that are allowed")
    }
}

/// An error that a handler may let through. Any other is answered with 500.
package protocol APIErrorConvertible: Error {
    var apiError: APIError { get }
}

extension APIError: APIErrorConvertible {
    package var apiError: APIError { self }
}

/// `posthouse.error/1`: the body of every error.
package struct ErrorDocument: Document {
    package var error = ""
    package var reason: String?
    package var leader: String?

    package init() {}

    package init(_ error: APIError, leader: String?) {
        (self.error, self.reason, self.leader) = (error.code.name, error.reason, leader)
    }

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.error/1")
        visitor.visit("error", &self.error, "A constant code for programs.")
        visitor.visit("reason", &self.reason, "A sentence for people.")
        visitor.visit("leader", &self.leader, "Null if the caller is refused, and in `busy`.")
    }
}

/// The constant in `ErrorDocument.error`. A file may add its own, beside its endpoints.
package struct ErrorCode: Hashable, Sendable {
    package let name: String
    package let status: Int
    /// Markdown, for the manual.
    let meaning: String

    package init(_ name: String, _ status: Int, _ meaning: String) {
        (self.name, self.status, self.meaning) = (name, status, meaning)
    }

    package static let invalid = Self("invalid", 400, "A member, parameter or address is wrong.")
    package static let unauthorized = Self(
        "unauthorized", 401,
        "The key or token is missing, wrong, revoked or expired. "
            + "The answer has `WWW-Authenticate: Bearer`.")
    package static let forbidden = Self(
        "forbidden", 403,
        "This key, local user or web page lacks the endpoint's permission.")
    package static let noSuchPath = Self("no_such_path", 404, "No endpoint has this path.")
    package static let noSuchMessage = Self(
        "no_such_message", 404, "The message is not in the queue.")
    package static let noSuchNode = Self("no_such_node", 404, "No node has this name.")
    package static let noSuchProvider = Self(
        "no_such_site", 404, "No provider or domain has this name.")
    package static let noSuchSource = Self(
        "no_such_source", 404, "No node sends from this address.")
    package static let noSuchAccount = Self("no_such_account", 404, "No account has this name.")
    package static let wrongMethod = Self(
        "wrong_method", 405, "The path takes another method, which `Allow` names.")
    package static let conflict = Self("conflict", 409, "The cluster's state does not allow it.")
    package static let tooLarge = Self("too_large", 413, "The body is above its limit.")
    package static let internalError = Self(
        "internal", 500, "A fault in Posthouse; the node's log names it. Please report it.")
    package static let catchingUp = Self(
        "catching_up", 503, "This node is starting, or is behind the others.")
    package static let stopping = Self("stopping", 503, "This node is drained, or stopping.")
    package static let noQuorum = Self(
        "no_quorum", 503,
        "This node has no leader. It also answers so to a key that it does not know.")
    package static let timedOut = Self(
        "timed_out", 503,
        "There was no result within `cluster.commit_timeout`. "
            + "**The request may still take effect.**")
    package static let disk = Self("disk", 503, "The disk is full, or cannot be read.")
    package static let quota = Self("quota", 503, "The queue is full.")
    package static let noCopies = Self("no_copies", 503, "Too few nodes can store a copy.")
    package static let withheld = Self(
        "withheld", 503, "This node lacks the cluster's settings or its seal key.")
    package static let bodyUnavailable = Self(
        "body_unavailable", 503, "The message's content cannot be read now.")
    package static let busy = Self(
        "busy", 503,
        "The port is [overloaded](#overload), or gets too many unknown keys. Nothing was changed.")
    package static let unavailable = Self(
        "unavailable", 503, "The service cannot do this now. Repeat the request.")

    /// What an application is told: the state of nodes is the operator's business.
    package var onAPIPort: Self {
        let internals: [Self] = [.catchingUp, .stopping, .noQuorum, .disk, .noCopies, .withheld]
        return internals.contains(self) ? .unavailable : self
    }
}

extension [ErrorCode] {
    /// The possible errors of a handler that reads the node's state.
    package static let ofReading: Self = [.catchingUp, .stopping]
    /// The possible errors of a handler that changes the cluster's state.
    package static let ofChanging: Self = ofReading + [.noQuorum, .timedOut, .disk, .conflict]
}
