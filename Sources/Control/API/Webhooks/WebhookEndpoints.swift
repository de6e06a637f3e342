// WebhookEndpoints.swift - the endpoints for webhooks.

extension API {
    private static let webhookTopic = "Webhooks"

    package static let createWebhook = HTTPEndpoint(
        .post, "/v1/webhooks", name: "createWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Makes a webhook.",
        request: NewWebhookRequest.self, answer: WebhookDocument.self,
        errors: [.noSuchAccount, .webhookExists] + .ofChanging,
        details: """
            The [webhook](../Guides/Webhooks.md) gets its account's events from now on. Only this \
            answer has its secret. Creating, changing or testing a webhook without an account \
            needs the permission `administer`.
            """)

    package static let listWebhooks = HTTPEndpoint(
        .get, "/v1/webhooks", name: "listWebhooks", topic: webhookTopic, permission: .readAccount,
        isForAccounts: true, spansAccounts: true, summary: "Lists webhooks.",
        query: WebhooksQuery.self,
        answer: WebhooksDocument.self, errors: [.noSuchAccount] + .ofReading)

    package static let showWebhook = HTTPEndpoint(
        .get, "/v1/webhooks/{id}", name: "showWebhook", topic: webhookTopic,
        permission: .readAccount, isForAccounts: true, spansAccounts: true,
        summary: "Shows a webhook and its state.",
        parameters: WebhookPath.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook] + .ofReading)

    package static let updateWebhook = HTTPEndpoint(
        .patch, "/v1/webhooks/{id}", name: "updateWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Changes, disables or enables a webhook.", parameters: WebhookPath.self,
        request: WebhookChange.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook, .fromFile] + .ofChanging,
        details: "What is left out stays as it is. A webhook that waits for a retry is tried now.")

    package static let deleteWebhook = HTTPEndpoint(
        .delete, "/v1/webhooks/{id}", name: "deleteWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Deletes a webhook.",
        parameters: WebhookPath.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook, .fromFile] + .ofChanging)

    package static let rotateWebhook = HTTPEndpoint(
        .post, "/v1/webhooks/{id}/rotate", name: "rotateWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Gives a webhook a new secret.",
        parameters: WebhookPath.self, request: WebhookRotation.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook, .fromFile] + .ofChanging)

    package static let testWebhook = HTTPEndpoint(
        .post, "/v1/webhooks/{id}/test", name: "testWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Posts an event of the kind `test`, and tells what the endpoint has answered.",
        parameters: WebhookPath.self, answer: WebhookAttemptDocument.self,
        errors: [.noSuchWebhook, .busy] + .ofReading,
        details: "The status is 200 also if the endpoint fails. The event is not sent again.")

    package static let listWebhookAttempts = HTTPEndpoint(
        .get, "/v1/webhooks/{id}/attempts", name: "listWebhookAttempts", topic: webhookTopic,
        permission: .readAccount, isForAccounts: true, spansAccounts: true,
        summary: "Lists a webhook's last 20 requests.", parameters: WebhookPath.self,
        answer: WebhookAttemptsDocument.self, errors: [.noSuchWebhook] + .ofReading)

    package static let skipWebhookEvent = HTTPEndpoint(
        .post, "/v1/webhooks/{id}/skip", name: "skipWebhookEvent", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Skips one event that the endpoint refuses.", parameters: WebhookPath.self,
        request: WebhookSkip.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook] + .ofChanging,
        details: """
            Later events go on at once, and a replay sends the skipped one again. Without \
            `event_id`, the answer is 409 unless the last request had one event and has failed.
            """)

    package static let replayWebhook = HTTPEndpoint(
        .post, "/v1/webhooks/{id}/replay", name: "replayWebhook", topic: webhookTopic,
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        summary: "Sends the events from a time on again.", parameters: WebhookPath.self,
        request: WebhookReplay.self, answer: WebhookDocument.self,
        errors: [.noSuchWebhook] + .ofChanging,
        details: "Newer events wait behind them. Older ones that still wait are not skipped.")
}

extension ErrorCode {
    package static let noSuchWebhook = Self("no_such_webhook", 404, "No webhook has this id.")
    package static let webhookExists = Self(
        "webhook_exists", 409, "A webhook of the same owner posts the same events to this URL.")
}
