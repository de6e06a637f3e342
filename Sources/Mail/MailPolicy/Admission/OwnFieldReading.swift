// OwnFieldReading.swift - turns a message's `Posthouse-…` and `X-SES-…` header fields into facts.
//
// Never     drops a field that it does not understand: the message is refused instead.

import Primitives
package import SMTP
import Settings

extension Timing {
    /// How `limit` must be written.
    package static let limitForm = "a duration from 1s to 30d, such as 90s, 15m or 2h"

    /// Reads a value of `expires_in`; nil if it is none.
    package static func limit(_ text: String) -> Duration? {
        Quantity.duration(text.lowercased()).flatMap { Self.limits.contains($0) ? $0 : nil }
    }
}

extension AdmissionRefusal {
    /// See `PlaceholderSearch`. A mailing cannot be called back, so it must not begin.
    package static let placeholder = Self.ownField(
        Reply(
            554, EnhancedCode(5, 6, 0),
            "The message has {{amazonSESUnsubscribeUrl}}, which Posthouse does not fill in; "
                + "put your own unsubscribe link there"))

    /// - Parameter why: continues a sentence that begins with the field's name.
    package static func field(_ name: OwnFields.Name, _ why: String) -> Self {
        .ownField(Reply(554, EnhancedCode(5, 6, 0), "The header field \(name.rawValue) \(why)"))
    }
}

extension AdmissionPolicy {
    package func read(_ fields: OwnFields, into envelope: inout Envelope) throws(AdmissionRefusal) {
        switch fields.fault {
        case .tooLong(let name): throw .field(name, "has over \(OwnFields.valueBytesMax) bytes")
        case .contradictory(let name): throw .field(name, "is there twice, with different values")
        case nil: break
        }
        if let text = fields[.stream] {
            guard let mark = StreamMark(label: text) else {
                throw .field(.stream, "takes \(StreamMark.rule)")
            }
            guard envelope.facts.streamMark ?? mark == mark else {
                throw .field(.stream, "names another stream than the request")
            }
            envelope.facts.streamMark = mark
        }
        if let text = fields[.expiresIn] {
            guard let limit = Timing.limit(text) else {
                throw .field(.expiresIn, "must be \(Timing.limitForm)")
            }
            envelope.setTiming(expiresIn: limit)
        }
        if let text = fields[.list] {
            guard let name = MailList.name(text) else {
                throw .field(.list, "takes \(MailList.rule)")
            }
            guard envelope.facts[text: .list] ?? name == name else {
                throw .field(.list, "names another list than the request")
            }
            envelope.facts[text: .list] = name
        }
        guard let keeps = fields.keepsContent else { throw .field(.keep, "takes yes or no") }
        if !keeps { envelope.facts[number: .isNotKept] = 1 }
        try fields.readSES(into: &envelope)
        try fields.readTags(.tags, into: &envelope)
        try fields.readMeta(into: &envelope)
        fields.labels.add(to: &envelope.facts)
    }
}

extension OwnFields {
    /// As at Amazon, a member of the request wins over the field of the same meaning.
    fileprivate func readSES(into envelope: inout Envelope) throws(AdmissionRefusal) {
        if !envelope.facts.has(.tags) { try self.readTags(.sesTags, into: &envelope) }
        let options = self.parts(of: .sesList)
        guard !options.isEmpty, !envelope.facts.has(.list) else { return }
        // Amazon's form is `NAME; topic=T`. Laravel and Symfony write the members' names.
        func value(_ names: String...) -> String? {
            options.first { names.contains($0.name.lowercased()) }?.value
        }
        let list = value("contactlistname") ?? options.first { $0.value == nil }?.name ?? ""
        guard let name = MailList.name(contactList: list, topic: value("topic", "topicname")) else {
            throw .field(.sesList, "takes a list, and perhaps a topic, of \(MailList.rule)")
        }
        envelope.facts[text: .list] = name.lowercased()
        envelope.facts[text: .sesList] = name
    }

    fileprivate func readTags(_ field: Name, into envelope: inout Envelope) throws(AdmissionRefusal)
    {
        let parts = self.parts(of: field)
        guard !parts.isEmpty else { return }
        var tags = MessageTags(text: envelope.facts[text: .tags] ?? "")
        do {
            for (name, value) in parts where !tags.matches("\(name)=\(value ?? "")") {
                try tags.add(name: name, value: value ?? "")
            }
        } catch {
            throw .field(
                field,
                "takes name=value with commas between, each name once: at most "
                    + "\(MessageTags.Limit.count) tags, \(MessageTags.Limit.textBytes) bytes in a "
                    + "name or value, and \(MessageTags.Limit.bytes) in all, counting 2 more "
                    + "for each tag")
        }
        envelope.facts[text: .tags] = tags.text
    }

    fileprivate func readMeta(into envelope: inout Envelope) throws(AdmissionRefusal) {
        guard let given = self[.meta], !given.isEmpty else { return }
        let text: String
        do {
            text = try MessageMeta.text(of: JSON.parse(Array(given.utf8)))
        } catch {
            throw .field(
                .meta,
                "takes a JSON object of at most \(MessageMeta.bytesMax) bytes and "
                    + "\(JSON.embeddedDepthLimit) levels")
        }
        if let stated = envelope.facts[text: .meta],
            MessageMeta.sorted(stated) != MessageMeta.sorted(text)
        {
            throw .field(.meta, "differs from the request's meta")
        }
        envelope.facts[text: .meta] = text
    }
}
