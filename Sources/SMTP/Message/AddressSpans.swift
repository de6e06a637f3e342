// AddressSpans.swift - locates the addresses in a header field, so that only they are rewritten.
//
// Takes     the folded value of an address field such as From or To.
// Gives     one span for each mailbox, from the local part to the end of the domain. Names,
//           comments, groups, quotes and blanks around it are skipped.
// Standard  RFC 5322 §3.4, §3.2.2 (comments nest), §3.2.4, §3.6.3. Tolerated: a name without quotes
//           in front of an address without angle brackets.

package struct AddressSpans {
    private let bytes: UnsafeRawBufferPointer
    private var at = 0

    package init(_ value: UnsafeRawBufferPointer) { self.bytes = value }

    /// The next mailbox's address; nil: there are no more.
    package mutating func next() -> Range<Int>? {
        while self.at < self.bytes.count {
            if let span = self.nextElement() { return span }
        }
        return nil
    }

    /// Consumes one list element and its comma. Returns its address, if any.
    private mutating func nextElement() -> Range<Int>? {
        var angle: Range<Int>?
        /// The only word, or the word that contains `@`.
        var word: Range<Int>?
        var words = 0
        var addresses = 0
        while self.at < self.bytes.count {
            let byte = self.bytes[self.at]
            switch byte {
            case UInt8(ascii: ","), UInt8(ascii: ";"):
                self.at += 1
                return angle ?? (words == 1 || addresses == 1 ? word : nil)
            case UInt8(ascii: ":"):
                // That was the name of a group.
                self.at += 1
                (word, words, addresses) = (nil, 0, 0)
            case UInt8(ascii: "("): self.skipComment()
            case UInt8(ascii: "<"): angle = self.skipAngle() ?? angle
            case 0...0x20, UInt8(ascii: ">"), UInt8(ascii: ")"): self.at += 1
            case _:
                let (span, hasAt) = self.skipWord()
                words += 1
                if hasAt { addresses += 1 }
                if words == 1 || hasAt { word = span }
            }
        }
        return angle ?? (words == 1 || addresses == 1 ? word : nil)
    }

    private mutating func skipComment() {
        var depth = 0
        while self.at < self.bytes.count {
            switch self.bytes[self.at] {
            case UInt8(ascii: "("): depth += 1
            case UInt8(ascii: ")"): depth -= 1
            case UInt8(ascii: "\\"): self.at += 1
            case _: break
            }
            self.at += 1
            if depth == 0 { return }
        }
        self.at = self.bytes.count
    }

    /// The trimmed range between the angle brackets; nil if they are not closed.
    private mutating func skipAngle() -> Range<Int>? {
        self.at += 1
        let start = self.at
        while self.at < self.bytes.count, self.bytes[self.at] != UInt8(ascii: ">") {
            if self.bytes[self.at] == UInt8(ascii: "\"") { self.skipQuoted() } else { self.at += 1 }
        }
        guard self.at < self.bytes.count else { return nil }
        var span = start..<self.at
        self.at += 1
        while let first = span.first, self.bytes[first] <= 0x20 {
            span = first + 1..<span.upperBound
        }
        while let last = span.last, self.bytes[last] <= 0x20 { span = span.lowerBound..<last }
        return span
    }

    private mutating func skipQuoted() {
        self.at += 1
        while self.at < self.bytes.count {
            let byte = self.bytes[self.at]
            self.at += byte == UInt8(ascii: "\\") ? 2 : 1
            if byte == UInt8(ascii: "\"") { return }
        }
        self.at = self.bytes.count
    }

    /// Consumes up to whitespace or a delimiter. `hasAt`: the word contains an unquoted `@`.
    private mutating func skipWord() -> (Range<Int>, hasAt: Bool) {
        let start = self.at
        var hasAt = false
        /// Within `[IPv6:…]`.
        var isLiteral = false
        while self.at < self.bytes.count {
            let byte = self.bytes[self.at]
            switch byte {
            case 0...0x20, UInt8(ascii: ","), UInt8(ascii: ";"), UInt8(ascii: "<"),
                UInt8(ascii: ">"), UInt8(ascii: "("), UInt8(ascii: ")"):
                return (start..<self.at, hasAt)
            case UInt8(ascii: ":") where !isLiteral: return (start..<self.at, hasAt)
            case UInt8(ascii: "\""): self.skipQuoted()
            case _:
                if byte == UInt8(ascii: "@") { hasAt = true }
                if byte == UInt8(ascii: "[") { isLiteral = true }
                if byte == UInt8(ascii: "]") { isLiteral = false }
                self.at += 1
            }
        }
        return (start..<self.at, hasAt)
    }
}
