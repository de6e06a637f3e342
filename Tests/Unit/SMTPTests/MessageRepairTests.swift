// MessageRepairTests.swift - long lines and unlabelled text, judged by Python's parser.

import NIOCore
import SMTP
import Testing

@Suite("Repair of long lines, RFC 5321 §4.5.3.1.6", .timeLimit(.minutes(2)))
struct MessageRepairTests {
    private static let long = String(repeating: "<td>süß</td>", count: 100)

    private static func mixed(_ parts: String..., type: String = "mixed") -> String {
        "Content-Type: multipart/\(type); boundary=\(type)\r\n\r\n"
            + parts.map { "--\(type)\r\n\($0)\r\n" }.joined() + "--\(type)--\r\n"
    }

    @Test func `a line may have 998 bytes; with one more, its part is encoded`() {
        let line = String(repeating: "x", count: 998)
        for end in ["\r\n", "\r\nmore\r\n", ""] {
            #expect(Repairing.accept("A: b\r\n\r\n\(line)\(end)").repairs == RepairNotes())
            let result = Repairing.accept("A: b\r\n\r\n\(line)x\(end)")
            #expect(result.repairs.doneText == "line longer than 998 bytes")
            #expect(
                result.text.replacing("=\r\n", with: "") == "A: b\r\nMIME-Version: 1.0\r\n"
                    + "Content-Transfer-Encoding: quoted-printable\r\n\r\n\(line)x\(end)")
        }
    }

    @Test func `only the part that needs it changes`() throws {
        let kept = "Content-Type: text/plain\r\nContent-Transfer-Encoding: 8bit\r\n\r\nsüß = \r\n"
        let signed = Self.mixed(kept, "\r\nsignature", type: "signed")
        let text = Self.mixed(kept, "Content-Type: text/html\r\n\r\n" + Self.long, signed)
        let result = Repairing.accept(text).text
        let changed = try #require(text.firstRange(of: "\r\n" + Self.long))
        #expect(result.utf8.starts(with: text[..<changed.lowerBound].utf8))
        #expect(result.utf8.reversed().starts(with: text[changed.upperBound...].utf8.reversed()))
        #expect(Repairing.longestLine(result.utf8) <= 76)
    }

    @Test(arguments: [
        (Self.mixed("\r\n" + Self.long, "\r\nsignature", type: "signed"), true),
        ("Subject: \(Self.long)\r\nDKIM-Signature: v=1\r\n\r\n\(Self.long)\r\n", true),
        ("Content-Type: multipart/mixed; boundary=b\r\n\r\n\(Self.long)\r\n", false),
        ("Content-Transfer-Encoding: x-uuencode\r\n\r\n\(Self.long)\r\n", false),
        ("Message-ID: <\(String(repeating: "x", count: 999))@x>\r\n\r\n", false),
    ]) func `what is signed or cannot be read stays, and the log is told`(
        text: String, isSigned: Bool
    ) {
        let result = Repairing.accept(text)
        #expect(result.text == text)
        #expect(result.repairs.left == .longLine && result.repairs.isSigned == isSigned)
    }

    @Test func `an encoded line never becomes a boundary`() throws {
        let line = String(repeating: "x", count: 75 * 14) + "--mixed"
        let text = Self.mixed("\r\n" + line)
        let read = try Repairing.python([text, Repairing.accept(text).text].map { Array($0.utf8) })
        #expect(read[0] == read[1])
    }

    @Test func `a repair begins no line with a dot`() {
        let result = Repairing.accept("\r\nx" + String(repeating: ".", count: 999)).text
        #expect(result.utf8.contains("=\r\n=2E.".utf8) && !result.utf8.contains("\n.".utf8))
    }

    @Test func `a text without a header gets one, and none of its lines becomes a field`() {
        let result = Repairing.accept("\(Self.long)\r\nFrom: a@x.example\r\n").text
        #expect(
            result.hasPrefix(
                "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n"
                    + "Content-Transfer-Encoding: quoted-printable\r\n\r\n<td>"))
    }

    @Test func `long fields are folded, and read as before`() throws {
        let many = (0..<200).map { "a\($0)@x.example" }
        let texts = [
            "To: " + many.joined(separator: ","), "To: " + many.joined(separator: ", "),
            "Subject: " + many.joined(separator: " \t "), "Subject: a " + many.joined() + " b",
            "Subject: =?UTF-8?B?" + String(repeating: "w6TDtsO8", count: 200) + "?=",
            "Subject: =?utf-8?Q?a?= " + many.joined() + " =?utf-8?Q?b?=",
        ].map { Array(($0 + "\r\n\r\n").utf8) }
        let repaired = texts.map { Repairing.accept($0).bytes }
        #expect(repaired.allSatisfy { Repairing.longestLine($0) <= 998 })
        #expect(try Repairing.python(repaired) == Repairing.python(texts))
    }

    @Test func `a script's message gets its labels, but not within a signed part`() {
        let part = "Content-Transfer-Encoding: 7bit\r\n\r\nsüß"
        let body = Self.mixed(part, "\r\nsignature", type: "signed")
        let (message, _) = MessageRepair.whole(
            [ByteBuffer(string: "Subject: süß\r\n" + body)], for: .labelled)
        #expect(String(buffer: message) == "Subject: =?utf-8?Q?s=C3=BC=C3=9F?=\r\n" + body)
    }

    @Test(arguments: [
        ("To", "Jö Ü <a@büro.example>", "=?utf-8?Q?J=C3=B6_=C3=9C?= <a@xn--bro-hoa.example>"),
        ("Cc", "Ü, J<a@x> (ü)", "=?utf-8?Q?=C3=9C=2C_J?= <a@x> (=?utf-8?Q?=C3=BC?=)"),
        ("Reply-To", "ü@büro.example", "ü@xn--bro-hoa.example"),
        ("Disposition-Notification-To", "a@büro.example", "a@xn--bro-hoa.example"),
        ("List-Post", "<mailto:a@büro.example?x=ü>", "<mailto:a@xn--bro-hoa.example?x=%C3%BC>"),
        ("List-Help", "<https://büro.example:8/ü>", "<https://xn--bro-hoa.example:8/%C3%BC>"),
        ("List-Id", "Ü <l.büro.example>", "=?utf-8?Q?=C3=9C?= <l.xn--bro-hoa.example>"),
        ("Message-ID", "<1@büro.example>", "<1@xn--bro-hoa.example>"),
        ("X-Link", "ü https://x.example/ü", "=?utf-8?Q?=C3=BC?= https://x.example/%C3%BC"),
        ("X-Owner", "a@büro.example", "a@xn--bro-hoa.example"),
        ("Subject", "a@ü.x", "=?utf-8?Q?a=40=C3=BC=2Ex?="),
    ]) func `no encoded word stands in an address or a URL, RFC 2047 §5`(
        name: String, value: String, expected: String
    ) {
        let lines = FieldWriter.field(name, Array(value.utf8), inASCII: true) ?? []
        #expect(String(decoding: lines, as: UTF8.self) == "\(name): \(expected)\r\n")
    }

    @Test func `a URL is cut only if it fits no line`() {
        for count in [980, 981] {
            let url = "<https://x.test/" + String(repeating: "x", count: count) + ">"
            let field = FieldWriter.field("List-Unsubscribe", Array(url.utf8), inASCII: true) ?? []
            #expect(field.filter { $0 > 0x20 } == Array("List-Unsubscribe:\(url)".utf8))
            #expect(Repairing.longestLine(field) <= 998)
            #expect(field.contains(url.utf8) == (count == 980))
        }
    }
}
