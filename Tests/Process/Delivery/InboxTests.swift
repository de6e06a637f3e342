// InboxTests.swift - a customer's file in posthouse.d brings mail into a Maildir.

import Foundation
import Testing

extension ProcessTests {
    @Suite("A local inbox", .timeLimit(.minutes(5))) struct InboxTests {
        @Test func `after a reload, existing mailboxes receive and others are refused`() throws {
            let relay = try Relay(RelaySettings())
            let (files, root) = (FileManager.default, relay.folder.path)
            let create = { (name: String) in
                try files.createDirectory(
                    atPath: "\(root)/\(name)", withIntermediateDirectories: true)
            }
            let inbox = { (user: String) in
                try files.contentsOfDirectory(atPath: "\(root)/mail/\(user)/new").map {
                    try String(contentsOfFile: "\(root)/mail/\(user)/new/\($0)", encoding: .utf8)
                }.joined()
            }
            try ["posthouse.d", "mail/ann/new"].forEach(create)
            try relay.folder.write(
                "posthouse.d/shop.toml",
                """
                relay.remove = ["X-Originating-IP"]
                [[route]]
                domains = ["shop.example"]
                via = "maildir:\(root)/mail/{user}"
                """)
            relay.process?.signal(SIGHUP)
            #expect(relay.waitForLog("settings reloaded"))
            let client = try MailClient(port: relay.port)
            #expect(try client.command("MAIL FROM:<ann@shop.example>").code == 250)
            for user in ["bob", "\"..\"", "ann/new"] {
                #expect(try client.command("RCPT TO:<\(user)@shop.example>").code == 550)
            }
            try create("mail/bob")
            #expect(try client.command("RCPT TO:<bob@shop.example> NOTIFY=SUCCESS").code == 250)
            #expect(try client.command("DATA").code == 354)
            #expect(try client.command("X-Originating-IP: [192.0.2.9]\r\n\r\nHi.\r\n.").code == 250)
            let isReported = try eventually(within: 10) {
                try inbox("ann").contains("\nAction: delivered\n")
            }
            #expect(isReported)
            let text = try inbox("bob")
            #expect(
                text.hasPrefix("Return-Path: <ann@shop.example>\nDelivered-To: bob@shop.example\n"))
            #expect(text.hasSuffix("\n\nHi.\n") && !text.contains("192.0.2.9"))
            #expect(try relay.stop().status == 0)
        }
    }
}
