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

    /// What stands between two commas.
    struct Element {
        /// The offset of its first byte.
        let start: Int
        /// The offset of its separator, or the field's end.
        var end = 0
        var address: Range<Int>?
        /// The offset of the first `<`, and how many there are.
        var angle: Int?
        var angles = 0
        /// The offset after the last colon, which may end the name of a group.
        var afterColon: Int?
        /// Some word outside angle brackets has an unquoted `@`.
        var hasAt = false
        /// Those after the colon, without comments.
        var words = 0
        /// A comma or a semicolon; nil at the end of the field.
        var separator: UInt8?
    }

    /// The next mailbox's address; nil: there are no more.
    package mutating func next() -> Range<Int>? {
        while let element = self.nextElement() {
            if let span = element.address { return span }
        }
        return nil
    }

    /// Consumes one list element and its comma.
    mutating func nextElement() -> Element? {
        guard self.at < self.bytes.count else { return nil }
        var element = Element(start: self.at)
        /// The only word, or the word that contains `@`.
        var word: Range<Int>?
        var addresses = 0
        while self.at < self.bytes.count, element.separator == nil {
            let byte = self.bytes[self.at]
            switch byte {
            case UInt8(ascii: ","), UInt8(ascii: ";"):
                self.at += 1
                element.separator = byte
            case UInt8(ascii: ":"):
                self.at += 1
                element.afterColon = self.at
                (word, element.words, addresses) = (nil, 0, 0)
            case UInt8(ascii: "("): self.skipComment()
            case UInt8(ascii: "<"):
                element.angle = element.angle ?? self.at
                element.angles += 1
                element.address = self.skipAngle() ?? element.address
            case 0...0x20, UInt8(ascii: ">"), UInt8(ascii: ")"): self.at += 1
            case _:
                let (span, hasAt) = self.skipWord()
                element.words += 1
                if hasAt { addresses += 1 }
                if hasAt { element.hasAt = true }
                if element.words == 1 || hasAt { word = span }
            }
        }
        element.end = min(self.at, self.bytes.count) - (element.separator == nil ? 0 : 1)
        if element.address == nil {
            element.angle = nil
            if element.words == 1 || addresses == 1 { element.address = word }
        }
        return element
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
