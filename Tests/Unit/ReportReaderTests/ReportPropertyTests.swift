// ReportPropertyTests.swift - seeded damage to reports of every form.

import Foundation
import Primitives
import ReportReader
import TestSupport
import Testing

@Suite("Properties of the reading of reports")
struct ReportPropertyTests {
    private static let rounds = Campaign.fuzzRounds(500)

    private static let reports = [
        Sample.status(), Sample.feedback("Feedback-Type: abuse\nOriginal-Rcpt-To: <a@b.c>"),
        Sample.status("Original-Recipient: utf-8; j\\x{F6}rg@b.c (x)\n" + Sample.unknownUser),
        Sample.text("  a@b.c\n (generated from d@e.f)\n 550-5.1.1 No such\n 550 5.1.1 user"),
        Sample.text("<a@b.c>:\nFull (#5.2.2)", fields: "X-Failed-Recipients: a@b.c, d@e.f\n"),
        Sample.multipart(as: "mixed", [("text/html", "<p>&lt;a@b.c&gt;<br>550 User unknown")]),
    ]

    private static let scraps =
        [
            "\n", "\n\n", "\r", " ", "\t", ":", ";", "\"", "(", ")", "<", ">", "\\", "@", "a@",
            "@.",
            ".", "-", "|", "=", "=\n", "&", "ü", "。", "\0", "\u{1B}$", "\u{1B}(", "\u{85}", "\\x{",
            "\\x{D800}", "=?utf-8?B?", "?=", "550 ", "550-", "5.1.1", "4.999.999", "\n--outer\n",
            "\n--outer--\n", "\nReceived: x\n", "\nAction: failed\n", "\nFinal-Recipient: ",
            "\nContent-Transfer-Encoding: base64\n",
            "\nContent-Transfer-Encoding: quoted-printable\n",
            "; charset=utf-16", "\nContent-Type: message/rfc822\n", "\n--- Original message ---\n",
            Sample.unknownUser, "\nann@example.org: 550 5.1.1 User unknown\n",
        ].map { Array($0.utf8) } + [[0xFF, 0xFE], [0xC3], [0xE3]]

    private static func damage(_ text: String, _ dice: inout Generator) -> [UInt8] {
        var bytes = Array(text.utf8)
        for _ in 0...dice.below(8) {
            let at = dice.below(bytes.count + 1)
            let span = at..<min(bytes.count, at + dice.below(60))
            let scrap = Self.scraps[dice.below(Self.scraps.count)]
            switch dice.below(20) {
            case 0: bytes.removeLast(bytes.count - at)
            case 1: bytes.insert(contentsOf: repeatElement(scrap, count: 300).joined(), at: at)
            case 2..<5: bytes.removeSubrange(span)
            case 5..<7:
                bytes.insert(contentsOf: Array(bytes[span]), at: dice.below(bytes.count + 1))
            case 7: bytes.insert(UInt8(dice.below(256)), at: at)
            case _: bytes.insert(contentsOf: scrap, at: at)
            }
        }
        return bytes
    }

    @Test func `any damage gives a reading within the limits, without control characters`() {
        for seed in 0..<Self.rounds {
            var dice = Generator(seed: UInt64(seed))
            let reading = ReportReading(Self.damage(Self.reports[seed % Self.reports.count], &dice))
            let said = reading.about("ann@example.org")
            #expect(
                (said == nil) == [.autoReply, .notAReport].contains(reading.kind), "seed \(seed)")
            for recipient in reading.recipients + [said].compactMap(\.self) {
                let texts = [
                    recipient.address, recipient.finalAddress, recipient.diagnostic,
                    recipient.remoteHost,
                ].compactMap(\.self)
                let isClean = texts.allSatisfy { text in
                    text.utf8.count <= ReportReading.Limit.diagnosticBytes
                        && !text.unicodeScalars.contains {
                            $0.properties.generalCategory == .control
                        }
                }
                #expect(isClean && !recipient.address.isEmpty, "seed \(seed)")
                #expect(!recipient.isBadMailbox || recipient.kind == .failed, "seed \(seed)")
            }
            #expect(reading.about("never@named.invalid")?.isBadMailbox != true, "seed \(seed)")
        }
    }

    @Test func `nothing in the body of the returned message changes the reading`() {
        let delay = Sample.failure(status: "4.4.1", "smtp; 421 Later", action: "delayed")
        let warning = Sample.text("ann@example.org: timeout", subject: "Warning")
        for seed in 0..<Self.rounds {
            var dice = Generator(seed: UInt64(seed))
            let report = seed % 2 == 0 ? delay : warning
            let body = Self.damage(Self.reports[dice.below(Self.reports.count)], &dice)
            let bytes = Array(report.utf8).replacing("Hello".utf8, with: body)
            #expect(ReportReading(bytes) == read(report), "seed \(seed)")
        }
    }
}
