// HeaderSurvey.swift - what a message's own header says about the fields that we may add.
//
// Takes     a message from its first byte, in pieces of any size; line ends are CRLF.
// Cost      one search for each line's end. Only From is copied, and signatures are searched.
// Limits    `fromBytesMax`.

import DKIM
import SMTP

package struct HeaderSurvey: Sendable {
    /// A longer From field names no author.
    package static let fromBytesMax = 16_384

    package private(set) var hasEnded = false
    package private(set) var hasUnsubscribe = false
    package private(set) var hasUnsubscribePost = false
    private(set) var hasFeedbackID = false
    /// A DKIM signature covers Feedback-ID, so adding that field would break it (RFC 6376 §5.4).
    private(set) var signsFeedbackID = false
    private var isInSignature = false
    private var from: [UInt8] = []
    private var fromCount = 0
    private var isInFrom = false
    /// The start of a line that the last piece has cut.
    private var carried: [UInt8] = []

    package init() {}

    /// The domain of From; nil unless there is exactly one.
    package var author: String? {
        guard self.fromCount == 1, self.from.count <= Self.fromBytesMax else { return nil }
        return self.from.withUnsafeBytes {
            if case .success(let domain) = Author.domain(inFrom: $0) { domain } else { nil }
        }
    }

    /// Whether From has more than one `@` outside quotes, so that receivers may differ about its
    /// domain.
    var hasSeveralAuthors: Bool {
        var count = 0
        var isQuoted = false
        var isEscaped = false
        // A quotation mark in a comment begins no quoted text.
        var hasComment = false
        for byte in self.from {
            if byte == UInt8(ascii: "@"), !isQuoted { count += 1 }
            if byte == UInt8(ascii: "("), !isQuoted { hasComment = true }
            if byte == UInt8(ascii: "\""), !isEscaped, !hasComment { isQuoted.toggle() }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
        }
        return count > 1 || isQuoted
    }

    /// Whether a receiver might find an author in this organization.
    func mayHaveAuthor(in organization: String) -> Bool {
        guard let author else { return true }
        return FeedbackOptions.organization(of: author) == organization
            || self.hasSeveralAuthors && self.from.map(Syntax.lower).contains(organization.utf8)
    }

    package mutating func add(_ bytes: UnsafeRawBufferPointer) {
        var at = 0
        while at < bytes.count, !self.hasEnded {
            let lineEnd = ByteSearch.lineFeed(bytes, from: at)
            let end = lineEnd.map { $0 + 1 } ?? bytes.count
            let line = UnsafeRawBufferPointer(rebasing: bytes[at..<end])
            at = end
            guard lineEnd == nil || !self.carried.isEmpty else {
                self.read(line)
                continue
            }
            if self.carried.count <= 2 * Self.fromBytesMax { self.carried += line }
            guard lineEnd != nil else { return }
            let whole = self.carried
            self.carried = []
            whole.withUnsafeBytes { self.read($0) }
        }
    }

    private mutating func read(_ line: UnsafeRawBufferPointer) {
        let first = line[0]
        guard first != 0x20, first != 0x09 else {
            if self.isInFrom, self.from.count <= Self.fromBytesMax { self.from += line }
            if self.isInSignature { self.searchSignature(line) }
            return
        }
        self.isInFrom = false
        self.isInSignature = false
        if first == 0x0D || first == 0x0A {
            self.hasEnded = true
        } else if first | 0x20 == UInt8(ascii: "l") {
            if Self.value(of: "list-unsubscribe", line) != nil { self.hasUnsubscribe = true }
            if Self.value(of: "list-unsubscribe-post", line) != nil {
                self.hasUnsubscribePost = true
            }
        } else if let start = Self.value(of: "from", line) {
            (self.fromCount, self.isInFrom) = (self.fromCount + 1, true)
            self.from = Array(UnsafeRawBufferPointer(rebasing: line[start...]))
        } else if Self.value(of: "feedback-id", line) != nil {
            self.hasFeedbackID = true
        } else if Self.value(of: "dkim-signature", line) != nil {
            self.isInSignature = true
            self.searchSignature(line)
        }
    }

    private mutating func searchSignature(_ line: UnsafeRawBufferPointer) {
        for at in line.indices where line[at] | 0x20 == UInt8(ascii: "f") {
            let isName = line[at...].starts(with: "feedback-id".utf8) { Syntax.lower($0) == $1 }
            if isName { self.signsFeedbackID = true }
        }
    }

    /// Where the value begins, if the line begins a field of that name.
    private static func value(of name: StaticString, _ line: UnsafeRawBufferPointer) -> Int? {
        var at = 0
        while at < name.utf8CodeUnitCount {
            guard at < line.count, Syntax.lower(line[at]) == name.utf8Start[at] else { return nil }
            at += 1
        }
        // RFC 5322 §4.5 allows blanks before the colon.
        while at < line.count, line[at] == 0x20 || line[at] == 0x09 { at += 1 }
        return at < line.count && line[at] == UInt8(ascii: ":") ? at + 1 : nil
    }
}
