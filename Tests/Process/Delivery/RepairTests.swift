// RepairTests.swift - what is signed is what arrives, by every way in.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Repairs before signing", .timeLimit(.minutes(5))) struct RepairTests {
        private static let line = String(repeating: "<td>tea</td>", count: 100)

        private static func post(_ body: String, to relay: Relay) throws -> String {
            let connection = try Connection(port: relay.adminPort)
            try connection.send(
                "POST /v1/messages HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                    + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)")
            return try connection.line() ?? ""
        }

        @Test func `repaired mail has short lines, its whole text and a valid signature`() throws {
            let rig = try SigningRig()
            rig.publish(try rig.make())
            let relay = try Relay(rig.settings())
            let flawed = "From: Tea, Ltd. <a@client.example>\r\nSubject: s\r\n\(Self.line)\r\n"
            // The long line comes after several blocks have gone to the disk.
            let large = MailClient.message("large", bytes: 400_000) + Self.line + "\r\n"
            _ = try rig.pass(large, by: relay)
            let client = try MailClient(port: relay.port)
            _ = try client.command("MAIL FROM:<a@client.example>")
            _ = try client.command("RCPT TO:<b@dest.example>")
            try client.connection.send("BDAT \(flawed.utf8.count) LAST\r\n\(flawed)")
            #expect(try client.reply().code == 250)
            _ = try relay.command("send", "-f", "a@client.example", "b@dest.example", input: flawed)
            let request = """
                {"from": "a@client.example", "to": ["b@dest.example"], \
                "message": "\(flawed.replacing("\r\n", with: "\\n"))"}
                """
            #expect(try Self.post(request, to: relay).contains(" 202 "))
            let arrived = try rig.sink.wait(for: 4, seconds: 60)
            for (place, arrival) in arrived.enumerated() {
                let text = place == 0 ? large.components(separatedBy: "\r\n\r\n")[1] : Self.line
                #expect(arrival.content.utf8.split(separator: 10).allSatisfy { $0.count < 100 })
                #expect(arrival.content.replacingOccurrences(of: "=\r\n", with: "").contains(text))
                #expect(place == 0 || arrival.header("From") == "\"Tea, Ltd.\" <a@client.example>")
            }
            #expect(try rig.objections(to: arrived.map(\.content)) == [])
            #expect(
                relay.waitForLog("\"repaired\":\"missing empty line, unquoted name, line longer"))
            let signed = "DKIM-Signature: v=1\r\n" + flawed
            #expect(try rig.pass(signed, by: relay).content.hasSuffix(signed))
            #expect(relay.waitForLog("\"unrepaired\":", "998 bytes: the sender has signed it"))
        }

        @Test func `each member of the JSON form is honoured or refused`() throws {
            let sink = try Sink()
            let relay = try Relay(RelaySettings(sinkPort: sink.port))
            func post(_ members: String) throws -> String {
                let from = #""from": "[Tea] Ltd, \"X\" <a@büro.example>", "to": ["b@dest.example"]"#
                return try Self.post("{\(from), \"text\": \"Hi\", \(members)}", to: relay)
            }
            for headers in [
                #""Bcc": "c@dest..example""#, #""Bcc": "c dest.example""#, #""Resent-Bcc": "c@x""#,
                #""Reply-To": "ü@x.example""#,
            ] {
                #expect(try post("\"headers\": {\(headers)}").contains(" 400 "), "\(headers)")
            }
            let headers = #"{"BCC": "Lee, C <c@dest.example>", "Reply-To": "d@büro.example"}"#
            #expect(
                try post(#""html": "", "message": "", "headers": "# + headers).contains(" 202 "))
            let arrival = try sink.wait(for: 1)[0]
            #expect(arrival.recipients == ["b@dest.example", "c@dest.example"])
            #expect(arrival.header("From") == #""[Tea] Ltd, \"X\"" <a@xn--bro-hoa.example>"#)
            #expect(arrival.header("Reply-To") == "d@xn--bro-hoa.example")
            #expect(arrival.header("Content-Type") == "text/plain; charset=utf-8")
            #expect(!arrival.content.contains("c@dest.example"))
            #expect(try post(#""headers": [], "meta": []"#).contains(" 202 "))
        }

        @Test func `a mistyped address costs only that recipient, and is reported`() throws {
            let rig = try SendmailRig()
            let ended = try rig.shell(
                "sendmail -t -f jo 'c@@x'",
                input: "To: Lee, Ä <a@büro.example>\nBcc: b@x..example,\nd@x.example\n\nHi\n")
            #expect(ended.status == 0 && ended.errorText.contains("\"b@x..example\" is not an"))
            try rig.relay.start()
            let arrivals = try rig.sink.wait(for: 2)
            let mail = try #require(arrivals.first { !$0.from.isEmpty })
            #expect(mail.recipients == ["a@xn--bro-hoa.example", "d@x.example"])
            #expect(mail.header("To") == "=?utf-8?Q?Lee=2C_=C3=84?= <a@xn--bro-hoa.example>")
            #expect(!mail.content.contains("d@x.example"))
            let report = try #require(arrivals.first { $0.recipients == ["jo@l.example"] })
            for text in ["rfc822; b@x..example", "rfc822; c@@x", "Status: 5.1.3"] {
                #expect(report.content.contains(text))
            }
        }
    }
}
