// ReplyPattern.swift - the text that an operator's rule looks for in a reply.
//
// Never     backtracks: matching takes time in proportion to the reply's length.
// Standard  Knuth, Morris and Pratt, "Fast Pattern Matching in Strings", 1977.

/// Plain text that may stand anywhere in a reply; `*` stands for any text.
package struct ReplyPattern: Hashable, Sendable {
    package static let bytesMax = 200

    private struct Piece: Hashable {
        let bytes: [UInt8]
        /// For each prefix, the length of its longest proper prefix that also ends it.
        private var borders: [Int] = [0]

        init(_ bytes: [UInt8]) {
            self.bytes = bytes
            for byte in bytes.dropFirst() {
                self.borders.append(self.advance(self.borders[self.borders.count - 1], by: byte))
            }
        }

        func advance(_ matched: Int, by byte: UInt8) -> Int {
            var matched = matched
            while matched > 0, self.bytes[matched] != byte { matched = self.borders[matched - 1] }
            return self.bytes[matched] == byte ? matched + 1 : 0
        }
    }

    package let text: String
    private let pieces: [Piece]

    package init(_ text: String) {
        self.text = text
        self.pieces = Self.fold(text).split(separator: UInt8(ascii: "*")).map { Piece(Array($0)) }
    }

    /// Lower case, with one space between words.
    package static func fold(_ text: String) -> [UInt8] {
        Array(text.lowercased().utf8.split { $0 <= 0x20 }.joined(separator: [0x20]))
    }

    /// - Parameter folded: a result of `fold`.
    package func matches(_ folded: [UInt8]) -> Bool {
        var (index, matched) = (0, 0)
        for byte in folded where index < self.pieces.count {
            matched = self.pieces[index].advance(matched, by: byte)
            if matched == self.pieces[index].bytes.count { (index, matched) = (index + 1, 0) }
        }
        return index == self.pieces.count
    }

    /// Whether this matches every reply that `other` matches.
    func covers(_ other: ReplyPattern) -> Bool { self.matches(Self.fold(other.text)) }
}

extension Kind where Value == ReplyPattern {
    static var replyPattern: Kind {
        let plain = Kind<String>.plain("text", like: "\"[TSS04]\"")
        return Kind(
            name: "text with * for any text",
            parse: { node throws(ValueFault) in
                let text = try plain.parse(node)
                if let fault = Self.fault(inPattern: text) { throw fault }
                return ReplyPattern(text)
            }, print: { plain.print($0.text) })
    }

    private static func fault(inPattern text: String) -> ValueFault? {
        let isSlashed = text.hasPrefix("/") && (text.hasSuffix("/") || text.hasSuffix("/i"))
        if isSlashed || text.hasPrefix("^") || text.hasSuffix("$")
            || ["\\", "(?", ".+", ")+", "]+", "[0-9]"].contains(where: { text.contains($0) })
        {
            return ValueFault(
                what: "\(text) is a regular expression, and rules take none",
                remedy: "write the words of the reply, with * for any text, like "
                    + "\"messages from * temporarily deferred\"; write one rule for each wording")
        }
        if text.allSatisfy({ $0 == "*" || $0 == " " }) {
            return ValueFault(
                what: "the pattern has no text, so it would match every refusal",
                remedy: "write some words of the reply, like \"[TSS04]\"")
        }
        guard text.utf8.count > ReplyPattern.bytesMax else { return nil }
        return ValueFault(
            what: "\(text.utf8.count) bytes, \(ReplyPattern.bytesMax) are allowed",
            remedy: "a part of the reply is enough")
    }
}
