// SESBulkSending.swift - serves `SendBulkEmail` and inline templates with the code of `each`.
//
// Once any entry is queued, the request succeeds, and each entry has its own status. After an
// exception, the application would send all entries again.

import API
import Cluster
import HTTPServer
import NIOCore
import OpenSSL
import Primitives
import SES
import SMTP

extension SESService {
    func sendBulk(_ call: Call) async throws -> JSON {
        let cluster = await self.node.state().cluster
        let entries = try self.bulkEntries(call, in: cluster)
        let results = try await self.messages.submit(call, entries: entries)
        let errors = results.compactMap(\.error)
        // Amazon refuses the whole request for an unverified sender too.
        if errors.count == results.count, errors.allSatisfy({ $0.code == .senderNotAllowed }) {
            throw errors[0]
        }
        if errors.count == results.count { call.countRefusal(errors[0]) }
        let answers = results.map { result -> JSON in
            switch result {
            case .success(let receipt):
                return [
                    "Status": "SUCCESS", "MessageId": .text(receipt.id.outwardText(in: cluster)),
                ]
            case .failure(let error):
                let reason = call.redacted(error).reason
                return ["Status": .text(Self.status(of: error)), "Error": .text(reason)]
            }
        }
        return ["BulkEmailEntryResults": .list(answers)]
    }

    private func bulkEntries(_ call: Call, in cluster: ClusterID) throws -> [Result<
        Injection, APIError
    >] {
        let bulk = try Members.reading(call.members(), SESBulkMessage.init(reading:))
        let limit = call.rules.messageBytes
        var mail = try Injection(bulk.draft, limit: limit)
        // As in `SendEmail`, bounces come to us first, and are passed on.
        mail.hasStatedReturnPath = false
        mail.facts.acceptingCluster = cluster
        mail.tags = bulk.tags
        call.addInvocationKey(to: &mail)
        // The key is hashed again for each entry, and the client chooses its length.
        mail.key = mail.key.map { SHA256.digest(Array($0.utf8)).hex }
        let template = try MessageTemplate(bulk.draft, composed: mail, limit: limit, isOfSES: true)
        let defaults = try template.values(Self.values(bulk.data, "TemplateData"))
        return bulk.entries.map { entry in
            if let fault = entry.fault { return .failure(fault.apiError) }
            return Result { () throws(APIError) in
                let values = try Self.values(entry.data, "ReplacementTemplateData")
                let checked = try TemplateEntry(
                    template, entry.draft, values, defaults: defaults, tags: entry.tags)
                return checked.injection
            }
        }
    }

    /// Returns the only entry of a `SendEmail` request, or nil if the request has no template.
    static func templateEntry(of message: SESMessage, limit: Int) throws -> TemplateEntry? {
        guard let inline = message.template else { return nil }
        var shared = inline.draft
        var own = MessageDraft()
        swap(&own.to, &shared.to)
        swap(&own.cc, &shared.cc)
        swap(&own.bcc, &shared.bcc)
        var mail = try Injection(shared, limit: limit)
        mail.hasStatedReturnPath = false
        let template = try MessageTemplate(shared, composed: mail, limit: limit, isOfSES: true)
        let values = try Self.values(inline.data, "TemplateData")
        return try TemplateEntry(template, own, values, tags: message.tags)
    }

    private static func values(_ text: String?, _ name: String) throws(APIError) -> [JSON.Member] {
        // PHP writes an empty map as `[]`.
        guard let text, !text.isEmpty, text != "[]" else { return [] }
        guard case .object(let members) = try Injection.json(ByteBuffer(string: text), name) else {
            throw .invalid("\(name) must contain a JSON object")
        }
        return members
    }

    private static func status(of error: APIError) -> String {
        switch error.code {
        case .invalid, .tooLarge: "INVALID_PARAMETER"
        case .senderNotAllowed: "MAIL_FROM_DOMAIN_NOT_VERIFIED"
        case .rejected, .suppressed: "MESSAGE_REJECTED"
        case .accountQuota, .tooManyKeys: "ACCOUNT_THROTTLED"
        case _: error.isTemporary ? "TRANSIENT_FAILURE" : "FAILED"
        }
    }
}
