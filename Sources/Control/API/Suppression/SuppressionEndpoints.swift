// SuppressionEndpoints.swift - the endpoints that read and change the suppression list.

extension API {
    package static let listSuppressions = HTTPEndpoint(
        .get, "/v1/suppressions", name: "listSuppressions", topic: "Suppression list",
        permission: .readAccount, isForAccounts: true, spansAccounts: true,
        summary: "Lists the addresses that get no mail.",
        query: SuppressionQuery.self, answer: SuppressionsDocument.self,
        errors: [.noSuchAccount] + .ofChanging,
        details: "Without an account, the operator's entries are followed by the complaints, "
            + "unsubscribes and other entries for lists of mail that has no account. The "
            + "accounts' entries come last, in `account_suppressions`.")

    package static let addSuppressions = HTTPEndpoint(
        .post, "/v1/suppressions/add", name: "addSuppressions", topic: "Suppression list",
        permission: .operateAccount, isForAccounts: true,
        summary: "Stops mail to addresses.",
        request: SuppressionRequest.self, answer: SuppressedDocument.self,
        errors: [.noSuchAccount] + .ofChanging)

    package static let removeSuppressions = HTTPEndpoint(
        .post, "/v1/suppressions/remove", name: "removeSuppressions", topic: "Suppression list",
        permission: .liftBounces, isForAccounts: true,
        summary: "Allows mail to addresses again.",
        request: SuppressionRequest.self,
        answer: SuppressedDocument.self, errors: [.noSuchAccount] + .ofChanging,
        details: "It takes one of `addresses`, `since_ms` and `import`.")
}
