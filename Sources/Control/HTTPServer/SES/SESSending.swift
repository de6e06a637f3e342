// SESSending.swift - queues a message that has come by SES's API, and tells the account's quota.
//
// Rule      an SDK gives all attempts of one call the same invocation id. With the body's hash it
//           is the idempotency key, so a client that uses an id again loses no other message.

import API
import HTTPTypes
import HummingbirdCore
import MailQueue
import Operations
import Primitives
import SES
import SMTP

extension Call<OperatorService> {
    var isPaused: Bool { self.node.accounts.row(self.ownAccount)?.pause != nil }

    func showAccount() async throws -> JSON {
        let suppresses = self.node.accounts.row(self.ownAccount)?.suppressesBadMailboxes == true
        return [
            "SendQuota": try await self.quota(), "SendingEnabled": .flag(!self.isPaused),
            "EnforcementStatus": self.isPaused ? "SHUTDOWN" : "HEALTHY",
            "ProductionAccessEnabled": true, "DedicatedIpAutoWarmupEnabled": false,
            "SuppressionAttributes": ["SuppressedReasons": .list(suppresses ? ["BOUNCE"] : [])],
        ]
    }

    func send(_ message: SESMessage) async throws -> JSON {
        var mail = Injection(
            sender: message.sender, recipients: message.recipients, content: message.content)
        (mail.tags, mail.list) = (message.tags, message.list)
        mail.hasStatedReturnPath = message.hasStatedReturnPath
        if message.isRaw { try mail.normalizeLineEnds() }
        // PHP's SDK uses the second name.
        let id =
            self.headers[named: "amz-sdk-invocation-id"]
            ?? self.headers[named: "aws-sdk-invocation-id"]
        if let id, !id.isEmpty {
            mail.key =
                "\(id) \(self.caller.keyID) \(self.signedBodyHash) \(self.request.uri.string)"
            (mail.keyLifetime, mail.requestHash) = (.seconds(15 * 60), 0)
        }
        return ["MessageId": .text(try await self.submit(mail).id.text)]
    }
}
