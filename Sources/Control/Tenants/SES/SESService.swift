// SESService.swift - queues a message that has come by SES's API, and tells the account's quota.
//
// Rule      an SDK gives all attempts of one call the same invocation id. With the body's hash it
//           is the idempotency key, so a client that uses an id again loses no other message.

import API
package import Cluster
package import Directories
import HTTPServer
import HTTPTypes
import HummingbirdCore
import MailQueue
import Primitives
import QueueModel
import SES
import SMTP
import Settings

package final class SESService: Sendable {

    let node: NodeAccess
    let accounts: ClusterAccounts
    let messages: MessageService
    let domains: any SESDomains  // `any`: Management is above this target
    let suppression: SuppressionService
    let stats: StatsService
    let signingKeys = SigningKeyCache()

    package init(
        _ node: NodeAccess, accounts: ClusterAccounts, messages: MessageService,
        domains: any SESDomains, suppression: SuppressionService, stats: StatsService
    ) {
        self.node = node
        self.accounts = accounts
        self.messages = messages
        self.domains = domains
        self.suppression = suppression
        self.stats = stats
    }

    /// SES has one flag for all mail, and a pause of bulk mail must not stop password resets.
    func isPaused(_ call: Call) -> Bool {
        self.accounts.row(call.ownAccount)?.pause?.stops(.transactional) == true
    }

    func showAccount(_ call: Call) async throws -> JSON {
        let account = self.accounts.row(call.ownAccount)
        var reasons: [JSON] = account?.options.suppressesBadMailboxes == true ? ["BOUNCE"] : []
        if account?.options.complaintsStopAll == true { reasons.append("COMPLAINT") }
        return [
            "SendQuota": try await self.quota(call), "SendingEnabled": .flag(!self.isPaused(call)),
            "EnforcementStatus": self.isPaused(call) ? "SHUTDOWN" : "HEALTHY",
            "ProductionAccessEnabled": true, "DedicatedIpAutoWarmupEnabled": false,
            "SuppressionAttributes": ["SuppressedReasons": .list(reasons)],
        ]
    }

    func send(_ call: Call, _ message: SESMessage) async throws -> JSON {
        var mail = Injection(
            sender: message.sender, recipients: message.recipients, content: message.content)
        mail.tags = message.tags
        if let entry = try Self.templateEntry(of: message, limit: call.rules.messageBytes) {
            mail = entry.injection
        }
        mail.list = message.list?.lowercased()
        mail.facts[text: .sesList] = message.list
        if message.isRaw { try mail.normalizeLineEnds() }
        call.addInvocationKey(to: &mail)
        do {
            return ["MessageId": .text(try await self.submit(call, mail))]
        } catch let error as APIError where error.code == .senderNotAllowed {
            // Nodemailer tests a key with `invalid@invalid`, and takes only this answer as success.
            guard !Recipient(address: mail.sender).domain.contains(".") else { throw error }
            throw SESError.invalid("the sender \(mail.sender.shown) has no complete domain")
        }
    }

    /// Queues the message, and returns the id that its notifications will contain.
    private func submit(_ call: Call, _ mail: Injection) async throws -> String {
        let cluster = await self.node.state().cluster
        var mail = mail
        mail.facts.acceptingCluster = cluster
        // The key already covers the request. All nodes must store the same value here.
        mail.requestHash = 1
        return try await self.messages.submit(call, mail).id.outwardText(in: cluster)
    }
}

extension Call {
    func addInvocationKey(to mail: inout Injection) {
        // PHP's SDK uses the second name.
        let id =
            self.headers[named: "amz-sdk-invocation-id"]
            ?? self.headers[named: "aws-sdk-invocation-id"]
        guard let id, !id.isEmpty else { return }
        mail.key = "\(id) \(self.caller.keyID) \(self.signedBodyHash) \(self.request.uri.string)"
        mail.keyLifetime = IdempotencyKey.invocationLifetime
    }
}
