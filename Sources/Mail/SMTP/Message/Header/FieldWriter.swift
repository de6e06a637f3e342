// FieldWriter.swift - writes a header field anew: the one writer for all ways in.
//
// Takes     a field's name and its value on one line.
// Gives     its lines. Names are quoted, domains are A-labels, and words that cannot stand as they
//           are have become encoded words, but never within an address or a URL.
// See       AddressField, EncodedWords, EncodedParameters, FieldFolding, Links.

import struct NIOCore.ByteBuffer

package enum FieldWriter {
    /// The syntax of a field's value.
    enum Grammar: Sendable {
        /// Text for people.
        case text
        /// Text too, but a word may be an address or a URL for a program.
        case unknown
        case addresses
        /// `; name="value"` of MIME fields.
        case parameters
        /// Tokens, comments, and URLs or identifiers in angle brackets.
        case structured

        /// - Parameter name: in lower case.
        init(of name: String) {
            switch name {
            case "subject", "comments", "keywords", "content-description", "thread-topic",
                "posthouse-tags", "posthouse-meta", "x-ses-message-tags":
                self = .text
            case "content-type", "content-disposition": self = .parameters
            case "return-path", "mail-followup-to", "mail-reply-to": self = .addresses
            case "references", "in-reply-to", "received", "archived-at", "resent-date",
                "resent-message-id", "authentication-results", "content-id", "content-location",
                "content-transfer-encoding":
                self = .structured
            case _ where name.hasPrefix("list-") || name.hasPrefix("arc-"): self = .structured
            case _:
                switch FieldName.kind(of: name) {
                case .from, .replyTo, .addresses, .hidden: self = .addresses
                case .identity, .own, .signature: self = .structured
                case .other: self = .unknown
                }
            }
        }
    }

    /// The field with CRLF after each line; nil if a word that must stay whole fits no line.
    ///
    /// - Parameter inASCII: false if the header may be in UTF-8 (RFC 6532). Local parts and
    ///   identifiers have no form in ASCII, and stay as they are in any case.
    package static func field(_ name: String, _ value: [UInt8], inASCII: Bool) -> [UInt8]? {
        let lower = name.lowercased()
        let grammar = Grammar(of: lower)
        var value = RecipientList.withCommas(value, inField: lower)
        if grammar == .addresses {
            value = value.withUnsafeBytes { bytes in
                var edits = ByteEdits(bytes)
                _ = AddressField.repair(
                    0..<bytes.count, of: bytes, isAuthor: lower == "from", &edits)
                edits.finish(bytes.count)
                return edits.out.map { Array($0.readableBytesView) } ?? Array(bytes)
            }
        }
        let line = Array("\(name): ".utf8) + EncodedWords.encode(value, grammar, inASCII: inASCII)
        // Readers ignore blanks within these URLs (RFC 2369 §2).
        return FieldFolding.lines(line, grammar, breaksWords: lower.hasPrefix("list-"))
    }

    /// A whole field of a message, written anew; nil if that would change its meaning.
    static func rewritten(_ field: [UInt8], for goal: RepairGoal) -> [UInt8]? {
        guard let colon = field.firstIndex(of: UInt8(ascii: ":")) else { return nil }
        let name = String(decoding: field[..<colon].trimmed, as: UTF8.self)
        let value = field[(colon + 1)...].unfolded
        let lines = Self.field(name, value, inASCII: goal != .shortLines)
        guard goal == .sevenBit, lines.map({ LineFacts($0[...]).fits() }) != true else {
            return lines
        }
        // A returned message is only read by people (RFC 6857 §3.1.8).
        let group = Grammar(of: name.lowercased()) == .addresses ? " :;" : ""
        let words = EncodedWords.words(value[...], charset: EncodedWords.charset(of: value))
        return FieldFolding.lines(Array("\(name): ".utf8) + words + group.utf8, .text)
    }

    /// The name of a field, in lower case.
    static func name(of field: ArraySlice<UInt8>) -> String {
        let name = field.prefix { $0 != UInt8(ascii: ":") }.trimmed
        return String(decoding: name.map(Syntax.lower), as: UTF8.self)
    }
}
