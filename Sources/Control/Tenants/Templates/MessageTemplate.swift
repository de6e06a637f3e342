// MessageTemplate.swift - the content that all entries of one `each` or `SendBulkEmail` share.
//
// A template lives only as long as its request. It counts its placeholders once, so that an entry's
// size and its missing values are known without composing the entry's message.
//
// See       TemplateEntry; TemplateExpansion, which explains the mechanism.

import API
import NIOCore
import NodeAPI
import Primitives
import SMTP

final class MessageTemplate: Sendable {
    enum Limit {
        /// The number of different names in one template.
        static let names = 200
    }

    /// The node supplies this value unless the request does.
    static let linkName = "unsubscribe_url"

    /// In a field whose name begins like this, a value could add an option or an address.
    private static let structuredFields = [
        "posthouse-", "x-ses-", "cc", "sender", "reply-to", "resent-", "mail-reply-to",
        "mail-followup-to", "disposition-notification-to", "return-receipt-to", "errors-to",
    ]

    /// How often one name appears in each kind of text.
    struct Uses: Sendable {
        var inText = 0
        var inHTML = 0
        var inListField = 0
        var elsewhere = 0
    }

    let draft: MessageDraft
    /// This has the options of every message, but neither recipients nor content.
    let options: Injection
    /// The size of a message before any value is added.
    let bytes: Int
    /// The size limit of one message.
    let limit: Int
    let hash: UInt64
    /// Amazon inserts values as they are, so its users have already escaped or encoded them.
    let isOfSES: Bool
    /// The names are in the order of their first use.
    let names: [String]
    let uses: [String: Uses]

    /// - Parameter mail: has been composed from `draft`, with the placeholders still in it.
    init(_ draft: MessageDraft, composed mail: Injection, limit: Int, isOfSES: Bool = false)
        throws(APIError)
    {
        guard mail.recipients.isEmpty else {
            throw .invalid("each excludes to, cc, bcc and a Bcc field")
        }
        for (name, value) in draft.headers
        where MessageTemplate.structuredFields.contains(where: { name.lowercased().hasPrefix($0) })
        {
            guard value.firstRange(of: "{{") == nil else {
                throw .invalid("the header field \(name) cannot contain a placeholder")
            }
        }
        var names: [String] = []
        var uses: [String: Uses] = [:]
        var textBytes = 0
        var options = mail
        options.content = ByteBuffer()
        _ = try Self.mapTexts(draft, &options) { text, place throws(APIError) in
            textBytes += text.utf8.count
            try Placeholders.scan(text) { _, name in
                guard let name, names.count <= Limit.names else { return }
                if uses[name] == nil { names.append(name) }
                switch place {
                case .text: uses[name, default: Uses()].inText += 1
                case .html: uses[name, default: Uses()].inHTML += 1
                case .listField: uses[name, default: Uses()].inListField += 1
                case .json, .address, .subject, .other: uses[name, default: Uses()].elsewhere += 1
                }
            }
            return text
        }
        guard names.count <= Limit.names else {
            throw .invalid("the message has more than \(Limit.names) different placeholders")
        }
        self.draft = draft
        self.options = options
        // Text that composing leaves out, such as HTML of only blanks, costs time too.
        self.bytes = max(mail.content.readableBytes, textBytes)
        self.limit = limit
        self.isOfSES = isOfSES
        self.hash = mail.hash
        self.names = names
        self.uses = uses
    }

    /// Returns the values that the template uses. A null counts as a missing value.
    ///
    /// `{{a.b}}` takes the member `a.b`, or else the member `b` of the object `a`.
    func values(
        _ members: [JSON.Member], under prefix: String = ""
    ) throws(APIError) -> [String: PlaceholderValue] {
        var values: [String: PlaceholderValue] = [:]
        for member in members {
            let name = prefix + member.name
            if case .object(let inner) = member.value, name.utf8.count < Placeholders.nameBytesMax {
                let nested = try self.values(inner, under: name + ".")
                for (path, value) in nested where values[path] == nil { values[path] = value }
            }
            guard self.uses[name] != nil else { continue }
            switch member.value {
            case .null: break
            case .text(let text): values[name] = PlaceholderValue(text)
            case .flag, .integer, .real, .number:
                values[name] = PlaceholderValue(member.value.serialized)
            case .list, .object:
                throw .invalid("the value for {{\(name)}} must be a string or a number")
            }
        }
        return values
    }

    /// Passes every text that may contain placeholders through `change`.
    static func mapTexts(
        _ draft: MessageDraft, _ mail: inout Injection,
        _ change: (String, Placeholders.Place) throws(APIError) -> String
    ) throws(APIError) -> MessageDraft {
        var result = draft
        result.from = try change(draft.from, .address)
        if let text = draft.returnPath { result.returnPath = try change(text, .address) }
        if let text = draft.subject { result.subject = try change(text, .subject) }
        if let text = draft.text { result.text = try change(text, .text) }
        if let text = draft.html { result.html = try change(text, .html) }
        for (index, text) in draft.replyTo.enumerated() {
            result.replyTo[index] = try change(text, .address)
        }
        for (index, field) in draft.headers.enumerated() {
            let isOfList = field.name.lowercased().hasPrefix("list-")
            result.headers[index].value = try change(field.value, isOfList ? .listField : .other)
        }
        for (index, file) in draft.attachments.enumerated() {
            guard let name = file.filename else { continue }
            result.attachments[index].filename = try change(name, .other)
        }
        if let text = mail.meta {
            try mail.set(meta: Injection.json(ByteBuffer(string: change(text, .json)), "meta"))
        }
        var tags: [(name: String, value: String)] = []
        for (name, value) in mail.tags.all { tags.append((name, try change(value, .other))) }
        try mail.replace(tags: tags)
        return result
    }
}

extension Injection {
    mutating func replace(tags: [(name: String, value: String)]) throws(APIError) {
        guard !tags.elementsEqual(self.tags.all, by: { $0 == $1 }) else { return }
        self.tags = MessageTags()
        try self.set(tags: tags, list: nil, sendAt: nil, expiresIn: nil)
    }

    /// Returns one message without content for each entry of `each`.
    ///
    /// - Parameter request: the request from which `self` was made.
    func entries(
        of request: InjectionRequest, limit: Int
    ) throws(APIError) -> [Result<Injection, APIError>] {
        guard request.message?.isEmpty != false else {
            throw .invalid("each excludes \"message\"; use subject, text and html")
        }
        let template = try MessageTemplate(MessageDraft(request), composed: self, limit: limit)
        return (request.each ?? []).map { entry in
            var own = MessageDraft()
            own.to = [entry.to]
            return Result { () throws(APIError) in
                try TemplateEntry(template, own, entry.values?.all ?? []).injection
            }
        }
    }
}
