// DateReaderTests.swift - the time and the subject that the header scanner finds.

import Primitives
import SMTP
import Testing

private func scan(_ header: String) -> HeaderScanner {
    var scanner = HeaderScanner()
    for byte in (header + "\r\n\r\n").utf8 { [byte].withUnsafeBytes { scanner.scan($0) } }
    return scanner
}

@Suite("Date and Subject")
struct DateReaderTests {
    @Test(arguments: [
        "Tue, 29 Feb 2028 17:04:00 +0000", "29 feb 2028 17:04 GMT", "29 Feb 28 17:04:00",
        "Tue, 29 Feb 2028 22:34:00 +0530 (IST)", "Tue,\r\n 29 Feb 2028\r\n 13:34:00 -0330",
        "Wed, 01 Mar 2028 06:04:00 +1300", "29 Feb 2028 09:04:00 PST", "29-Feb-2028 13:04 EDT",
        "Tue, 29 Feb 2028 17:04 (12 -0100)",
    ])
    func `all forms give the same time`(value: String) {
        let date = scan("To: jo\r\nDate: \(value)\r\nX: 1 +0100\r\nDate: 1 Jan 2001 00:00").date
        #expect(date?.rfc3339 == "2028-02-29T17:04:00.000Z")
    }

    @Test func `it reads what the relay writes`() {
        for day in stride(from: Int64(0), to: 50_000, by: 37) {
            let time = WallTime(milliseconds: day * 86_401_000)
            #expect(scan("Date: \(time.rfc5322)").date == time)
        }
    }

    @Test(arguments: ["", "yesterday", "29 Feb 2028", "2028-02-29 17:04:00"])
    func `other text is no time`(value: String) {
        #expect(scan("Date: \(value)\r\nX: 1 2 3").date == nil)
    }

    @Test func `the hash covers the subject, but not its folding`() {
        let hash = scan("Subject: Order 1\r\nX: 1").subjectHash
        #expect(scan("X: 2\r\nsubject: Order\r\n 1").subjectHash == hash)
        #expect(scan("Subject: Order 2\r\nX: 1").subjectHash != hash)
    }
}
