// RepeatedFields.swift - reduces the fields that may occur only once to one of each.
//
// Gmail and Amazon SES refuse a header that repeats such a field. Some libraries write one To field
// for each recipient, or add a Message-ID although the application has set one. For example,
// `To: a@x` and `To: b@x` become `To: a@x, b@x`, in the place of the first field.
//
// Never     merges or drops different authors, or joins lists that would be read differently then.
// Hot path  `note` costs no memory, and `repair` runs only for a header with a repeated field.
// Standard  RFC 5322 §3.6; RFC 2045 §3.

import Primitives

struct RepeatedFields {
    private enum Rule {
        case joinLists, keepFirst
        /// Only a field with the same value is dropped.
        case keepDifferent
    }

    private struct Field {
        let range: Range<Int>
        /// The value without the white space around it.
        let value: Range<Int>
    }

    private static let rules: [(name: [UInt8], rule: Rule)] = [
        ("to", .joinLists), ("cc", .joinLists), ("reply-to", .joinLists),
        ("subject", .keepFirst), ("message-id", .keepFirst), ("mime-version", .keepFirst),
        ("date", .keepFirst), ("from", .keepDifferent), ("sender", .keepDifferent),
    ].map { (name: String, rule: Rule) in (Array(name.utf8), rule) }

    /// Each bit stands for a place in `rules`.
    private var seen: UInt16 = 0
    private var fieldCount = 0
    private(set) var hasRepeat = false

    /// Takes each field of the header in turn.
    mutating func note(_ bytes: UnsafeRawBufferPointer, fieldAt start: Int) {
        self.fieldCount += 1
        guard let place = Self.place(ofFieldAt: start, of: bytes) else { return }
        if self.seen & 1 << place != 0 { self.hasRepeat = true }
        self.seen |= 1 << place
    }

    private static func place(ofFieldAt start: Int, of bytes: UnsafeRawBufferPointer) -> Int? {
        var end = start
        while bytes[end] != UInt8(ascii: ":"), bytes[end] > 0x20 { end += 1 }
        return Self.rules.firstIndex {
            $0.name.count == end - start && Syntax.equals(bytes, from: start, $0.name)
        }
    }

    /// Repairs the noted fields, which begin at `start`. Their values may have changed since.
    func repair(_ bytes: UnsafeRawBufferPointer, from start: Int, _ edits: inout ByteEdits)
        -> RepairNotes
    {
        var notes = RepairNotes()
        var changes: [(range: Range<Int>, text: [UInt8])] = []
        for (fields, entry) in zip(self.fields(of: bytes, from: start), Self.rules)
        where fields.count > 1 {
            var values: Set<[UInt8]> = [[], Array("<>".utf8)]
            let different = fields.filter { values.insert(Array(bytes[$0.value])).inserted }
            let kept = different.first ?? fields[0]
            if different.count > 1, entry.rule != .keepFirst {
                let lists = different.map { Array(bytes[$0.value]) }
                guard entry.rule == .joinLists, let list = Self.joined(lists) else {
                    notes.left.insert(.repeatedField)
                    continue
                }
                changes.append((kept.value, list))
            }
            changes += fields.filter { $0.range != kept.range }.map { ($0.range, []) }
            notes.done.insert(.repeatedField)
        }
        changes.sort { $0.range.lowerBound < $1.range.lowerBound }
        for change in changes { edits.replace(change.range, by: change.text) }
        return notes
    }

    /// Returns the fields of each entry of `rules`.
    private func fields(of bytes: UnsafeRawBufferPointer, from start: Int) -> [[Field]] {
        var fields = Self.rules.map { _ in [Field]() }
        var at = start
        for _ in 0..<self.fieldCount {
            var sought = at
            guard let name = FieldName(bytes, at: at),
                let end = HeaderEditor.fieldEnd(bytes, &sought, true)
            else { break }
            if let place = Self.place(ofFieldAt: at, of: bytes) {
                let value = bytes[name.valueStart..<end].drop { $0 <= 0x20 }
                let valueEnd = value.lastIndex { $0 > 0x20 }.map { $0 + 1 } ?? end
                fields[place].append(Field(range: at..<end, value: value.startIndex..<valueEnd))
            }
            at = end
        }
        return fields
    }

    /// Returns nil if one list would swallow an address of another, as an open quote does.
    private static func joined(_ lists: [[UInt8]]) -> [UInt8]? {
        let closed = lists.map { $0.last == UInt8(ascii: ",") ? $0.dropLast() : $0[...] }
        let joined = Array(closed.joined(separator: ",\r\n ".utf8))
        return Self.addresses(in: joined) == lists.flatMap(Self.addresses) ? joined : nil
    }

    private static func addresses(in list: [UInt8]) -> [[UInt8]] {
        list.withUnsafeBytes { bytes in
            var addresses: [[UInt8]] = []
            var mailboxes = Mailboxes(bytes, isAuthor: false)
            while let span = mailboxes.next()?.address { addresses.append(Array(bytes[span])) }
            return addresses
        }
    }
}
