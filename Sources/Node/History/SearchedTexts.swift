// SearchedTexts.swift - the texts of one event that a search compares, and the words that it seeks.
//
// Cost      runs for every event that a search reads. Only text beyond ASCII allocates.

import API
import Primitives
import QueueModel
import SMTP

/// Where the parts of a `MessageDetails` lie. One that is absent is empty.
struct DetailSpans {
    var account = 0..<0, meta = 0..<0, tags = 0..<0, resendOf = 0..<0
    var author = 0..<0, givenSender = 0..<0, subject = 0..<0, authorName = 0..<0
    /// One span for each address.
    var replyTo: [Range<Int>] = []
    var customerIndex: UInt64?
    var isTest = false

    init() {}

    init(_ bytes: [UInt8], _ range: Range<Int>) {
        var reader = ByteReader(bytes, range: range)
        let end = range.upperBound
        do {
            for _ in 0..<3 { _ = try reader.varint() }
            try reader.skip(1)
            for _ in 0..<2 { _ = try reader.span(end: end) }
            self.account = try reader.span(end: end)
            _ = try reader.span(end: end)
            self.meta = try reader.span(end: end)
            guard reader.remaining > 0 else { return }
            let length = try reader.count(atMost: reader.remaining)
            let rest = reader.remaining - length
            while reader.remaining > rest {
                let tag = try reader.u8()
                try self.take(tag, try reader.span(end: end), of: bytes)
            }
        } catch {
            return  // as in `Facts`, a damaged field ends the search
        }
    }

    private mutating func take(_ tag: UInt8, _ span: Range<Int>, of bytes: [UInt8])
        throws(CodecError)
    {
        switch tag {
        case MessageFact.author.rawValue: self.author = span
        case MessageFact.subject.rawValue: self.subject = span
        case MessageFact.authorName.rawValue: self.authorName = span
        case MessageFact.tags.rawValue: self.tags = span
        case MessageFact.resendOf.rawValue: self.resendOf = span
        case MessageFact.givenSender.rawValue: self.givenSender = span
        case MessageFact.replyTo.rawValue where !span.isEmpty:
            self.replyTo = bytes[span].split(separator: 0x0A).map(\.indices)
        case MessageFact.customerIndex.rawValue:
            var number = ByteReader(bytes, range: span)
            self.customerIndex = try number.varint()
        case MessageFact.simulation.rawValue:
            self.isTest = bytes[span].first == UInt8(Simulation.all.rawValue)
        case _: break
        }
    }
}

struct SearchedTexts {
    private(set) var bytes: [UInt8] = []
    private(set) var address = 0..<0, original = 0..<0, sender = 0..<0
    private(set) var details = DetailSpans()

    /// A subject that the reader may not see is left out here already. Otherwise the time that a
    /// search takes, or the place where it pauses, could tell of it.
    init(_ records: borrowing RecordReader, for filter: borrowing EventFilter) {
        self.bytes = records.bytes
        self.address = records.address
        self.original = records.original
        self.sender = records.sender
        self.details = records.detailSpans
        guard !self.details.subject.isEmpty || !self.details.authorName.isEmpty else { return }
        if !filter.subjects.includes(isTest: self.details.isTest)
            || filter.isConfined && filter.scope == nil
                && filter.account?.createdIndex != self.details.customerIndex
        {
            self.details.subject = 0..<0
            self.details.authorName = 0..<0
        }
    }

    var account: AccountID {
        AccountID(
            name: String(decoding: self.bytes[self.details.account], as: UTF8.self),
            createdIndex: self.details.customerIndex)
    }

    /// - Parameter event: as the reader sees it.
    init(_ event: Event) {
        self.address = self.append(event.address)
        self.original = self.append(event.original)
        self.sender = self.append(event.sender)
        self.details.author = self.append(event.message.author ?? "")
        self.details.givenSender = self.append(event.message.givenSender ?? "")
        self.details.subject = self.append(event.message.subject ?? "")
        self.details.authorName = self.append(event.message.authorName ?? "")
        self.details.tags = self.append(event.message.tags.text)
        self.details.meta = self.append(event.message.meta)
    }

    private mutating func append(_ text: String) -> Range<Int> {
        self.bytes += text.utf8
        return self.bytes.count - text.utf8.count..<self.bytes.count
    }

    func hasSender(where test: (Range<Int>) -> Bool) -> Bool {
        test(self.sender) || test(self.details.author) || test(self.details.givenSender)
    }

