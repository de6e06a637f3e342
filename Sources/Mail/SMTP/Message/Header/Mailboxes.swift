// Mailboxes.swift - reads an address field as its writer meant it, also without quotes.
//
// Takes     the folded value of an address field.
// Gives     the place of each mailbox's name and address.
// Commas    `Acme, Inc. <a@x>` is one mailbox, and `root, Ann <a@x>` are two. Words without an
//           address belong to the name that follows them. In a list of recipients, one word that
//           begins in lower case is an account of the machine instead.
// Hot path  costs no memory.
// Standard  RFC 5322 §3.4.

package struct Mailboxes {
    package struct Mailbox {
        /// With its quotes, comments and blanks. Empty without angle brackets.
        package let name: Range<Int>
        package let address: Range<Int>
        /// The offset of the semicolon after it, unless that ends a group.
        let straySemicolon: Int?
    }

    private let bytes: UnsafeRawBufferPointer
    private let isAuthor: Bool
    private var spans: AddressSpans
    private var isInGroup = false
    /// Before this offset, it is known that no name goes on after its comma.
    private var separateUntil = 0
    /// Sought when the first colon is met; 0: there is none.
    private var lastSemicolon: Int?

    /// - Parameter isAuthor: the field is From, in which only a lone word can be an account.
    package init(_ value: UnsafeRawBufferPointer, isAuthor: Bool) {
        self.bytes = value
        self.isAuthor = isAuthor
        self.spans = AddressSpans(value)
    }

    /// - Parameter skip: gets the place of words that are neither an address nor the name of one.
    package mutating func next(skip: (Range<Int>) -> Void = { _ in }) -> Mailbox? {
        while var element = self.spans.nextElement() {
            var start = element.start
            if let colon = element.afterColon, self.hasSemicolon(after: colon) {
                self.isInGroup = true
                start = colon
            }
            if self.beginsName(element), let last = self.restOfName() { element = last }
            let isStray = element.separator == UInt8(ascii: ";") && !self.isInGroup
            if element.separator == UInt8(ascii: ";") { self.isInGroup = false }
            let isWord = element.angle == nil && !element.hasAt
            let isAlone = element.start == 0 && element.separator == nil
            guard let address = element.address, !(self.isAuthor && isWord && !isAlone) else {
                if element.words > 0 || element.angles > 0 { skip(start..<element.end) }
                continue
            }
            let angle = element.angle ?? address.lowerBound
            let hasName = element.angle != nil && element.angles == 1 && start < angle
            return Mailbox(
                name: (hasName ? start : angle)..<angle, address: address,
                straySemicolon: isStray ? element.end : nil)
        }
        return nil
    }

    private mutating func hasSemicolon(after offset: Int) -> Bool {
        let last = self.lastSemicolon ?? self.bytes.lastIndex(of: UInt8(ascii: ";")) ?? 0
        self.lastSemicolon = last
        return last >= offset
    }

    private func isOnlyWords(_ element: AddressSpans.Element) -> Bool {
        element.angles == 0 && !element.hasAt && element.words > 0
            && (element.separator == UInt8(ascii: ",") || !self.isInGroup)
    }

    private func beginsName(_ element: AddressSpans.Element) -> Bool {
        guard element.start >= self.separateUntil, self.isOnlyWords(element) else { return false }
        guard !self.isAuthor, let word = element.address else { return true }
        let first = self.bytes[word.lowerBound]
        return !Syntax.isAtom(first) || first != Syntax.lower(first) || first == UInt8(ascii: "=")
    }

    /// Consumes the elements up to one with angle brackets, if only words stand before it.
    private mutating func restOfName() -> AddressSpans.Element? {
        var ahead = self.spans
        while let element = ahead.nextElement() {
            self.separateUntil = element.start + 1
            if let colon = element.afterColon, self.hasSemicolon(after: colon) { return nil }
            if self.isOnlyWords(element) { continue }
            guard element.angle != nil, element.angles == 1, element.words > 0 || self.isAuthor
            else { return nil }
            self.spans = ahead
            return element
        }
        return nil
    }
}
