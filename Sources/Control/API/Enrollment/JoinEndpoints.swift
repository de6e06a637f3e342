// JoinEndpoints.swift - the endpoints that make and revoke join tokens.

extension API {
    package static let createJoinToken = HTTPEndpoint(
        .post, "/v1/join-tokens", name: "createJoinToken", topic: "Cluster",
        permission: .administer, summary: "Makes a token with which one machine can join.",
        request: JoinTokenRequest.self, answer: JoinTokenDocument.self,
        errors: [.noAuthority] + .ofChanging,
        details: "The token is shown only here. If the cluster keeps its CA, it works at "
            + "any node; else at this one.")

    package static let revokeJoinTokens = HTTPEndpoint(
        .delete, "/v1/join-tokens", name: "revokeJoinTokens", topic: "Cluster",
        permission: .administer, summary: "Revokes all join tokens.",
        answer: RevokedTokensDocument.self, errors: [.noAuthority] + .ofChanging,
        details: "It also revokes the keys of machines that have used one and are no members yet.")
}

extension ErrorCode {
    package static let noAuthority = Self(
        "no_authority", 409, "Neither the cluster nor this node has the CA's key.")
}

package struct JoinTokenRequest: Document {
    package var lifetimeMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "ttl_ms", &self.lifetimeMilliseconds, in: 1...3_600_000,
            "How long the token is valid; an hour if left out.")
    }
}

package struct JoinTokenDocument: Document {
    package var token = ""
    package var id = ""
    package var expires = ""
    package var address = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.join-token/1")
        visitor.visit("token", &self.token, "For `posthouse join`. Keep it secret.")
        visitor.visit("id", &self.id, "Names the token in the audit log.")
        visitor.visit("expires", &self.expires, "RFC 3339.")
        visitor.visit("address", &self.address, "This node's peer address.")
    }
}

package struct RevokedTokensDocument: Document {
    package var tokens = 0
    package var nodes: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.revoked-tokens/1")
        visitor.visit("tokens", &self.tokens, "How many could still have been used.")
        visitor.visit("nodes", &self.nodes, "The machines whose keys are revoked.")
    }
}
