// FieldName.swift - parses a header field's name in place and classifies the field.
//
// Standard  RFC 5322 §3.6 (names in any case), §4.5.8 (blanks before the colon: obsolete,
//           but met).

package struct FieldName {
    enum Kind: Equatable {
        case from
        case replyTo
        /// Date and Message-ID: each is required exactly once.
        case identity(isDate: Bool)
        /// The value is a list of addresses.
        case addresses(AddressRewriting.Part)
        /// Bcc, Resent-Bcc and the fields of `relay.remove`.
        case hidden
        case own(OwnFields.Name)
        case signature
        case other
    }

    /// How a line begins.
    package enum Line {
        case field
        /// An mbox separator: `From somebody Mon Jan  5 03:10:00 2026`, possibly escaped with `>`.
        case mailbox
        case other
        /// More input is needed to decide.
        case unfinished

        package init(_ bytes: UnsafeRawBufferPointer, at start: Int) {
            var at = start
            while at < bytes.count, Syntax.isGraphic(bytes[at]), bytes[at] != FieldName.colon {
                at += 1
                if at - start > FieldName.lengthMax {
                    self = .other
                    return
                }
            }
            let name = UnsafeRawBufferPointer(rebasing: bytes[start..<at])
            while at < bytes.count, bytes[at] == 0x20 || bytes[at] == 0x09 {
                at += 1
                if at - start > FieldName.lengthMax { break }
            }
            if at == bytes.count {
                self = .unfinished
            } else if bytes[at] == FieldName.colon {
                self = name.isEmpty ? .other : .field
            } else {
                let word = name.drop { $0 == UInt8(ascii: ">") }
                let isFrom = word.elementsEqual("From".utf8) && bytes[start + name.count] == 0x20
                self = isFrom ? .mailbox : .other
            }
        }
    }

    /// Bytes of a line (RFC 5322 §2.1.1), and so of a name.
    private static let lengthMax = 998
    private static let colon = UInt8(ascii: ":")
    private static let sesPrefix = Array("x-ses-".utf8)

    let kind: Kind
    /// The offset after the colon.
    let valueStart: Int

    /// Nil: the line is not a field.
    ///
    /// - Parameter rules: name further fields that are `hidden` or `own`.
    init?(_ bytes: UnsafeRawBufferPointer, at start: Int, rules: AddressRewriting? = nil) {
        guard case .field = Line(bytes, at: start) else { return nil }
        var at = start
        while bytes[at] != Self.colon && bytes[at] > 0x20 { at += 1 }
        let isHidden = (rules?.removedFields ?? []).contains {
            $0.count == at - start && Syntax.equals(bytes, from: start, $0)
        }
        var kind = Self.kind(bytes, start..<at)
        if rules?.speaksSES == true, at - start > Self.sesPrefix.count,
            Syntax.equals(bytes, from: start, Self.sesPrefix)
        {
            let own = OwnFields.Name(UnsafeRawBufferPointer(rebasing: bytes[start..<at]))
            kind = own.map(Kind.own) ?? .hidden
        }
        if case .own = kind { self.kind = kind } else { self.kind = isHidden ? .hidden : kind }
        while bytes[at] != Self.colon { at += 1 }
        self.valueStart = at + 1
    }

    private static func kind(_ bytes: UnsafeRawBufferPointer, _ name: Range<Int>) -> Kind {
        func isNamed(_ known: StaticString) -> Bool {
            guard known.utf8CodeUnitCount == name.upperBound - name.lowerBound else { return false }
            var at = name.lowerBound
            while at < name.upperBound,
                Syntax.lower(bytes[at]) == known.utf8Start[at - name.lowerBound]
            { at += 1 }
            return at == name.upperBound
        }
        if isNamed("from") { return .from }
        if isNamed("date") { return .identity(isDate: true) }
        if isNamed("message-id") { return .identity(isDate: false) }
        if isNamed("bcc") || isNamed("resent-bcc") { return .hidden }
        if isNamed("dkim-signature") { return .signature }
        if isNamed("to") || isNamed("cc") || isNamed("resent-to") || isNamed("resent-cc") {
            return .addresses(.recipients)
        }
        if isNamed("reply-to") { return .replyTo }
        if isNamed("sender") || isNamed("resent-from") || isNamed("resent-sender") {
            return .addresses(.from)
        }
        // Few other names begin like `Posthouse-` in these two bytes.
        if name.count > 10, bytes[name.lowerBound + 9] == UInt8(ascii: "-"),
            Syntax.lower(bytes[name.lowerBound]) == UInt8(ascii: "p"),
            let own = OwnFields.Name(UnsafeRawBufferPointer(rebasing: bytes[name]))
        {
            return .own(own)
        }
        let isForReplies =
            isNamed("errors-to") || isNamed("return-receipt-to")
            || isNamed("disposition-notification-to") || isNamed("resent-reply-to")
        return isForReplies ? .addresses(.replies) : .other
    }

    /// - Parameter name: without the colon.
    static func kind(of name: String) -> Kind {
        Array(name.utf8).withUnsafeBytes { Self.kind($0, 0..<$0.count) }
    }
}
