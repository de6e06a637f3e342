// SESBulkMessage.swift - reads a request of `SendBulkEmail` whose template is in the request.

import API
package import SMTP

package struct SESBulkMessage: Sendable {
    package struct Entry: Sendable {
        /// This has only recipients and header fields.
        package var draft = MessageDraft()
        package var tags = MessageTags()
        /// The values, as the text of a JSON object.
        package var data: String?
        /// A wrong address refuses only its own entry.
        package var fault: SESError?
    }

    package let draft: MessageDraft
    package let tags: MessageTags
    /// The default values, as the text of a JSON object.
    package let data: String?
    package let entries: [Entry]

    package init(reading members: inout Members) throws(SESError) {
        var draft = try members.senders(
            from: "FromEmailAddress", returnPath: "FeedbackForwardingEmailAddress")
        guard !draft.from.isEmpty else { throw members.fault("FromEmailAddress", "is missing") }
        var data: String?
        try members.object("DefaultContent") { content throws(SESError) -> Void in
            try content.object("Template") { template throws(SESError) -> Void in
                data = try draft.readTemplate(&template)
            }
        }
        guard data != nil else { throw members.fault("DefaultContent.Template", "is missing") }
        self.draft = draft
        self.data = data
        self.tags = try members.tags("DefaultEmailTags")
        let wrongCount = members.fault(
            "BulkEmailEntries", "takes 1 … \(BatchRequest.messagesMax) entries")
        var count = 0
        self.entries = try members.objects("BulkEmailEntries") { entry throws(SESError) in
            count += 1
            guard count <= BatchRequest.messagesMax else { throw wrongCount }
            return try Self.entry(&entry)
        }
        guard count > 0 else { throw wrongCount }
    }

    private static func entry(_ members: inout Members) throws(SESError) -> Entry {
        var entry = Entry()
        do { try entry.draft.readDestination(&members) } catch { entry.fault = error }
        entry.draft.headers = try members.fields("ReplacementHeaders")
        entry.tags = try members.tags("ReplacementTags")
        try members.object("ReplacementEmailContent") { content throws(SESError) -> Void in
            try content.object("ReplacementTemplate") { template throws(SESError) -> Void in
                entry.data = try template.text("ReplacementTemplateData")
            }
        }
        return entry
    }
}
