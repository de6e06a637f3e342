// AddressFieldPropertyTests.swift - seeded address fields through the parsers and the writer.

import NIOCore
import Primitives
import SMTP
import TestSupport
import Testing

@Suite("Properties of address fields")
struct AddressFieldPropertyTests {
    private static let signs = [
        "Ann", "b", " c", ",", ";", ":", "@", "<", ">", "(", ")", "[", "]", "\"", "\\", ".", "ü",
    ]
    private static let addresses = [
        ("a@x.example", "a@x.example"), ("b.c+d@büro.example", "b.c+d@xn--bro-hoa.example"),
        ("\"e, f\"@x.example", "\"e, f\"@x.example"), ("g@[192.0.2.1]", "g@[192.0.2.1]"),
    ]

    @Test func `what the writer writes is read as the same mailboxes, by us and by Python`() throws
    {
        var messages: [[UInt8]] = []
        var expected: [[[String]]] = []
        for seed in 0..<Campaign.fuzzRounds(300) {
            var dice = Generator(seed: UInt64(seed))
            let mailboxes = (0...dice.below(5)).map { _ in
                (
                    name: "N" + dice.text(of: Self.signs, upTo: 6),
                    address: dice.one(of: Self.addresses)
                )
            }
            let value = mailboxes.map {
                AddressField.mailbox(name: ArraySlice($0.name.utf8), address: $0.address.0)
            }
            let field = try #require(
                FieldWriter.field("To", Array(value.joined(separator: ", ".utf8)), inASCII: true))
            #expect(field.allSatisfy { $0 < 0x80 }, "seed \(seed)")
            let list = RecipientList(field.dropFirst(3))
            #expect(list.addresses == mailboxes.map(\.address.1), "seed \(seed)")
            messages.append(field + "\r\n".utf8)
            #expect(Repairing.accept(field + "\r\n".utf8).repairs == RepairNotes(), "seed \(seed)")
            expected.append(mailboxes.map { [$0.name, $0.address.1] })
        }
        for (seed, reading) in try Repairing.python(messages).enumerated() {
            // Python shows a blank between two encoded words, against RFC 2047 §6.2.
            let bare = { (all: [[String]]) in all.map { [$0[0].replacing(" ", with: ""), $0[1]] } }
            #expect(bare(reading.to) == bare(expected[seed]), "seed \(seed)")
        }
    }

    @Test func `a list keeps its valid addresses, and tells the mistyped from mere names`() {
        let text = "a@x..example, \"b\r\n c\"@x.example, d x.example, Ann B. Lee, e@x.example, f@"
        let list = RecipientList(ArraySlice(text.utf8))
        #expect(list.addresses == ["\"b c\"@x.example", "e@x.example"] && list.hasSkippedWords)
        #expect(list.mistyped == ["a@x..example", "d x.example", "f@"])
    }

    @Test(arguments: [
        ("Ann <a@x, Bob <b@x>, c@x", "a@x b@x c@x", ""), ("Ann <a@x; b@x", "a@x b@x", ""),
        ("a@x (Ann, b@x", "a@x b@x", ""), ("c@x, \"Ann <a@x>, b@x", "c@x b@x", "\"Ann <a@x>"),
        ("\"Ann <a@x>, \"Bob\" <b@x>, c@x", "b@x c@x", "\"Ann <a@x>"),
        ("b@x, \"a@x", "b@x", "\"a@x"),
    ])
    func `an unclosed sign costs no neighbour`(text: String, good: String, bad: String) {
        let list = RecipientList(ArraySlice(" \(text)\r\n".utf8))
        #expect(list.addresses.joined(separator: " ") == good && list.mistyped.joined() == bad)
    }

    @Test(arguments: [0, 1])
    func `after too many unclosed signs the rest is mistyped`(extra: Int) {
        let text = String(repeating: "<a@x,", count: RecipientList.unclosedSignsMax + extra)
        let list = RecipientList(ArraySlice(text.utf8))
        #expect(list.addresses.count == RecipientList.unclosedSignsMax)
        #expect(list.mistyped.count == extra)
    }

    @Test(arguments: [
        ("a@x; b@x;", "a@x, b@x"), ("a@x b@x", "a@x, b@x"),
        ("Ann <a@x> Bob <b@x>", "Ann <a@x>, Bob <b@x>"), ("Team: a@x b@x;", "Team: a@x, b@x;"),
        ("\"A; B\" <a@x> (c; d)", "\"A; B\" <a@x> (c; d)"), ("nobody:;", "nobody:;"),
    ])
    func `mailboxes are written with commas between them`(given: String, written: String) {
        let field = FieldWriter.field("Cc", Array(given.utf8), inASCII: true) ?? []
        #expect(String(decoding: field, as: UTF8.self) == "Cc: \(written)\r\n")
    }

    @Test func `a comma comes before a fold, and never into From`() {
        let value = Array(" a@x\r\n b@x\r\n".utf8)
        #expect(RecipientList.withCommas(value, inField: "to") == Array(" a@x,\r\n b@x\r\n".utf8))
        #expect(RecipientList.withCommas(value, inField: "from") == value)
    }

    @Test func `any name before one address makes no second author`() {
        let signs = Self.signs.filter { !"@<>()\"".contains($0) }
        for seed in 0..<Campaign.fuzzRounds(300) {
            var dice = Generator(seed: UInt64(seed))
            let text = "From: \(dice.text(of: signs, upTo: 8)) <a@x.example>\r\n\r\n"
            let repaired = Repairing.accept(Array(text.utf8)).bytes
            #expect(repaired.count { $0 == UInt8(ascii: "@") } == 1, "seed \(seed)")
        }
    }

    @Test func `noise: spans lie in order, and a repair neither adds an address nor repeats`() {
        let signs = Self.signs + ["<a@x.example>", "b@y.example", "\r\n ", "=?", "?=", "\u{1}"]
        for seed in 0..<Campaign.fuzzRounds(1500) {
            var dice = Generator(seed: UInt64(seed))
            let value = Array(dice.text(of: signs, upTo: 14).utf8)
            let name = dice.one(of: ["From", "To", "List-Id", "X-Any", "Content-Type"])
            value.withUnsafeBytes { bytes in
                var mailboxes = Mailboxes(bytes, isAuthor: name == "From")
                var end = 0
                while let mailbox = mailboxes.next() {
                    #expect(end <= mailbox.name.lowerBound, "seed \(seed)")
                    #expect(mailbox.name.upperBound <= mailbox.address.lowerBound, "seed \(seed)")
                    end = mailbox.address.upperBound
                }
                #expect(end <= bytes.count, "seed \(seed)")
            }
            let list = RecipientList(value[...])
            #expect(!list.mistyped.contains { $0.utf8.contains(0x0A) }, "seed \(seed)")
            let flat = value.filter { $0 != 0x0D && $0 != 0x0A }
            let lines = (FieldWriter.field(name, flat, inASCII: true) ?? []).split(separator: 0x0A)
            #expect(lines.dropFirst().allSatisfy { $0.first == 0x20 }, "seed \(seed)")
            let given = Array("\(name): ".utf8) + value + "\r\n\r\n".utf8
            let repaired = Self.repaired(given)
            #expect(Self.repaired(repaired) == repaired, "seed \(seed)")
            #expect(Self.authors(repaired) == Self.authors(given), "seed \(seed)")
        }
    }

    private static func repaired(_ bytes: [UInt8]) -> [UInt8] {
        var repair = HeaderRepair()
        return repair.take(.init(bytes: bytes), isLast: true).map(Array.init(buffer:)) ?? []
    }

    /// The addresses with a domain, as the signer finds them. A Unicode domain is in A-labels.
    private static func authors(_ field: [UInt8]) -> [[UInt8]] {
        field.drop { $0 != 0x20 }.withUnsafeBytes { bytes in
            var spans = AddressSpans(bytes)
            return sequence(state: ()) { _ in spans.next() }.map { Array(bytes[$0]) }
                .filter { $0.dropFirst().dropLast().contains(UInt8(ascii: "@")) }
                .map(Self.withALabels)
        }
    }

    private static func withALabels(_ address: [UInt8]) -> [UInt8] {
        let start = address.lastIndex(of: UInt8(ascii: "@")).map { $0 + 1 } ?? 0
        guard address[start...].contains(where: { $0 >= 0x80 }),
            let labels = address.withUnsafeBytes({ DomainName.ascii($0[start...]) })
        else { return address }
        return address[..<start] + labels
    }
}
