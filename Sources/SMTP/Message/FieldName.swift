// FieldName.swift - parses a header field's name in place and classifies the field.
//
// Standard  RFC 5322 §3.6 (names in any case), §4.5.8 (blanks before the colon: obsolete,
//           but met).

package struct FieldName {
    enum Kind {
        case from
        /// Date and Message-ID: each is required exactly once.
        case identity
        /// The value is a list of addresses.
        case addresses
        /// Bcc, Resent-Bcc and the fields of `relay.remove`.
        case hidden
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

    let kind: Kind
    /// The offset after the colon.
    let valueStart: Int

    /// Nil: the line is not a field.
    ///
    /// - Parameter hiding: further names of the kind `hidden`, in lower case.
    init?(_ bytes: UnsafeRawBufferPointer, at start: Int, hiding: [[UInt8]] = []) {
        guard case .field = Line(bytes, at: start) else { return nil }
        var at = start
        while bytes[at] != Self.colon && bytes[at] > 0x20 { at += 1 }
        let isHidden = hiding.contains {
            $0.count == at - start && Syntax.equals(bytes, from: start, $0)
        }
        self.kind = isHidden ? .hidden : Self.kind(bytes, start..<at)
        while bytes[at] != Self.colon { at += 1 }
        self.valueStart = at + 1
    }

    private static func kind(_ bytes: UnsafeRawBufferPointer, _ name: Range<Int>) -> Kind {
        for known in Self.known
        where known.name.count == name.count
            && Syntax.equals(bytes, from: name.lowerBound, known.name)
        { return known.kind }
        return .other
    }

    private static let known: [(name: [UInt8], kind: Kind)] = {
        let names: [(String, Kind)] = [
            ("from", .from), ("date", .identity), ("message-id", .identity), ("to", .addresses),
            ("cc", .addresses), ("bcc", .hidden), ("sender", .addresses),
            ("reply-to", .addresses), ("errors-to", .addresses), ("return-receipt-to", .addresses),
            ("disposition-notification-to", .addresses), ("resent-from", .addresses),
            ("resent-sender", .addresses), ("resent-reply-to", .addresses),
            ("resent-to", .addresses), ("resent-cc", .addresses), ("resent-bcc", .hidden),
        ]
        return names.map { (Array($0.0.utf8), $0.1) }
    }()
}
