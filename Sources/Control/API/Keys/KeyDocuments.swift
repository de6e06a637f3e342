// KeyDocuments.swift - `/v1/keys` and `/v1/whoami`: keys, and what a caller may do.

/// The body of `POST /v1/keys`.
package struct KeyRequest: Document {
    package var name = ""
    package var role = ""
    package var account: String?
    package var isTest: Bool?
    package var stream: String?
    package var networks: [String]?
    package var lifetimeMilliseconds: Int64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name, "Whose key it is. Several keys may share a name.")
        visitor.visitRequired("role", &self.role, "One of \(Role.names).")
        visitor.visitIfPresent("account", &self.account, "For `send`, `manage` and `support`.")
        visitor.visitIfPresent("test", &self.isTest, "The key's mail has events, but is not sent.")
        visitor.visitIfPresent(
            "stream", &self.stream, "`transactional` or `bulk`, for its messages that state none.")
        visitor.visitIfPresent(
            "networks", &self.networks,
            "The key works only from these networks, such as `192.0.2.0/24`. By default, the key "
                + "has the networks of the key that creates it.")
        visitor.visitIfPresent(
            "expires_in_ms", &self.lifetimeMilliseconds,
            "From a second to 100 years. Left out: it does not expire.")
    }
}

/// The body of `PATCH /v1/keys/{id}`.
package struct KeyChange: Document {
    package var networks: [String]?
    package var permitsAllNetworks: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "networks", &self.networks, "These networks replace the networks of the key.")
        visitor.visitIfPresent(
            "all_networks", &self.permitsAllNetworks, "True removes the limit to networks.")
    }
}

package struct KeyPath: Document {
    package var id = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("id", &self.id, "A key's id.")
    }
}

/// All that is known of a key, except its secret.
package struct KeyDocument: Document {
    package var id = ""
    package var name = ""
    package var role = ""
    package var account: String?
    package var isTest = false
    package var stream: String?
    package var networks: [String] = []
    package var state = ""
    package var isDeclared = false
    package var created = ""
    package var createdBy = ""
    package var expires: String?
    package var revoked: String?
    package var lastUsed: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("id", &self.id)
        visitor.visit("name", &self.name)
        visitor.visit("role", &self.role)
        visitor.visit("account", &self.account, "Null for an operator's key.")
        visitor.visit("test", &self.isTest)
        visitor.visit("stream", &self.stream, "Null: each message decides.")
        visitor.visit("networks", &self.networks, "An empty list permits all networks.")
        visitor.visit(
            "state", &self.state,
            "`active`, `expired`, `revoked`, or `disabled` if its `[[key]]` was removed.")
        visitor.visit("declared", &self.isDeclared, "A `[[key]]` of the settings declares it.")
        visitor.visit("created", &self.created)
        visitor.visit("created_by", &self.createdBy)
        visitor.visit("expires", &self.expires)
        visitor.visit("revoked", &self.revoked)
        visitor.visit("last_used", &self.lastUsed, "Exact to 5 minutes. Null: no use is known.")
    }
}

/// `posthouse.key/1`.
package struct NewKeyDocument: Document {
    package var key = KeyDocument()
    package var secret = ""
    package var token = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.key/1")
        self.key.visitMembers(&visitor)
        visitor.visit("secret", &self.secret)
        visitor.visit("token", &self.token, "For `Authorization: Bearer`. It holds id and secret.")
    }
}

/// `posthouse.updated-key/1`.
package struct UpdatedKeyDocument: Document {
    package var key = KeyDocument()
    package var unconfirmed: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.updated-key/1")
        self.key.visitMembers(&visitor)
        visitor.visit(
            "unconfirmed", &self.unconfirmed,
            "Nodes that have not answered. They use the old networks until they reach the cluster.")
    }
}

/// The query of `DELETE /v1/keys/{id}`.
package struct RevocationQuery: Document {
    package var isStolen: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "stolen", &self.isStolen,
            "True: also disable the webhooks that the key, or a key that stems from it, has "
                + "created or redirected.")
    }
}

/// A webhook whose URL a revoked key has chosen, or may have chosen.
package struct KeyWebhookDocument: Document {
    package var id = ""
    package var account = ""
    package var url = ""
    package var isCertain = false
    package var isEnabled = true

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("id", &self.id)
        visitor.visit("account", &self.account)
        visitor.visit("url", &self.url, "Without its path and query.")
        visitor.visit(
            "certain", &self.isCertain, "False: the audit log no longer shows who chose the URL.")
        visitor.visit("enabled", &self.isEnabled, "False: this request has disabled it.")
    }
}

/// `posthouse.revoked/1`.
package struct RevokedKeyDocument: Document {
    package var key = KeyDocument()
    package var unconfirmed: [String] = []
    package var wasLastAdmin = false
    package var webhooks: [KeyWebhookDocument] = []
    package var versions: [ConfigHistoryDocument.Version] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.revoked/1")
        self.key.visitMembers(&visitor)
        visitor.visit(
            "unconfirmed", &self.unconfirmed,
            "Nodes that have not answered. They may accept the key until they reach the cluster.")
        visitor.visit("last_admin", &self.wasLastAdmin, "No other admin key is active.")
        visitor.visit(
            "webhooks", &self.webhooks,
            "The webhooks that were enabled, and that the key or a key that stems from it has "
                + "created or redirected.")
        visitor.visit(
            "versions", &self.versions,
            "The versions of the settings that those keys have stored, as far as the cluster still "
                + "keeps them. Their changes are not undone.")
    }
}

package struct KeysQuery: Document {
    package static let usualLimit = 1000

    package var account: String?
    package var isOnlyOperators: Bool?
    package var after: String?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("account", &self.account, "Only this account's keys.")
        visitor.visitIfPresent(
            "operators", &self.isOnlyOperators, "True: only the keys that have no account.")
        visitor.visitCursor(&self.after)
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...Self.usualLimit,
            "The most keys; \(Self.usualLimit) if left out.")
    }
}

/// `posthouse.keys/1`.
package struct KeysDocument: Document {
    package var keys: [KeyDocument] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.keys/1")
        visitor.visit("keys", &self.keys)
        visitor.visit("next", &self.next, "Pass it as `after`. Null on the last page.")
    }
}

/// `posthouse.caller/1`.
package struct CallerDocument: Document {
    package var name = ""
    package var keyID: String?
    package var role: String?
    package var account: String?
    package var isTest = false
    package var isDev: Bool?
    package var isSSO: Bool?
    package var permissions: [String] = []
    package var expires: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.caller/1")
        visitor.visit("name", &self.name, "A key's name, a person, a local user, or `token`.")
        visitor.visit("key", &self.keyID, "The key's id.")
        visitor.visit("role", &self.role, "`admin` for root and the admin token too.")
        visitor.visit("account", &self.account, "The account to which the caller is confined.")
        visitor.visit("test", &self.isTest, "Whether the key is a test key.")
        visitor.visitIfPresent("dev", &self.isDev, "True in `posthouse dev`.")
        visitor.visitIfPresent("sso", &self.isSSO, "True if a proxy has signed the person in.")
        visitor.visit("permissions", &self.permissions)
        visitor.visit("expires", &self.expires)
    }
}
