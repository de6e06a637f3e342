// AccountEndpoints.swift - the endpoints for the accounts.

extension API {
    package static let listAccounts = HTTPEndpoint(
        .get, "/v1/accounts", name: "listAccounts", topic: "Accounts", permission: .readCluster,
        isForPlatforms: true, summary: "Lists the accounts.", query: AccountsQuery.self,
        answer: AccountsDocument.self, errors: [.conflict] + .ofReading)

    package static let createAccount = HTTPEndpoint(
        .post, "/v1/accounts", name: "createAccount", topic: "Accounts", permission: .administer,
        isForPlatforms: true, summary: "Creates an account.", request: NewAccountRequest.self,
        answer: AccountDocument.self,
        errors: [.accountExists, .fromFile, .noSuchPlatform, .listNeedsChoice, .accessNeedsChoice]
            + .ofChanging)

    package static let showAccount = HTTPEndpoint(
        .get, "/v1/accounts/{name}", name: "showAccount", topic: "Accounts",
        permission: .readCluster,
        isForPlatforms: true, summary: "Shows an account, and how much it has in the queue.",
        parameters: AccountPath.self, answer: AccountDocument.self,
        errors: [.noSuchAccount] + .ofReading)

    package static let updateAccount = HTTPEndpoint(
        .patch, "/v1/accounts/{name}", name: "updateAccount", topic: "Accounts",
        permission: .operateCluster,
        isForPlatforms: true, summary: "Changes an account's limits.",
        parameters: AccountPath.self, query: AccountUpdateQuery.self,
        request: AccountRequest.self, answer: AccountDocument.self,
        errors: [.noSuchAccount, .fromFile, .noSuchPlatform, .accessNeedsChoice, .mailQueued]
            + .ofChanging,
        details:
            "Members that are left out stay as they are. The change applies to queued mail too."
    )

    package static let pauseAccount = HTTPEndpoint(
        .post, "/v1/accounts/{name}/pause", name: "pauseAccount", topic: "Accounts",
        permission: .operateCluster,
        isForPlatforms: true, summary: "Holds all mail of an account.",
        parameters: AccountPath.self, request: PauseRequest.self, answer: AccountDocument.self,
        errors: [.noSuchAccount] + .ofChanging,
        details: "New mail is accepted within the quota, and is held too.")

    package static let resumeAccount = HTTPEndpoint(
        .post, "/v1/accounts/{name}/resume", name: "resumeAccount", topic: "Accounts",
        permission: .operateCluster,
        isForPlatforms: true, summary: "Ends an account's pause.",
        parameters: AccountPath.self, answer: AccountDocument.self,
        errors: [.noSuchAccount] + .ofChanging,
        details: "Mail that an operator, a rule or a filter has held stays held.")

    package static let deleteAccount = HTTPEndpoint(
        .delete, "/v1/accounts/{name}", name: "deleteAccount", topic: "Accounts",
        permission: .administer,
        isForPlatforms: true,
        summary: "Deletes an account with its keys, domains, webhooks and suppressions.",
        parameters: AccountPath.self, query: AccountDeletionQuery.self,
        answer: AccountDocument.self,
        errors: [.noSuchAccount, .fromFile, .mailQueued, .listNeedsChoice, .accessNeedsChoice]
            + .ofChanging,
        details: "Its keys end at once. If the answer's `state` is `deleting`, the cluster "
            + "removes the rest by itself.")

    package static let showOwnAccount = HTTPEndpoint(
        .get, "/v1/account", name: "showOwnAccount", topic: "Accounts", permission: .send,
        isForAccounts: true, testKeys: .allowed, summary: "Shows the account of the caller's key.",
        answer: AccountDocument.self, errors: [.noSuchAccount] + .ofReading)
}

extension ErrorCode {
    package static let accountExists = Self(
        "account_exists", 409, "An account has this name.")
    package static let mailQueued = Self("mail_queued", 409, "The account has mail in the queue.")
    package static let listNeedsChoice = Self(
        "list_needs_choice", 409,
        "Say with `keep_suppressions` what becomes of the account's suppression list.")
    package static let accessNeedsChoice = Self(
        "access_needs_choice", 409,
        "First say what becomes of the account's users and networks or, with "
            + "`keep_platform_access`, of a former platform's keys and webhooks.")
    package static let accountQuota = Self(
        "account_quota", 429, "The account has reached its queue quota.")
}
