// BodyChoice.swift - chooses the parts that a mail client shows as the text or as the HTML.
//
// A message can have several parts of one type, and their order alone does not say which of them is
// the body. The choice is therefore made on the whole tree of parts. Of alternatives, the last one
// that has HTML is shown. Of related parts, the root is shown. In any other multipart, all
// parts are shown in their order. A blank part never hides another part.
//
// Clients disagree about several plain alternatives, and the last one is often only a gateway's
// footer. All of them are therefore shown, as in JMAP's `textBody` (RFC 8621 §4.1.4).
//
// For example, a mailing list wraps a post with two alternatives into multipart/mixed, and appends
// a footer. The text is then the post's plain alternative, followed by the footer.
//
// Standard  RFC 2046 §5.1.3, §5.1.4, §5.1.7; RFC 2387 §3.2 (start); RFC 3676 §4 (format=flowed).

extension [MessageOutline.Part] {
    /// Returns the numbers of the parts of this type that are shown within the part `number`.
    func shown(_ type: String, within number: Int = 0) -> [Int] {
        let part = self[number]
        var candidates = part.children
        switch part.multipart {
        case nil: return part.isInline && part.type == type && !part.isBlank ? [number] : []
        case "multipart/alternative" where type == "text/html": candidates.reverse()
        case "multipart/related":
            let root = candidates.firstIndex { self[$0].contentID == part.start }
            if let root, part.start != nil { candidates.swapAt(0, root) }
        case _: return candidates.flatMap { self.shown(type, within: $0) }
        }
        for candidate in candidates {
            let found = self.shown(type, within: candidate)
            if !found.isEmpty { return found }
        }
        return []
    }
}

extension MessageOutline.Part {
    var isBlank: Bool { self.content.allSatisfy { $0 <= 0x20 } }

    /// Decodes at most `bytesMax` bytes of the content.
    func text(bytesMax: Int) -> String {
        var bytes = Array(self.content.prefix(bytesMax))
        if bytes.count < self.byteCount, ["", "utf-8"].contains(self.charset),
            let last = bytes.suffix(4).lastIndex(where: { $0 & 0xC0 != 0x80 })
        {
            // Half a character would make the whole text look like another charset.
            bytes.removeSubrange(last...)
        }
        let text = Charset.text(bytes, from: self.meantCharset(of: bytes))
        return self.isFlowed ? self.joiningFlowedLines(Array(text.utf8)) : text
    }

    /// HTML may state its charset only in a `meta` element.
    private func meantCharset(of bytes: [UInt8]) -> String {
        guard self.type == "text/html", ["", "us-ascii", "unknown-8bit"].contains(self.charset),
            String(validating: bytes, as: UTF8.self) == nil,
            case let start = bytes.prefix(1024).map(Syntax.lower),
            let label = start.firstRange(of: "charset=".utf8)
        else { return self.charset }
        let name = start[label.upperBound...].split { "\"' ;/>".utf8.contains($0) }.first
        return String(decoding: name ?? [], as: UTF8.self)
    }

    /// A line that ends with a space continues in the next line of the same quote depth.
    private func joiningFlowedLines(_ text: [UInt8]) -> String {
        var joined: [UInt8] = []
        var openDepth: Int?
        for whole in text.split(separator: 0x0A, omittingEmptySubsequences: false) {
            let line = whole.dropLast(whole.last == 0x0D ? 1 : 0)
            let depth = line.prefix { $0 == UInt8(ascii: ">") }.count
            var words = line.dropFirst(depth)
            if words.first == 0x20 { words = words.dropFirst() }
            let isSignature = words.elementsEqual("-- ".utf8)
            if depth != openDepth || isSignature {
                if whole.startIndex > 0 { joined += "\r\n".utf8 }
                if depth > 0 { joined += line[..<words.startIndex] }
            }
            openDepth = words.last == 0x20 && !isSignature ? depth : nil
            joined += words.dropLast(openDepth != nil && self.deletesSpace ? 1 : 0)
        }
        return String(decoding: joined, as: UTF8.self)
    }
}
