// MIMEPropertyTests.swift - seeded messages, sound and damaged, through the repairs.

import NIOCore
import Primitives
import SMTP
import TestSupport
import Testing

@Suite("Properties of the repair of messages")
struct MIMEPropertyTests {
    private static let words = [
        "a", "word ", "=", "=41", " ", "\t", "ü", "€", "--b1", "-", ".", "😀",
    ]

    private static func line(_ dice: inout Generator) -> String {
        let length = dice.one(of: [0, 10, 60, 60, 990, 1100, 4090, 9000]) + dice.below(12)
        let unit = dice.text(of: Self.words, upTo: 9) + "x"
        return "x" + String(repeating: unit, count: length / unit.utf8.count)
            + dice.text(of: Self.words, upTo: 2)
    }

    /// A part with its header.
    private static func part(_ dice: inout Generator, depth: Int) -> String {
        let text = (0..<dice.below(3)).map { _ in Self.line(&dice) }.joined(separator: "\r\n")
        let encoding = "Content-Transfer-Encoding:"
        switch dice.below(depth < 3 ? 8 : 5) {
        case 0: return "\r\n" + text
        case 1: return "\(encoding) 8bit\r\nContent-Type: text/html; charset=utf-8\r\n\r\n" + text
        case 2: return "Content-Type: application/json\r\n\r\n" + text
        case 3: return "\(encoding) BASE64\r\n\r\n" + Base64.text(Array(text.utf8))
        case 4:
            let escaped = text.utf8.flatMap {
                $0 == 0x3D || $0 > 0x7E ? Array("=\(String($0, radix: 16))".utf8) : [$0]
            }
            return "\(encoding) quoted-printable\r\n\r\n" + String(decoding: escaped, as: UTF8.self)
        case 5:
            return "Content-Type: message/rfc822\r\n\r\nSubject: inner\r\n"
                + Self.part(&dice, depth: depth + 1)
        case _:
            let boundary = "b\(depth)"
            let parts = (0...dice.below(3)).map { _ in
                "--\(boundary)\r\n" + Self.part(&dice, depth: depth + 1) + "\r\n"
            }
            return "Content-Type: multipart/mixed;\r\n boundary=\"\(boundary)\"\r\n\r\n\(text)\r\n"
                + parts.joined() + "--\(boundary)--\r\n" + Self.line(&dice)
        }
    }

    private static func message(_ dice: inout Generator) -> [UInt8] {
        let subject = dice.chance(permille: 300) ? Self.line(&dice) : "s"
        return Array("Subject: \(subject)\r\n\(Self.part(&dice, depth: 0))\r\n".utf8)
    }

    @Test func `a repair keeps what a reader sees, and leaves nothing to repair`() throws {
        let seeds = 0..<Campaign.fuzzRounds(40)
        for batch in stride(from: 0, to: seeds.count, by: 100) {
            var pairs: [[UInt8]] = []
            for seed in seeds.dropFirst(batch).prefix(100) {
                var dice = Generator(seed: UInt64(seed))
                let given = Self.message(&dice)
                let (repaired, repairs) = Repairing.accept(given)
                let isSound = Repairing.longestLine(given) <= 998
                #expect((repaired == given) == isSound && repairs.left.isEmpty, "seed \(seed)")
                #expect(Repairing.longestLine(repaired) <= 998, "seed \(seed)")
                #expect(Repairing.accept(repaired).bytes == repaired, "seed \(seed)")
                let cut = Repairing.accept(given, size: 1 + dice.below(dice.one(of: [40, 5000])))
                #expect(cut.bytes == repaired, "seed \(seed)")
                let (plain, _) = MessageRepair.whole([ByteBuffer(bytes: given)], for: .sevenBit)
                #expect(plain.readableBytesView.allSatisfy { $0 < 0x80 }, "seed \(seed)")
                pairs += [given, repaired, Array(buffer: plain)]
            }
            let read = try Repairing.python(pairs)
            for place in stride(from: 0, to: read.count, by: 3) {
                let isSame = read[place] == read[place + 1] && read[place] == read[place + 2]
                #expect(isSame, "seed \(batch + place / 3)")
            }
        }
    }

    private static let scraps = [
        "\r\n", "\r\n", "\r\n\r\n", "\n", "\r", " ", "\t", ":", ";", ",", "\"", "(", "<", ">", "\\",
        "ü",
        "\0", "=", "=?utf-8?B?", "?=", "--b", "--b--", "From: ", "From ", "To: A, B <a@ü.x>", "X: ",
        "Content-Type: multipart/mixed; boundary=b", "Content-Type: message/rfc822",
        "Content-Type: multipart/signed; boundary=b", "Content-Type: image/png",
        "Content-Transfer-Encoding: base64", "Content-Transfer-Encoding: quoted-printable",
        "DKIM-Signature: x", "List-Id: ", String(repeating: "x", count: 997),
        String(repeating: " ", count: 600), String(repeating: "a,", count: 300),
    ]

    @Test func `damaged messages: the pieces do not matter, and each long line is accounted for`() {
        for seed in 0..<Campaign.fuzzRounds(400) {
            var dice = Generator(seed: UInt64(seed))
            let given = Array(("A: b\r\n" + dice.text(of: Self.scraps, upTo: 40) + "\r\n").utf8)
            let (repaired, repairs) = Repairing.accept(given)
            let cut = Repairing.accept(given, size: 1 + dice.below(200))
            #expect(cut.bytes == repaired && cut.repairs == repairs, "seed \(seed)")
            let hasLongLine = Repairing.longestLine(repaired) > 998
            #expect(hasLongLine == repairs.left.contains(.longLine), "seed \(seed)")
            for goal in [RepairGoal.labelled, .sevenBit] {
                let (message, found) = MessageRepair.whole([ByteBuffer(bytes: repaired)], for: goal)
                guard found.left.isEmpty else { continue }
                #expect(Repairing.longestLine(message.readableBytesView) <= 998, "seed \(seed)")
                let isASCII = message.readableBytesView.allSatisfy { $0 < 0x80 }
                #expect(isASCII || goal == .labelled, "seed \(seed)")
            }
        }
    }
}