    func hasAddress(where test: (Range<Int>) -> Bool) -> Bool {
        test(self.address) || test(self.original) || self.hasSender(where: test)
    }
}

/// Neither its case nor its Unicode form counts.
struct SearchWord: Hashable, Sendable {
    private let wanted: [UInt8]
    private let isASCII: Bool
    /// How `meta` would write `name=value`.
    private var members: [SearchWord] = []

    init(_ text: some StringProtocol) {
        self.wanted = Self.folded(String(text))
        self.isASCII = self.wanted.allSatisfy { $0 < 0x80 }
        let pair = text.split(separator: "=")
        guard pair.count == 2, text.count(where: { $0 == "=" }) == 1 else { return }
        self.members = ["\"", ""].map { SearchWord("\"\(pair[0])\":\($0)\(pair[1])") }
    }

    /// Quotes around words are left out, and so is the star of `invoi*`.
    static func all(in text: some StringProtocol) -> [SearchWord] {
        text.split { $0.isWhitespace || $0 == "\"" }.map {
            SearchWord($0.count > 1 && $0.last == "*" ? $0.dropLast() : $0)
        }
    }

    /// Upper case, in which a final sigma is like any other. Marks that an editor sets, and the
    /// Turkish capital I, become what a keyboard has.
    private static func folded(_ text: String) -> [UInt8] {
        let upper = text.uppercased()
        var bytes: [UInt8] = []
        for scalar in (Normalization.nfc(upper) ?? upper).unicodeScalars {
            switch scalar.value {
            case 0x130: bytes.append(UInt8(ascii: "I"))
            case 0x2010...0x2015: bytes.append(UInt8(ascii: "-"))
            case 0x2018, 0x2019: bytes.append(UInt8(ascii: "'"))
            case _: bytes += scalar.utf8
            }
        }
        return bytes
    }

    /// Folding is slow. For a word in ASCII, only `ß`, `İ`, `ı` and those marks need it.
    private func needsFolding(_ text: UnsafeRawBufferPointer) -> Bool {
        var last: UInt8 = 0
        for byte in text where byte >= 0x80 {
            switch (last, byte) {
            case (0xC3, 0x9F), (0xC4, 0xB0), (0xC4, 0xB1), (0xE2, 0x80): return true
            case _: last = byte
            }
        }
        return last != 0 && !self.isASCII
    }

    /// In an address or a name it must begin a word, so that `dana` does not find `jordana@`.
    func occurs(in texts: borrowing SearchedTexts) -> Bool {
        let (bytes, details) = (texts.bytes, texts.details)
        return self.occurs(in: bytes, details.subject) || self.occurs(in: bytes, details.tags)
            || self.occurs(in: bytes, details.meta)
            || self.occurs(in: bytes, details.authorName, beginsWord: true)
            || self.members.contains { $0.occurs(in: bytes, details.meta) }
            || texts.hasAddress { self.occurs(in: bytes, $0, beginsWord: true) }
    }

    func occurs(in bytes: [UInt8], _ span: Range<Int>, beginsWord: Bool = false) -> Bool {
        guard bytes.withUnsafeBytes({ self.needsFolding($0.part(span)) }) else {
            return bytes.withUnsafeBytes { self.occurs(in: $0.part(span), beginsWord) }
        }
        return Self.folded(String(decoding: bytes[span], as: UTF8.self)).withUnsafeBytes {
            self.occurs(in: $0, beginsWord)
        }
    }

    private func occurs(in text: UnsafeRawBufferPointer, _ beginsWord: Bool) -> Bool {
        func upper(_ byte: UInt8) -> UInt8 { byte &- 0x61 < 26 ? byte & ~0x20 : byte }
        let count = self.wanted.count
        guard count > 0 else { return true }
        var start = 0
        while start + count <= text.count {
            var same = 0
            while same < count, upper(text[start + same]) == self.wanted[same] { same += 1 }
            if same == count,
                !beginsWord || start == 0 || !Syntax.isAlphanumeric(text[start - 1])
                    || !Syntax.isAlphanumeric(text[start])
            {
                return true
            }
            start += 1
        }
        return false
    }
}

/// Compares a subject outside the history as a search does.
package struct SubjectWords: Sendable {
    private let words: [SearchWord]

    package init(_ typed: String) { self.words = SearchWord.all(in: typed) }

    package func occur(in subject: String) -> Bool {
        self.words.allSatisfy { $0.occurs(in: Array(subject.utf8), 0..<subject.utf8.count) }
    }
}
