// StatusFields.swift - the recipients of a delivery status notification.
//
// Rule      `Action` decides the kind, and not `Status`: mail that has expired fails with 4.x.x.
// Standard  RFC 3464 §2.1, §2.3; RFC 6533 §3, §4.1. Tolerated: missing or extra empty lines, any
//           order, a missing address type.

import SMTP

enum StatusFields {
    static let names: Set<String> = [
        "original-recipient", "final-recipient", "action", "status", "remote-mta",
        "diagnostic-code",
    ]

    static func recipients(in lines: some Sequence<TextLine>) -> [ReportedRecipient] {
        var (found, group, seen) = ([ReportedRecipient](), FieldGroup(), Set<String>())
        var isAfterGap = false
        for line in lines where found.count < ReportReading.Limit.recipients {
            if let name = FieldGroup.name(of: line), Self.names.contains(name) {
                let isWhole =
                    seen.contains("final-recipient")
                    && (seen.contains("action") || seen.contains("status") && name != "action")
                // Without an empty line, only a second field of one name shows the next recipient.
                let mayBegin = name.hasSuffix("-recipient") || name == "action"
                if mayBegin && (seen.contains(name) || isWhole && isAfterGap) {
                    found += Self.recipient(group).map { [$0] } ?? []
                    (group, seen) = (FieldGroup(), [])
                }
                seen.insert(name)
            } else if isAfterGap, FieldGroup.name(of: line) == nil {
                continue
            }
            isAfterGap = line.isBlank
            group.add(line)
        }
        found += Self.recipient(group).map { [$0] } ?? []
        return Array(found.prefix(ReportReading.Limit.recipients))
    }

    private static func recipient(_ group: FieldGroup) -> ReportedRecipient? {
        let status = group["status"].flatMap { value in
            Codes.enhanced(Self.withoutComments(value).prefix { $0 > 0x20 })
        }
        let stated = group["action"].flatMap(Self.kind)
        let implied = status.map {
            [2: .delivered, 4: .delayed][$0.kind] ?? ReportReading.Kind.failed
        }
        guard let kind = stated ?? implied else { return nil }
        let final = group["final-recipient"].map(Self.address)
        var original = group["original-recipient"].map(Self.address)
        // Some hosts leave it as it was in ORCPT (RFC 3461 §4).
        if let decoded = original.flatMap({ Xtext.decode($0) })?[...].oneLine(limit: 600),
            ReportedRecipient.isSame(decoded, final ?? "")
        {
            original = decoded
        }
        let names = [original, final].compactMap { $0 }.filter { !$0.isEmpty }
        var recipient = ReportedRecipient(
            address: names.first { $0.contains("@") } ?? names.last ?? "", kind: kind)
        recipient.setFinalAddress(final)
        recipient.status = status
        recipient.remoteHost = group["remote-mta"].map { value in
            Self.withoutComments(Self.typed(value).value).prefix { $0 > 0x20 }.oneLine(limit: 255)
        }
        recipient.setDiagnostic(Self.diagnostic(in: group))
        recipient.isCertain = stated != nil
        return recipient
    }

    /// Exchange may have the reply only in a field of its own: `<host #5.0.0 smtp; 550 …>`.
    private static func diagnostic(in group: FieldGroup) -> TextLine {
        if let field = group["diagnostic-code"] { return Self.typed(field).value }
        guard let field = group["x-supplementary-info"], let reply = Codes(in: field).reply else {
            return []
        }
        return field[reply.offset...].dropLast(field.last == UInt8(ascii: ">") ? 1 : 0)
    }

    private static func kind(ofAction value: TextLine) -> ReportReading.Kind? {
        let word = Self.withoutComments(value).prefix(while: Syntax.isAlphanumeric)
        return switch word.string.lowercased() {
        case "failed", "failure", "error", "expired": .failed
        case "delayed": .delayed
        case "delivered", "relayed", "expanded", "deliverable": .delivered
        case _: nil
        }
    }

    /// What is no address, such as a pipe or a name of X.400, stays as it is.
    private static func address(_ field: TextLine) -> String {
        var (type, value) = Self.typed(field)
        if type == "utf-8", let text = Recipient.unescaped(value) { value = text[...] }
        let plain = Self.withoutComments(value)
        let isProgram = plain.drop { $0 == UInt8(ascii: "\"") }.first == UInt8(ascii: "|")
        let bare = plain.drop { $0 == UInt8(ascii: "<") }.prefix { $0 != UInt8(ascii: ">") }
        let text = bare.oneLine(limit: 600)
        if isProgram || Path.address(text) != nil && !text.hasPrefix("@") { return text }
        return Mention.all(in: plain, takesUTF8: true).last?.address ?? text
    }

    /// `type; value`. The type is in lower case, and empty if it is missing.
    private static func typed(_ field: TextLine) -> (type: String, value: TextLine) {
        guard let cut = field.firstIndex(of: UInt8(ascii: ";")) else { return ("", field) }
        let type = Self.withoutComments(field[..<cut])
        guard type.allSatisfy(Syntax.isAtom) else { return ("", field) }
        return (type.string.lowercased(), field[(cut + 1)...].trimmed)
    }

    /// RFC 3464 §2.1.1. The result is trimmed.
    static func withoutComments(_ value: TextLine) -> TextLine {
        var (text, depth, isQuoted, isEscaped) = ([UInt8](), 0, false, false)
        for byte in value {
            let isPlain = isEscaped || isQuoted
            if !isPlain, byte == UInt8(ascii: "(") { depth += 1 }
            if depth == 0 { text.append(byte) }
            if !isPlain, byte == UInt8(ascii: ")"), depth > 0 { depth -= 1 }
            if !isEscaped, depth == 0, byte == UInt8(ascii: "\"") { isQuoted.toggle() }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
        }
        return text[...].trimmed
    }
}
