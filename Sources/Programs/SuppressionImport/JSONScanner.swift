// JSONScanner.swift - finds where the first JSON value of some bytes ends, without building it.
//
// Gives     nil where the value does not end within the bytes.
// Standard  RFC 8259. Commas count as white space, since joined pages have none between them.

import Primitives

struct JSONScanner {
    private let bytes: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

    /// A text without its quotes and padding, a number or a flag as written, and "" for null.
    static func text(of bytes: ArraySlice<UInt8>) -> String? {
        let written = String(decoding: bytes, as: UTF8.self)
        // The caller names the row that has the fault.
        guard let value = try? JSON.parse(Array(written.utf8)) else { return nil }
        return value.isNull ? "" : value.asText.map { SavedText.trimmed($0[...]) } ?? written
    }

    var isAtContainer: Bool { self.bytes.first == .openList || self.bytes.first == .openObject }

    /// The items of a list of texts, one on each line. Nil for any other value, or without an `@`.
    var addressList: String? {
        guard self.bytes.first == .openList, self.bytes.contains(UInt8(ascii: "@")) else {
            return nil
        }
        var items: [String] = []
        var place = self.from(self.bytes.startIndex + 1).afterGap
        while self.bytes[place...].first == .quote {
            guard let end = self.from(place).afterString,
                let item = Self.text(of: self.bytes[place..<end])
            else { return nil }
            items.append(item)
            place = self.from(end).afterGap
        }
        return self.bytes[place...].first == .closeList ? items.joined(separator: "\n") : nil
    }

    /// The bytes of a byte-order mark are skipped too.
    var afterGap: Int {
        self.bytes.firstIndex { $0 > 0x20 && $0 != UInt8(ascii: ",") && $0 < 0x80 }
            ?? self.bytes.endIndex
    }

    var afterValue: Int? {
        if self.bytes.first == .quote { return self.afterString }
        guard self.isAtContainer else {
            let end = self.bytes.prefix { $0 > 0x20 && !",:]}[{\"".utf8.contains($0) }.endIndex
            return end > self.bytes.startIndex ? end : nil
        }
        var (place, depth) = (self.bytes.startIndex, 0)
        while place < self.bytes.endIndex {
            switch self.bytes[place] {
            case .quote:
                guard let end = self.from(place).afterString else { return nil }
                place = end - 1
            case .openList, .openObject: depth += 1
            case .closeList, .closeObject: depth -= 1
            case _: break
            }
            place += 1
            if depth == 0 { return place }
        }
        return nil
    }

    /// A member's name, and the place after its colon.
    var name: (String, end: Int)? {
        guard self.bytes.first == .quote, let end = self.afterString else { return nil }
        let colon = self.from(end).afterGap
        guard self.bytes[colon...].first == UInt8(ascii: ":") else { return nil }
        let name = self.bytes[(self.bytes.startIndex + 1)..<(end - 1)]
        return (String(decoding: name, as: UTF8.self), colon + 1)
    }

    /// The members of the object that begins here, and the place after it.
    var object: ([(name: String, value: ArraySlice<UInt8>)], end: Int)? {
        var members: [(name: String, value: ArraySlice<UInt8>)] = []
        var place = self.from(self.bytes.startIndex + 1).afterGap
        while self.bytes[place...].first != .closeObject {
            guard let (name, colon) = self.from(place).name else { return nil }
            let start = self.from(colon).afterGap
            guard let end = self.from(start).afterValue else { return nil }
            members.append((name, self.bytes[start..<end]))
            place = self.from(end).afterGap
        }
        return (members, place + 1)
    }

    private func from(_ place: Int) -> JSONScanner { JSONScanner(self.bytes[place...]) }

    private var afterString: Int? {
        var place = self.bytes.startIndex + 1
        while place < self.bytes.endIndex {
            if self.bytes[place] == .quote { return place + 1 }
            place += self.bytes[place] == UInt8(ascii: "\\") ? 2 : 1
        }
        return nil
    }
}

extension UInt8 {
    fileprivate static let quote = UInt8(ascii: "\"")
    static let openList = UInt8(ascii: "["), closeList = UInt8(ascii: "]")
    static let openObject = UInt8(ascii: "{"), closeObject = UInt8(ascii: "}")
}
