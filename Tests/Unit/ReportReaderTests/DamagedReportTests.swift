// DamagedReportTests.swift - reports that were saved, cut, nested or blown up.

import ReportReader
import SMTP
import Testing

@Suite("Damaged and huge reports")
struct DamagedReportTests {
    private typealias Limit = ReportReading.Limit

    @Test(arguments: [Sample.status(), Sample.text("ann@example.org: 550 5.1.1 Kein Empfänger")])
    func `line ends, an mbox line and UTF-16 change nothing`(message: String) {
        let little = message.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        let big = message.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }
        let texts = [
            message.replacing("\n", with: "\r\n"), message.replacing("\n", with: "\r"),
            "From MAILER-DAEMON Mon Jan  5 03:10:00 2026\n" + message, "\u{FEFF}\n" + message,
        ]
        #expect(read(message).addresses == ["ann@example.org"])
        for bytes in texts.map({ Array($0.utf8) }) + [
            [0xFF, 0xFE] + little, [0xFE, 0xFF] + big, little + [0],
        ] {
            #expect(ReportReading(bytes) == read(message))
        }
    }

    @Test(arguments: ["outer", "inner"])
    func `a report within the returned message does not count`(boundary: String) {
        let delay = "Final-Recipient: rfc822; bob@example.org\nAction: delayed\nStatus: 4.4.1"
        let inner = "Received: by mx\n" + Sample.status(boundary: boundary)
        let quoting = Sample.mail(subject: "Warning", "bob@example.org: timeout\n\n" + inner)
        // The boundary before the returned message is damaged.
        let joined = Sample.status(delay, returning: inner).replacing(
            "--outer\nContent-Type: message/rfc822\n\nReceived: by mx\n",
            with: "-\n\nReceived: by mx\n")
        for message in [Sample.status(delay, returning: inner), quoting, joined] {
            let reading = read(message)
            #expect(reading.kind == .delayed && reading.addresses == ["bob@example.org"])
            #expect(reading.returned("x-mark").isEmpty)
        }
    }

    @Test func `status fields are found without a valid boundary`() {
        let reading = read(Sample.status().replacing("boundary=outer", with: "boundary=other"))
        #expect(reading.badMailboxes == ["ann@example.org"] && !reading.isStandard)
        #expect(reading.returned("x-mark") == ["abc def"])
    }

    @Test func `a report without a recipient still gives its reason`() {
        let fields = "Action: failed\nStatus: 5.1.1\nDiagnostic-Code: smtp; 550 User unknown"
        let reading = read(Sample.status(fields))
        let said = reading.about("ann@example.org")
        #expect(reading.kind == .failed && reading.recipients.isEmpty)
        #expect(said?.replyCode == 550 && said?.isBadMailbox == false)
    }

    @Test func `only the start of 50 MB is read`() {
        let bytes =
            Array(Sample.status().utf8.dropLast(10)) + [UInt8](repeating: 0x78, count: 50 << 20)
        #expect(ReportReading(bytes) == read(Sample.status()))
    }

    @Test(arguments: [0, 1])
    func `the limit of the message`(excess: Int) {
        let fields = "Final-Recipient: rfc822; ann@example.org\nAction: failed"
        func message(_ padding: Int) -> String {
            let parts = [
                ("image/png", String(repeating: "x", count: padding)),
                ("message/delivery-status", fields),
            ]
            return String(Sample.multipart(parts).dropLast("\n--outer--\n".count))
        }
        let reading = read(message(Limit.messageBytes - message(0).utf8.count + excess))
        #expect(reading.isStandard == (excess == 0))
    }

    @Test(arguments: [(19, true), (20, false), (1000, false)])
    func `parts are read 20 levels deep`(levels: Int, isRead: Bool) {
        let nest = (0..<levels).map {
            "Content-Type: multipart/mixed; boundary=n\($0)\n\n--n\($0)\n"
        }
        #expect(read(nest.joined() + Sample.status()).isStandard == isRead)
    }

    @Test(arguments: [0, 1])
    func `the limits of parts, recipients, text and reasons`(excess: Int) {
        let images = Array(repeating: ("image/png", "x"), count: MessageParts.partsMax - 1 + excess)
        let last = ("message/delivery-status", Sample.unknownUser)
        #expect(read(Sample.multipart(images + [last])).isStandard == (excess == 0))

        let groups = (0..<Limit.recipients + excess).map {
            "Final-Recipient: rfc822;\($0)@example.org\nAction: failed\n"
        }
        #expect(
            read(Sample.status(groups.joined(separator: "\n"))).recipients.count == Limit.recipients
        )

        let gap = String(repeating: "\n", count: Limit.statusLines - 3 + excess)
        #expect(read(Sample.status(gap + "Action: failed")).isStandard == (excess == 0))

        let line = "\nbob@example.org\n"
        let padding = String(repeating: "x", count: Limit.textBytes - line.count + excess)
        #expect(read(Sample.mail(padding + line)).recipients.count == 1 - excess)

        let reason = String(repeating: "x", count: Limit.diagnosticBytes + excess)
        let reading = read(Sample.failure(status: "5.0.0", reason))
        #expect(reading.recipients.map(\.diagnostic.utf8.count) == [Limit.diagnosticBytes])
    }
}
