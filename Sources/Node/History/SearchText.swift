// SearchText.swift - compares what somebody searches for with an event's stored bytes.
//
// Cost      runs for every event that a search reads, so it neither decodes nor allocates.

import MailQueue
import Primitives

/// What somebody has typed: an id, an address, the start of one, or `@domain`.
package struct SearchText: Sendable {
    /// For the index.
    let keys: [UInt64]
    let firstPhase: SearchCursor.Phase
    private let patterns: [AddressPattern]

    /// `<text>` is only a whole name, and `text*` only a start.
    package init(_ typed: String) {
        let isOpen = typed.hasSuffix("*")
        let isClosed = typed.hasPrefix("<") && typed.hasSuffix(">")
        var text = isOpen ? String(typed.dropLast()) : typed
        if text.hasPrefix("*@") { text.removeFirst() }
        let isDomain = text.hasPrefix("@")
        let domain = isDomain || !text.contains("@") ? QueueFilter.domain(text) : nil
        let texts = [text] + [QueueFilter.address(text, isSender: false)].compactMap { $0 }
        self.keys =
            texts.map(SearchKey.of) + [QueueID(text: text)].compactMap { $0 }.map(SearchKey.of)
        self.firstPhase = isOpen || isDomain ? .start : isClosed ? .whole : .trying
        let domains = Set([isDomain ? String(text.dropFirst()) : text, domain].compactMap { $0 })
        self.patterns =
            (isDomain ? [] : Set(texts).map { AddressPattern(.start, $0) })
            + domains.map { AddressPattern(isDomain && !isOpen ? .domain : .domainStart, $0) }
    }

    func matches(_ records: borrowing RecordReader, whole: Bool) -> Bool {
        if whole {
            for key in self.keys where records.has(key) { return true }
            return false
        }
        for pattern in self.patterns
        where pattern.matches(records.bytes, records.sender) || pattern.matchesRecipient(records) {
            return true
        }
        return false
    }

    func matches(_ event: Event, whole: Bool) -> Bool {
        let addresses = [event.address, event.original, event.sender].filter { !$0.isEmpty }
        if whole {
            let own = (addresses + [event.messageID]).map(SearchKey.of) + [SearchKey.of(event.id)]
            return own.contains(where: self.keys.contains)
        }
        return addresses.contains { address in
            self.patterns.contains { $0.matches(Array(address.utf8), 0..<address.utf8.count) }
        }
    }
}

/// The case of ASCII letters does not count.
struct AddressPattern {
    enum Part { case start, domain, domainStart }

    private let part: Part
    private let wanted: [UInt8]

    init(_ part: Part, _ text: String) {
        (self.part, self.wanted) = (part, text.utf8.map(Self.fold))
    }

    private static func fold(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }

    func matchesRecipient(_ records: borrowing RecordReader) -> Bool {
        self.matches(records.bytes, records.address)
            || self.matches(records.bytes, records.original)
    }

    func matches(_ bytes: [UInt8], _ span: Range<Int>) -> Bool {
        var (start, place) = (span.lowerBound, 0)
        if self.part != .start {
            start = span.upperBound
            while start > span.lowerBound, bytes[start - 1] != UInt8(ascii: "@") { start -= 1 }
        }
        let spare = span.upperBound - start - self.wanted.count
        guard spare == 0 || spare > 0 && self.part != .domain else { return false }
        while place < self.wanted.count, Self.fold(bytes[start + place]) == self.wanted[place] {
            place += 1
        }
        return place == self.wanted.count
    }
}

/// Rejects most events that an `EventFilter` would, before they are decoded.
struct RecordPrefilter {
    private let key: UInt64?
    private let senderDomain: AddressPattern?
    private let domain: AddressPattern?
    private let account: AddressPattern?
    private let tag: [UInt8]?
    private let needsNullSender: Bool

    init(_ filter: EventFilter) {
        // The filter folds other letters too.
        func pattern(_ part: AddressPattern.Part, _ text: String?) -> AddressPattern? {
            text.flatMap { $0.utf8.allSatisfy { $0 < 0x80 } ? AddressPattern(part, $0) : nil }
        }
        self.key = filter.key
        self.needsNullSender = filter.from == ""
        self.senderDomain = pattern(
            .domain, filter.from.flatMap { $0.hasPrefix("@") ? String($0.dropFirst()) : nil })
        self.domain = pattern(.domain, filter.domain)
        self.account = pattern(.start, filter.account?.name)
        self.tag = filter.tag.map { Array($0.utf8) }
    }

    func passes(_ records: borrowing RecordReader) throws(CodecError) -> Bool {
        if self.needsNullSender, !records.sender.isEmpty { return false }
        if self.domain?.matchesRecipient(records) == false { return false }
        if self.senderDomain?.matches(records.bytes, records.sender) == false { return false }
        if let account, !account.matches(records.bytes, try records.account()) { return false }
        if let key, !records.has(key) { return false }
        guard let tag, let first = tag.first else { return true }
        var place = records.message.lowerBound
        while place + tag.count <= records.message.upperBound {
            if records.bytes[place] == first,
                records.bytes[place..<place + tag.count].elementsEqual(tag)
            {
                return true
            }
            place += 1
        }
        return false
    }
}
