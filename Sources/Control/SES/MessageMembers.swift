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
    mutating func readTexts(_ message: inout Members) throws(SESError) {
        self.subject = try message.content("Subject")
        try message.object("Body") { body throws(SESError) in
            (self.text, self.html) = (try body.content("Text"), try body.content("Html"))
        }
    }

    /// What only version 2 has.
    mutating func readExtras(_ message: inout Members) throws(SESError) {
        self.headers = try message.objects("Headers") { field throws(SESError) in
            (try field.requiredText("Name"), try field.requiredText("Value"))
        }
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
