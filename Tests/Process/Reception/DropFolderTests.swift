// DropFolderTests.swift - mail on its way from sendmail into the queue.

import Foundation
import Testing

extension ProcessTests {
    @Suite("The drop folder", .timeLimit(.minutes(5))) struct DropFolderTests {
        @Test func `mail waits for the relay, and keeps its DSN options`() throws {
            let rig = try SendmailRig()
            let mode = try rig.output(
                "umask 777; sendmail -f jo -F Jö -N success -V v1 ann; stat -c %a *", input: "text")
            #expect(mode == "640\n")
            try rig.relay.start()
            let arrivals = try rig.sink.wait(for: 2)
            #expect(arrivals.map(\.recipients) == [["ann@l.example"], ["jo@l.example"]])
            #expect(arrivals[0].header("From")?.hasSuffix("?= <jo@l.example>") == true)
            #expect(arrivals[0].content.contains("\r\n\r\ntext"))
            #expect(arrivals[1].content.lowercased().contains("original-envelope-id: v1"))
            #expect(
                try eventually(within: 10) { try rig.output("mailq") == "Mail queue is empty\n" })
        }

        @Test func `a file stays while the queue refuses mail, and mailq shows both`() throws {
            let rig = try SendmailRig(settings: "max_queued_messages = 1")
            rig.sink.use { stage, _ in stage == .rcpt ? .reply("450 4.2.0 later") : nil }
            try rig.relay.start()
            try rig.output("sendmail first")
            #expect(rig.relay.waitForLog("the queue is full"))
            try rig.output("sendmail second")
            #expect(rig.relay.waitForLog("mail waits in the drop folder"))
            let listing = try rig.output("mailq")
            #expect(listing.contains(" first@l.example\n") && listing.contains(" second\n"))
            #expect(listing.hasSuffix("Kbytes in 2 Requests.\n"))
            rig.sink.use { _, _ in nil }
            try rig.output("sendmail -q")
            #expect(try rig.sink.wait(for: 2).last?.recipients == ["second@l.example"])
            try rig.relay.stop()
            let down = try rig.shell("sendmail third; mailq")
            #expect(down.status == 69)
            #expect(down.outputText.hasSuffix(" third\n\n"))
        }

        @Test func `mail over a limit is reported and kept`() throws {
            let rig = try SendmailRig(
                settings: "max_message = \"1KB\"\nmax_recipients = 100\nmax_received = 10")
            for over in 0...1 {
                try rig.output("sendmail a", input: String(repeating: "x", count: 996 + over))
                try rig.output("sendmail $(seq \(100 + over))")
                try rig.output(
                    "sendmail a", input: String(repeating: "Received: x\n", count: 10 + over))
            }
            try rig.relay.start()
            let reports = try rig.sink.wait(for: 6).filter(\.from.isEmpty)
            #expect(reports.count == 3)
            for status in ["5.3.4", "5.5.3", "5.4.6"] {
                #expect(reports.contains { $0.content.contains("Status: \(status)") })
            }
            #expect(try eventually(within: 10) { try rig.files(".refused").count == 3 })
            #expect(try rig.output("mailq").ranges(of: "(refused").count == 3)
        }

        @Test func `links, FIFOs and partial files are not sent and hold nothing up`() throws {
            let rig = try SendmailRig()
            try rig.output(
                """
                sendmail wrong; mv *.mail ../one; cp ../one ../two
                ln -s ../one 0a.mail; ln ../two 0b.mail; mkfifo 0c.mail; mkdir 0d.mail
                head -c -1 ../one >0e.mail; sed '1s/$/ ENVID=a\\rb/' ../one >0f.mail
                cp ../one new.tmp; touch -d '25 hours ago' old.tmp; sendmail right
                """)
            try rig.relay.start()
            #expect(try eventually(within: 20) { try rig.files(".mail").isEmpty })
            #expect(try rig.files() == "abcdef".map { "0\($0).refused" } + ["new.tmp"])
            #expect(try rig.sink.wait(for: 1).map(\.recipients) == [["right@l.example"]])
            #expect(rig.relay.waitForLog("message in the drop folder refused", "0c.refused"))
        }

        @Test func `a failed write is a temporary failure and leaves no file`() throws {
            let rig = try SendmailRig()
            let ended = try rig.shell("trap '' XFSZ; ulimit -f 1; seq 1000 | sendmail ann")
            #expect(ended.status == 75)
            #expect(ended.errorText.contains("send again"))
            #expect(try rig.files().isEmpty)
        }
    }
}
