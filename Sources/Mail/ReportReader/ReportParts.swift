// ReportParts.swift - separates a report's own content from the message that it returns.
//
// A bounce or a complaint usually includes the original message. Nothing in that copy may be read
// as part of the report, because the original sender wrote it. For example, somebody forwards an
// old "550 User unknown" bounce, and that mail is delayed. The delay notice quotes the old bounce,
// but must not be read as a failure.
//
// `ReportParts` collects the report's text, status fields and feedback fields, and stops where the
// returned message begins: at an attached message, at a field such as `Received`, or after a line
// that announces the copy. Only the header of the returned message is retained.
//
// Standard  RFC 6522 §3; RFC 6533 §4; RFC 5965 §2.

import Primitives
import SMTP

struct ReportParts {
    private typealias Limit = ReportReading.Limit

    let header: FieldGroup
    let subject: Vocabulary.Text
    let author: Vocabulary.Text
    /// The message is a `multipart/report`.
    let isDeclared: Bool
    /// This is the human-readable text that precedes the returned message.
    private(set) var text: [TextLine] = []
    private(set) var status: [TextLine] = []
    private(set) var feedback: FieldGroup?
    /// This is true if the message is a read receipt (RFC 8098).
    private(set) var hasDisposition = false
    /// This is the header of the returned message, or nil if the report returns none.
    private(set) var returned: FieldGroup?

    init(_ bytes: [UInt8]) {
        let message = MessageParts(Self.asSent(bytes))
        self.header = FieldGroup(message.fields)
        self.subject = Vocabulary.Text(message.text(of: "subject")?.prefix(1000) ?? [])
        self.author = Vocabulary.Text(message.text(of: "from")?.prefix(1000) ?? [])
        self.isDeclared = message.type == "multipart/report"
        var (plain, markup) = ([UInt8](), [UInt8]())
        var hasPlain = false
        for part in message.parts where self.returned == nil {
            switch part.type {
            case _ where part.fields.contains { $0.name == "received" }:
                // The returned header stands in the place of the part's own.
                self.returned = FieldGroup(part.fields)
            case "message/delivery-status", "message/global-delivery-status":
                // After a damaged boundary, the returned message is in this part.
                let room = max(0, Limit.statusLines - self.status.count)
                let own = self.takeCopy(off: part.text[...].lines(atMost: room))
                self.status += own + [[]]
            case "message/feedback-report":
                var fields = FieldGroup()
                for line in part.text.prefix(Limit.textBytes).lines { fields.add(line) }
                self.feedback = fields
            case "message/disposition-notification", "message/global-disposition-notification":
                self.hasDisposition = true
            case "text/html": markup += Markup.plain(part.text[...])
            case let type where type.hasPrefix("message/") || type.contains("rfc822"):
                self.returned = FieldGroup(header: part.text.prefix(Limit.textBytes).lines)
            case let type where type.hasPrefix("text") || type.hasPrefix("multipart/"):
                plain += part.text + [0x0A]
                hasPlain = hasPlain || type.hasPrefix("text")
            case _: break
            }
        }
        let lines = (hasPlain ? plain : plain + markup).prefix(2 * Limit.textBytes).lines
        var room = Limit.textBytes
        self.text = self.takeCopy(off: lines).prefix { line in
            room -= line.count + 1
            return room >= 0
        }
    }

    /// - Returns: the lines before the returned message.
    private mutating func takeCopy(off lines: [TextLine]) -> [TextLine] {
        guard let start = lines.indices.first(where: { Self.beginsCopy(lines, at: $0) }) else {
            return lines
        }
        guard self.returned?.fields.isEmpty ?? true else { return Array(lines[..<start]) }
        // Fields of ours may stand above the one that was recognized.
        let above = lines[..<start].reversed().prefix { line in
            FieldGroup.name(of: line).map { !StatusFields.names.contains($0) } ?? false
        }
        let margin = Self.margin(lines[start])
        self.returned = FieldGroup(
            header: lines[(start - above.count)...].lazy.map { $0.dropFirst(margin) })
        return Array(lines[..<start])
    }

    /// The width of the indentation and quote characters at the start of a line.
    private static func margin(_ line: TextLine) -> Int {
        line.prefix { " \t>|".utf8.contains($0) }.count
    }

    private static let traceFields: Set<String> = [
        "received", "x-received", "return-path", "dkim-signature", "arc-seal",
    ]

    /// The copy begins at a field that only a whole header has, or after an announcement.
    private static func beginsCopy(_ lines: [TextLine], at index: Int) -> Bool {
        let line = lines[index]
        guard !line.isBlank else { return false }
        let name = FieldGroup.name(of: line.dropFirst(Self.margin(line)))
        if let name, Self.traceFields.contains(name) { return true }
        let before = lines[max(0, index - 3)..<index].last {
            $0.contains(where: Syntax.isAlphanumeric)
        }
        guard let before, before.count < 200 else { return false }
        let isField = name.map { !StatusFields.names.contains($0) } ?? false
        // A summary of the message is indented, and the reason follows it.
        return (isField && line.indent == 0 || before.trimmed.starts(with: "--".utf8))
            && Vocabulary.copy.occurs(in: before)
    }

    /// Undoes what saving a message does to it, and mends lines of its header that were wrapped
    /// without a blank.
    private static func asSent(_ saved: [UInt8]) -> [UInt8] {
        var bytes =
            switch SavedText.form(saved) {
            case .utf8(let markBytes): saved[markBytes...]
            case .utf16: ArraySlice(SavedText.readLeniently(saved).utf8)
            }
        if !bytes.contains(0x0A) { bytes = bytes.map { $0 == 0x0D ? 0x0A : $0 }[...] }
        bytes = bytes.drop { $0 <= 0x20 }
        var header: [UInt8] = []
        while let end = bytes.firstIndex(of: 0x0A), !bytes[..<end].isBlank {
            let line = bytes[...end]
            let form = line.withUnsafeBytes { FieldName.Line($0, at: 0) }
            if header.isEmpty, form != .field, form != .mailbox { break }
            if form == .field || !header.isEmpty {
                header += form == .field || line.indent > 0 ? line : [0x20] + line
            }
            bytes = bytes[(end + 1)...]
        }
        return header + bytes
    }
}
