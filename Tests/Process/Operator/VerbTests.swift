// VerbTests.swift - an operator stops mail that is about to leave, by the real program.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Operators' verbs", .timeLimit(.minutes(2))) struct VerbTests {
        @Test func `a wrong mailing stops at once, but for what a host is being sent`() throws {
            let isFree = Shared(false)
            let sink = try Sink { stage, _ in
                if stage == .dot { _ = isFree.wait(seconds: 60) { $0 ? true : nil } }
                return nil
            }
            var settings = RelaySettings(sinkPort: sink.port)
            settings.delivery = "connections_per_destination = 1"
            let relay = try Relay(settings)
            let client = try MailClient(port: relay.port)
            for number in 0..<5 {
                let text = MailClient.message("m\(number)")
                #expect(try client.send(to: ["r\(number)@dest.example"], text).code == 250)
            }
            let isSending = sink.commands.wait(seconds: 20) { all -> Bool? in
                all.joined().contains { $0.hasPrefix("DATA") } ? true : nil
            }
            #expect(isSending == true)
            let dropped = try relay.command("queue", "drop", "--domain", "dest.example", "--yes")
            #expect(
                dropped.outputText
                    == "matched 5, dropped 4, 1 in flight\n5 recipients of 5 messages\n",
                "\(dropped.errorText)")
            for number in 1..<5 {
                #expect(
                    relay.waitForLog("\"delivery ended\"", "\"dropped\"", "r\(number)@dest.example")
                )
            }
            isFree.with { $0 = true }
            #expect(try eventually(within: 10) { try relay.queued() == 0 })
            #expect(sink.accepted.count == 1)
        }
    }
}
