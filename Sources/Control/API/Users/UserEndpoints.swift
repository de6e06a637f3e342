// UserEndpoints.swift - the endpoints that list and change the users who sign in over SMTP.

extension API {
    package static let listUsers = HTTPEndpoint(
        .get, "/v1/users", name: "listUsers", topic: "Users", permission: .readCluster,
        summary: "Lists the cluster's users, and those of this node's file.",
        query: UserQuery.self, answer: UsersDocument.self, errors: [.conflict] + .ofReading)

    package static let putUser = HTTPEndpoint(
        .put, "/v1/users/{name}", name: "putUser", topic: "Users", permission: .administer,
        summary: "Adds a user to the cluster, or changes the password or the stream.",
        parameters: UserPath.self,
        request: UserRequest.self, answer: UserChangeDocument.self,
        errors: [.fromFile, .noSuchUser] + .ofChanging,
        details: "It takes either `password` or `hash`. To change only the stream of an existing "
            + "user, give neither.")

    package static let removeUser = HTTPEndpoint(
        .delete, "/v1/users/{name}", name: "removeUser", topic: "Users", permission: .administer,
        summary: "Removes a user from the cluster.", parameters: UserPath.self,
        answer: UserChangeDocument.self, errors: [.noSuchUser, .fromFile] + .ofChanging)
}

extension ErrorCode {
    package static let noSuchUser = Self("no_such_user", 404, "The cluster has no such user.")
    package static let fromFile = Self(
        "from_file", 409,
        "The settings declare it, or it comes from a node's file. It can only be changed there.")
}

package struct UserPath: Document {
    package var name = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name)
    }
}

package struct UserQuery: Document {
    package static let usualLimit = 1000
    package static let limitMax = 10_000

    package var name: String?
    package var after: String?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("name", &self.name, "Only this user.")
        visitor.visitCursor(&self.after)
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...Self.limitMax,
            "The most users; \(Self.usualLimit) if left out.")
    }
}

package struct UserRequest: Document {
    package var password: String?
    package var hash: String?
    package var stream: String?

    /// The value of `stream` that removes a user's stream.
    package static let noStream = "none"

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("password", &self.password, "The node stores its SCRAM verifier.")
        visitor.visitIfPresent(
            "hash", &self.hash, "As in a file of users: SCRAM-SHA-256, scrypt, bcrypt or SHA-crypt."
        )
        visitor.visitIfPresent(
            "stream", &self.stream,
            "`transactional` or `bulk`, for the user's messages that state none; `none` removes "
                + "it. If left out, it stays as it is.")
    }
}

/// `posthouse.users/1`.
package struct UsersDocument: Document {
    package var users: [Entry] = []
    package var file: String?
    package var adopted: [String] = []
    package var warnings: [String] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.users/1")
        visitor.visit("users", &self.users)
        visitor.visit("file", &self.file, "`relay.users` of this node.")
        visitor.visit(
            "adopted", &self.adopted, "Names whose lines in that file no longer count.")
        visitor.visit("warnings", &self.warnings, "Why users cannot authenticate on this node.")
        visitor.visit(
            "next", &self.next,
            "Pass it as `after` to get the next page. Null on the last one; others may be short.")
    }

    package struct Entry: Document {
        package var name = ""
        package var source = ""
        package var allowsScram = false
        package var changed: String?
        package var hidesCluster = false
        package var isUsable = true
        package var hashFault: String?
        package var stream: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit("source", &self.source, "`cluster` or `file`.")
            visitor.visit("scram", &self.allowsScram, "Whether the hash allows SCRAM-SHA-256.")
            visitor.visit("changed", &self.changed, "When the cluster got the password.")
            visitor.visit(
                "hides_cluster", &self.hidesCluster,
                "The cluster has this user too, but the users file wins.")
            visitor.visit(
                "usable", &self.isUsable, "False if this node lacks the password's seal key.")
            visitor.visitIfPresent(
                "hash_fault", &self.hashFault, "Why no password can match the user's hash.")
            visitor.visit("stream", &self.stream, "Null: the account or each message decides.")
        }
    }
}

/// `posthouse.user_change/1`.
package struct UserChangeDocument: Document {
    package var name = ""
    package var action = ""
    package var warnings: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.user_change/1")
        visitor.visit("name", &self.name)
        visitor.visit("action", &self.action, "`added`, `changed` or `removed`.")
        visitor.visit("warnings", &self.warnings, "Why some node does not obey the change.")
    }
}
