import Foundation
import Primitives
import TestSupport
import Testing

@Suite("JSON, with generated input")
struct JSONPropertyTests {
    private let rounds = UInt64(Campaign.fuzzRounds(1000))

    @Test func `a value that is written is read back`() throws {
        for seed in 0..<self.rounds {
            var maker = JSONMaker(seed: seed)
            let value = maker.value(depth: 4)
            let read = try JSON.parse(value.bytes)
            try #require(read == value && read.bytes == value.bytes, "seed \(seed)")
        }
    }

    @Test func `spaces and escapes do not change a value`() throws {
        for seed in 0..<self.rounds {
            var maker = JSONMaker(seed: seed)
            let value = maker.value(depth: 4)
            let read = try JSON.parse(Array(maker.spelling(of: value).utf8))
            try #require(read.bytes == value.bytes, "seed \(seed)")
        }
    }

    @Test func `a number keeps its text`() throws {
        for seed in 0..<self.rounds {
            var maker = JSONMaker(seed: seed)
            let text = maker.number()
            let read = try JSON.parse(Array(text.utf8))
            try #require(read.bytes == Array(text.utf8), "seed \(seed)")
            try #require(read.asReal == Double(text), "seed \(seed)")
        }
    }

    @Test func `a list is refused wherever it is cut off`() throws {
        for seed in 0..<self.rounds {
            var maker = JSONMaker(seed: seed)
            let bytes = JSON.list([maker.value(depth: 3)]).bytes
            let cut = Array(bytes.prefix(maker.dice.below(bytes.count)))
            try #require(throws: JSONFault.self, "seed \(seed)") { try JSON.parse(cut) }
        }
    }

    @Test func `damaged text is refused at a place in it, or is a value like any other`() throws {
        var refused: UInt64 = 0
        for seed in 0..<self.rounds {
            var maker = JSONMaker(seed: seed)
            let value = maker.value(depth: 3)
            let text = maker.spelling(of: value)
            let bytes = maker.damaged(Array(text.utf8))
            let read: JSON
            do throws(JSONFault) {
                read = try JSON.parse(bytes)
            } catch {
                refused += 1
                try #require((0...bytes.count).contains(error.offset), "seed \(seed)")
                continue
            }
            try #require(String(validating: bytes, as: UTF8.self) != nil, "seed \(seed)")
            try #require(try JSON.parse(read.bytes).bytes == read.bytes, "seed \(seed)")
        }
        #expect(self.rounds < 100 || (self.rounds / 2..<self.rounds).contains(refused))
    }
}

private struct JSONMaker {
    var dice: Generator

    init(seed: UInt64) { self.dice = Generator(seed: seed) }

    mutating func value(depth: Int) -> JSON {
        switch self.dice.below(depth > 0 ? 9 : 5) {
        case 0: return .null
        case 1: return .flag(self.dice.chance(permille: 500))
        case 2: return .integer(Int64(bitPattern: self.dice.next()) >> self.dice.below(64))
        case 3:
            let real = Double(bitPattern: self.dice.next())
            return .real(real.isFinite ? real : 0.5)
        case 4: return .text(self.text())
        case 5, 6: return .list((0..<self.dice.below(4)).map { _ in self.value(depth: depth - 1) })
        case _:
            return .object(
                (0..<self.dice.below(4)).map { _ in
                    JSON.Member(name: self.text(), value: self.value(depth: depth - 1))
                })
        }
    }

    mutating func number() -> String {
        var text = self.pick(["", "-"])
        text += self.dice.chance(permille: 200) ? "0" : "\(1 + self.dice.below(9))" + self.digits()
        if self.dice.chance(permille: 400) { text += ".\(self.dice.below(10))" + self.digits() }
        if self.dice.chance(permille: 300) {
            text += self.pick(["e", "E", "e+", "E-", "e-0"])
            text += "\(self.dice.below(200))"
        }
        return text
    }

    /// One of the many texts that mean `value`.
    mutating func spelling(of value: JSON) -> String {
        var text = self.space()
        switch value {
        case .text(let string): text += self.quoted(string)
        case .list(let values):
            text += "[" + values.map { self.spelling(of: $0) }.joined(separator: ",")
            text += self.space() + "]"
        case .object(let members):
            let pairs = members.map {
                self.spelling(of: .text($0.name)) + ":" + self.spelling(of: $0.value)
            }
            text += "{" + pairs.joined(separator: ",") + self.space() + "}"
        case .null, .flag, .integer, .real, .number:
            text += String(decoding: value.bytes, as: UTF8.self)
        }
        return text + self.space()
    }

    mutating func damaged(_ text: [UInt8]) -> [UInt8] {
        var bytes = text
        for _ in 0...self.dice.below(3) where !bytes.isEmpty {
            let place = self.dice.below(bytes.count)
            let byte =
                self.dice.chance(permille: 700)
                ? self.pick(Array(#"{}[]",:\-+.eu0d8"#.utf8)) : UInt8(self.dice.below(256))
            switch self.dice.below(3) {
            case 0: bytes[place] = byte
            case 1: bytes.insert(byte, at: place)
            case _: bytes.remove(at: place)
            }
        }
        return bytes
    }

    private mutating func pick<T>(_ items: [T]) -> T { items[self.dice.below(items.count)] }

    private mutating func space() -> String { self.pick(["", "", " ", "\t", "\r\n"]) }

    private mutating func digits() -> String {
        (0..<self.dice.below(25)).map { _ in "\(self.dice.below(10))" }.joined()
    }

    private mutating func text() -> String {
        var scalars = String.UnicodeScalarView()
        for _ in 0..<self.dice.below(8) {
            let bound = self.pick([0x30, 0x80, 0x80, 0x800, 0x1_0000, 0x11_0000])
            scalars.append(Unicode.Scalar(UInt32(self.dice.below(bound))) ?? "\\")
        }
        return String(scalars)
    }

    private mutating func quoted(_ string: String) -> String {
        var text = "\""
        for scalar in string.unicodeScalars {
            let isPlain = scalar.value >= 0x20 && scalar != "\"" && scalar != "\\"
            guard !isPlain || self.dice.chance(permille: 300) else {
                text.unicodeScalars.append(scalar)
                continue
            }
            for unit in scalar.utf16 {
                let code = String(unit, radix: 16, uppercase: self.dice.chance(permille: 500))
                text += "\\u" + String(repeating: "0", count: 4 - code.count) + code
            }
        }
        return text + "\""
    }
}
