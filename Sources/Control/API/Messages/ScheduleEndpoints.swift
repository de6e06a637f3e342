// ScheduleEndpoints.swift - the endpoint that cancels scheduled mail.

extension API {
    package static let cancelMessage = HTTPEndpoint(
        .delete, "/v1/messages/{id}", name: "cancelMessage", topic: "Sending", permission: .send,
        isForAccounts: true,
        testKeys: .testDataOnly(APIError(.noSuchMessage, "no such message in the queue")),
        summary: "Cancels a scheduled message before its time.",
        parameters: MessagePath.self, answer: CancellationDocument.self,
        errors: [.noSuchMessage, .tooLate] + .ofChanging,
        details: """
            After 200, no recipient has got [the \
            message](../Guides/Scheduling.md#cancelling), and none will. After \
            `too_late`, nothing has changed. The request is safe to repeat: as long as the node \
            has the message's events, it gets the same answer.

            An account's key reaches only that account's mail, and a test key only test mail. A \
            local user without a key must be root or the relay's user.
            """)
}

extension ErrorCode {
    package static let tooLate = Self(
        "too_late", 409, "The message's time has come, or it was never scheduled.")
}

package struct CancellationDocument: Document {
    package var id = ""
    package var status = "cancelled"

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.cancellation/1")
        visitor.visit("id", &self.id, "The queue id.")
        visitor.visit("status", &self.status, "Always `cancelled`.")
    }
}
