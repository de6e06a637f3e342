// KeyEndpoints.swift - the endpoints for API keys, and for a caller's own rights.

extension API {
    package static let showCaller = HTTPEndpoint(
        .get, "/v1/whoami", name: "showCaller", topic: "Keys and audit", permission: .identify,
        isForAccounts: true, testKeys: .allowed,
        summary: "Tells who calls, and with which permissions.", answer: CallerDocument.self,
        errors: [])

    package static let createKey = HTTPEndpoint(
        .post, "/v1/keys", name: "createKey", topic: "Keys and audit", permission: .manageKeys,
        isForAccounts: true,
        testKeys: .testDataOnly(.invalid("test: a test key makes only test keys")),
        summary: "Makes a key.", request: KeyRequest.self, answer: NewKeyDocument.self,
        errors: [.noSuchAccount, .keyLimit] + .ofChanging,
        details: """
            Only this answer has the key's secret and token. Every node with a leader accepts the \
            [key](../Guides/Console.md#api-keys-for-operators) at once. A key that an account's \
            key makes belongs to the same account, and does not outlast its maker. A key that is \
            limited to networks can make only keys that are limited to those networks or to parts \
            of them.
            """)

    package static let listKeys = HTTPEndpoint(
        .get, "/v1/keys", name: "listKeys", topic: "Keys and audit", permission: .manageKeys,
        isForAccounts: true, spansAccounts: true,
        testKeys: .testDataOnly(APIError(.forbidden, "a test key sees only test keys")),
        summary: "Lists keys, in the order of their ids.", query: KeysQuery.self,
        answer: KeysDocument.self, errors: [.noSuchAccount] + .ofReading,
        details: "A key is listed for 30 days after it has expired or was revoked. A key that "
            + "the settings have declared is listed forever.")

    package static let updateKey = HTTPEndpoint(
        .patch, "/v1/keys/{id}", name: "updateKey", topic: "Keys and audit",
        permission: .manageKeys, isForAccounts: true,
        testKeys: .testDataOnly(APIError(.forbidden, "a test key changes only test keys")),
        summary: "Changes the networks from which a key works.", parameters: KeyPath.self,
        request: KeyChange.self, answer: UpdatedKeyDocument.self,
        errors: [.noSuchKey, .fromFile] + .ofChanging,
        details: """
            Give either `networks` or `all_networks`. A key that is limited to networks can grant \
            only those networks or parts of them. A key cannot change itself, and a key that has \
            ended cannot be changed: both get 409.
            """)

    package static let revokeKey = HTTPEndpoint(
        .delete, "/v1/keys/{id}", name: "revokeKey", topic: "Keys and audit",
        permission: .manageKeys, isForAccounts: true,
        testKeys: .testDataOnly(APIError(.forbidden, "a test key revokes only test keys")),
        summary: "Ends a key for good.",
        parameters: KeyPath.self, query: RevocationQuery.self,
        answer: RevokedKeyDocument.self, errors: [.noSuchKey] + .ofChanging,
        details: """
            It is safe to repeat, also to add `stolen` for a \
            [stolen key](../Guides/APIKeys.md#a-stolen-api-key). The last admin key cannot revoke \
            itself: that gets 409.
            """)
}

extension ErrorCode {
    package static let noSuchKey = Self("no_such_key", 404, "No key has this id.")
    package static let keyLimit = Self("key_limit", 409, "The account has too many active keys.")
}
