// MessageMembers.swift - reads the members that describe a message: addresses, texts, attachments.

import Primitives
import SMTP

extension Members {
    /// With or without a name. Some clients send an empty text for none.
    mutating func address(_ name: String, _ kind: Path.Kind) throws(SESError) -> String? {
        guard let text = try self.text(name), !text.isEmpty else { return nil }
        return try self.checked(text, in: name, kind)
    }

    mutating func addresses(_ name: String) throws(SESError) -> [String] {
        try self.texts(name).map { text throws(SESError) in
            try self.checked(text, in: name, .forward)
        }
    }

    private func checked(
        _ text: String, in name: String, _ kind: Path.Kind
    ) throws(SESError) -> String {
        let trimmed = String(decoding: Array(text.utf8)[...].trimmed, as: UTF8.self)
        guard trimmed.utf8.contains(UInt8(ascii: "@")), MessageDraft.isAddress(trimmed, kind) else {
            throw self.fault(name, "has \(text.shown), which is not one address")
        }
        return trimmed
    }

    /// Returns a draft with the sender and the addresses for bounces and replies.
    mutating func senders(from: String, returnPath: String) throws(SESError) -> MessageDraft {
        self.skip(SESMessage.amazonsOwn)
        var draft = MessageDraft()
        draft.from = try self.address(from, .reverse) ?? ""
        draft.returnPath = try self.address(returnPath, .reverse)
        draft.replyTo = try self.addresses("ReplyToAddresses")
        return draft
    }

    mutating func fields(_ name: String) throws(SESError) -> [(name: String, value: String)] {
        try self.objects(name) { field throws(SESError) in
            (try field.requiredText("Name"), try field.requiredText("Value"))
        }
    }

    mutating func tags(_ member: String) throws(SESError) -> MessageTags {
        var tags = MessageTags()
        for (name, value) in try self.fields(member) {
            do { try tags.add(name: name, value: value) } catch { throw SESError(error) }
        }
        return tags
    }

    mutating func base64(_ name: String) throws(SESError) -> Base64Text {
        let text = try self.requiredText(name)
        do {
            return try Base64Text(text)
        } catch {
            throw self.fault(name, "is not base64, at byte \(error.offset)")
        }
    }

    /// The request is UTF-8, and so is the message. It has the same characters in any `Charset`.
    fileprivate mutating func content(_ name: String) throws(SESError) -> String? {
        try self.object(name) { content throws(SESError) in
            content.skip(["Charset"])
            return try content.requiredText("Data")
        }
    }
}

extension MessageDraft {
    mutating func readDestination(_ members: inout Members) throws(SESError) {
        try members.object("Destination") { destination throws(SESError) in
            self.to = try destination.addresses("ToAddresses")
            self.cc = try destination.addresses("CcAddresses")
            self.bcc = try destination.addresses("BccAddresses")
        }
    }

    mutating func readTexts(_ message: inout Members) throws(SESError) {
        self.subject = try message.content("Subject")
        try message.object("Body") { body throws(SESError) in
            (self.text, self.html) = (try body.content("Text"), try body.content("Html"))
        }
    }

    /// Reads an inline template, and returns its `TemplateData`, which may be empty.
    mutating func readTemplate(_ template: inout Members) throws(SESError) -> String {
        template.skip(["TemplateName", "TemplateArn"])
        try self.readExtras(&template)
        try template.object("TemplateContent") { texts throws(SESError) -> Void in
            self.subject = try texts.text("Subject")
            self.text = try texts.text("Text")
            self.html = try texts.text("Html")
        }
        guard self.text != nil || self.html != nil else {
            throw template.fault(
                "TemplateContent", "needs Text or Html; stored templates are not supported")
        }
        let data = try template.text("TemplateData")
        return data ?? ""
    }

    /// What only version 2 has.
    mutating func readExtras(_ message: inout Members) throws(SESError) {
        self.headers = try message.fields("Headers")
        self.attachments = try message.objects("Attachments") { file throws(SESError) in
            var attachment = DraftAttachment(content: try file.base64("RawContent"))
            attachment.filename = try file.requiredText("FileName")
            attachment.contentType = try file.text("ContentType")
            attachment.contentID = try file.text("ContentId")
            attachment.description = try file.text("ContentDescription")
            attachment.isInline =
                try file.choice("ContentDisposition", of: "ATTACHMENT", "INLINE") == "INLINE"
            // Readers get the same bytes from base64.
            file.skip(["ContentTransferEncoding"])
            return attachment
        }
    }
}
