// RecipientList.swift - the addresses in a list as people write it, to make an envelope of them.
//
// Standard  RFC 5322 §3.4. Tolerated: missing commas, a missing `>` or `)`, names without quotes.

package struct RecipientList {
    /// Each unclosed sign costs a pass over the list. After so many, the rest counts as mistyped.
    package static let unclosedSignsMax = 32
    private static let listFields = ["to", "cc", "reply-to", "resent-to", "resent-cc"]

    /// As the grammar of SMTP gives them.
    package private(set) var addresses: [String] = []
    /// What stands in the place of an address, but is none.
    package private(set) var mistyped: [String] = []
    /// There are words that are neither, such as `Undisclosed recipients`.
    package private(set) var hasSkippedWords = false

    /// - Parameter value: of an address field, or an argument.
    package init(_ value: ArraySlice<UInt8>) {
        var rest = Array(value.filter { $0 != 0x0D && $0 != 0x0A })[...]
        var signs = 0
        while let (start, sign) = Self.unclosedSign(in: rest) {
            signs += 1
            guard signs <= Self.unclosedSignsMax else {
                self.mistyped.append(String(decoding: rest.trimmed, as: UTF8.self))
                return
            }
            // It reaches to the next separator only, so that it costs no neighbour.
            let end = rest[sign...].firstIndex { ",;".utf8.contains($0) } ?? rest.endIndex
            if rest[sign] == UInt8(ascii: "\"") {
                self.read(rest[..<start])
                self.mistyped.append(String(decoding: rest[start..<end].trimmed, as: UTF8.self))
            } else {
                self.read(rest[..<end] + (rest[sign] == UInt8(ascii: "<") ? [0x3E] : []))
            }
            rest = rest[end...].dropFirst()
        }
        self.read(rest)
    }

    /// The value with commas where a semicolon or a blank separates two mailboxes.
    ///
    /// - Parameter name: in lower case. A field that is no list of recipients stays as it is.
    package static func withCommas(_ value: [UInt8], inField name: String) -> [UInt8] {
        guard Self.listFields.contains(name), Self.unclosedSign(in: value[...]) == nil
        else { return value }
        // What looks like two addresses may be a name such as `Ann @ Home @ Work`.
        let list = RecipientList(value[...])
        let isClear = list.mistyped.isEmpty && !list.hasSkippedWords
        var result = isClear ? Self.withMissingCommas(value[...]) : value
        let semicolons: [Int] = result.withUnsafeBytes { bytes in
            var (mailboxes, found) = (Mailboxes(bytes, isAuthor: false), [Int]())
            while let mailbox = mailboxes.next() {
                if let offset = mailbox.straySemicolon { found.append(offset) }
            }
            return found
        }
        for offset in semicolons { result[offset] = UInt8(ascii: ",") }
        if let last = semicolons.last, result[(last + 1)...].allSatisfy({ $0 <= 0x20 }) {
            result.remove(at: last)
        }
        return result
    }

    /// The first `"`, `<` or `(` that is not closed, and where its list element begins.
    private static func unclosedSign(in value: ArraySlice<UInt8>) -> (start: Int, sign: Int)? {
        var (start, commentDepth, isEscaped) = (value.startIndex, 0, false)
        var (quote, angle, comment): (Int?, Int?, Int) = (nil, nil, 0)
        /// In `"Ann <a@x>, "Bob" <b@x>` the last quote is left over, but the first one is at fault.
        var suspect: (start: Int, sign: Int)?
        for at in value.indices {
            switch Unicode.Scalar(value[at]) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"" where commentDepth == 0:
                if let quote, suspect == nil, let next = value[(at + 1)...].first,
                    Syntax.isAtom(next) || next >= 0x80
                {
                    suspect = (start, quote)
                }
                quote = quote == nil ? at : nil
            case _ where quote != nil: break
            case "<" where commentDepth == 0:
                if let angle { return (start, angle) }
                angle = at
            case ">" where commentDepth == 0: angle = nil
            case _ where angle != nil: break
            case "(":
                if commentDepth == 0 { comment = at }
                commentDepth += 1
            case ")" where commentDepth > 0: commentDepth -= 1
            case _ where commentDepth > 0: break
            case ",", ";": start = at + 1
            case _: break
            }
        }
        if let quote { return suspect ?? (start, quote) }
        return (angle ?? (commentDepth > 0 ? comment : nil)).map { (start, $0) }
    }

    private mutating func read(_ list: ArraySlice<UInt8>) {
        Self.withMissingCommas(list).withUnsafeBytes { bytes in
            var mailboxes = Mailboxes(bytes, isAuthor: false)
            while let span = mailboxes.next(skip: { self.skip(Array(bytes[$0])) })?.address {
                guard !span.isEmpty else { continue }
                if let text = String(validating: bytes[span], as: UTF8.self),
                    let path = Path.address(text)
                {
                    self.addresses.append(path.address)
                } else {
                    self.mistyped.append(String(decoding: bytes[span], as: UTF8.self))
                }
            }
        }
    }

    /// `ann example.org` lacks its `@`, whereas `Ann Lee` is only a name.
    private mutating func skip(_ words: [UInt8]) {
        let last = words[...].trimmed.split(whereSeparator: Syntax.isBlank).last ?? []
        if last.dropFirst().dropLast(2).contains(UInt8(ascii: ".")) {
            self.mistyped.append(String(decoding: words[...].trimmed, as: UTF8.self))
        } else {
            self.hasSkippedWords = true
        }
    }

    /// Separates `a@x b@x` and `<a@x> <b@x>`, of which AddressSpans would skip addresses.
    private static func withMissingCommas(_ value: ArraySlice<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var (isQuoted, isEscaped, isInAngle, commentDepth) = (false, false, false, 0)
        var hasAddress = false
        /// Where the comma belongs if another address follows.
        var (afterAngle, blankAfterAddress): (Int?, Int?) = (nil, nil)
        for byte in value {
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"" where commentDepth == 0: isQuoted.toggle()
            case _ where isQuoted: break
            case "(": commentDepth += 1
            case ")" where commentDepth > 0: commentDepth -= 1
            case _ where commentDepth > 0: break
            case ">" where isInAngle: (isInAngle, afterAngle) = (false, result.count + 1)
            case _ where isInAngle: break
            case "<":
                if let afterAngle { result.insert(UInt8(ascii: ","), at: afterAngle) }
                (isInAngle, afterAngle, hasAddress, blankAfterAddress) = (true, nil, true, nil)
            case "@":
                if let end = afterAngle ?? blankAfterAddress {
                    result.insert(UInt8(ascii: ","), at: end)
                }
                (afterAngle, hasAddress, blankAfterAddress) = (nil, true, nil)
            case " ", "\t", "\r", "\n":
                if hasAddress, let last = result.last, last > 0x20 {
                    blankAfterAddress = result.count
                }
            case ",", ";": (afterAngle, hasAddress, blankAfterAddress) = (nil, false, nil)
            case _: break
            }
            result.append(byte)
        }
        return result
    }
}
