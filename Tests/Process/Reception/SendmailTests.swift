// SendmailTests.swift - the command lines, messages and aliases that sendmail takes.

import Foundation
import Testing

extension ProcessTests {
    @Suite("sendmail", .timeLimit(.minutes(5))) struct SendmailTests {
        /// The command lines of Debian's cron, cronie, PHP, git, mutt and scripts.
        @Test(arguments: [
            ("-FCronDaemon -i -B8BITMIME -oem ann", "RCPT TO:<ann>\nBDAT"),
            ("-FCronDaemon -i -odi -oem -oi -t -f cron", "From: \"CronDaemon\" <cron>\r\n"),
            ("-t -i -fweb@x.example", "<web@x.example> SMTPUTF8\nRCPT TO:<to@x.example>\n"),
            ("-i -f 'G <g@x.example>' a b,c", "RCPT TO:<a>\nRCPT TO:<b>\nRCPT TO:<c>\n"),
            (
                "-oem -oi -N 'delay, failure' -R hdrs -- -a",
                "HDRS\nRCPT TO:<-a> NOTIFY=FAILURE,DELAY"
            ),
            ("ann -tir '<>' -V 'a b'", "FROM:<> SMTPUTF8 ENVID=a+20b\nRCPT TO:<ann>\nRCPT"),
            ("-i -f a -F 'x\"\nBcc: y' ann", "From: \"x\\\"?Bcc: y\" <a>\r\n"),
        ])
        func `options of common programs are understood`(_ line: String, _ part: String) throws {
            let file = try SendmailRig().output(
                "sendmail \(line); cat *.mail", input: "To: to@x.example\n\n.\nend")
            #expect(file.contains(part))
            #expect(file.hasSuffix("\r\n\r\n.\r\nend\r\n"))
        }

        @Test(arguments: [
            ("", 64, "no recipients"), ("-t", 64, "no recipients"), ("a -f", 64, "needs a value"),
            ("-bd", 64, "-bd is not"), ("-q15m", 64, "-q15m is not"), ("-Z a", 64, "-Z is not"),
            ("-N never,delay a", 64, "-N takes"), ("a..@ b@@c", 65, "is not an address"),
        ])
        func `a wrong call stores nothing`(_ line: String, _ status: Int, _ words: String) throws {
            let rig = try SendmailRig()
            let ended = try rig.shell("sendmail \(line)", input: "Subject: x\n\n")
            #expect(ended.status == status)
            #expect(ended.errorText.contains(words))
            #expect(try rig.files().isEmpty)
        }

        @Test(arguments: ["cat", "sed 's/$/\\r/'", "iconv -t UTF-16", "sed '1iFrom a Mon Jan 1'"])
        func `recipients come from the header, and Bcc is removed`(_ filter: String) throws {
            let file = try SendmailRig().output(
                "\(filter) | sendmail -t; cat *.mail",
                input: "To: \"B, A\" <a>,\n b (c)\nBCC: d,\n e\nCc: none:;\n\nTo: f\n")
            #expect(file.contains("8\nRCPT TO:<a>\nRCPT TO:<b>\nRCPT TO:<d>\nRCPT TO:<e>\nBDAT"))
            #expect(
                file.hasSuffix("To: \"B, A\" <a>,\r\n b (c)\r\nCc: none:;\r\n\r\nTo: f\r\n"))
        }

        @Test(arguments: [
            "a@x, B <b@x", "a@x b@x", "<a@x><b@x>", "A <a@x> b@x", "a@x (c@x d@x) B b@x",
            "c@x <a@x>, \"c@x d@x\" <b@x>",
        ])
        func `a missing comma loses no recipient, and a name adds none`(_ list: String) throws {
            #expect(try SendmailRig().output("sendmail -bv '\(list)'") == "a@x\nb@x\n")
        }

        @Test func `a resent message has only its new recipients, and ends at a dot`() throws {
            let file = try SendmailRig().output(
                "sendmail -t; cat *.mail", input: "Resent-To: new\nTo: old\n\n..\n.\nrest\n")
            #expect(file.contains("8\nRCPT TO:<new>\nBDAT"))
            #expect(file.hasSuffix("\r\n\r\n..\r\n"))
        }

        @Test(arguments: ["\n", "\r\n"])
        func `an SMTP session stores complete messages only`(_ end: String) throws {
            let rig = try SendmailRig(aliases: "root: ann")
            let start = "MAIL FROM:<a>\nRCPT TO:<root>\nDATA\nSubject: x\n\n..y\n"
            let replies = try rig.output(
                "sendmail -bs", input: "HELO h\n\(start).\n\(start)".replacing("\n", with: end))
            #expect(replies.ranges(of: "250 2.0.0 Ok id=").count == 1)
            #expect(
                try rig.output("cat *")
                    == "MAIL FROM:<a> SMTPUTF8\nRCPT TO:<ann> ORCPT=rfc822;root\n"
                    + "BDAT 18 LAST\nSubject: x\r\n\r\n.y\r\n"
            )
        }

        @Test(arguments: [
            ("ROOT+x@localhost", "a@x.example b@x.example", ""),
            ("root@x.example", "root@x.example", ""), ("-n root", "root", ""),
            ("copy", "copy root", ""), ("ping", "ping", "loop at ping"),
            ("pipe", "pipe", "aliases:7: |/bin/cat a,b is refused"),
            ("file", "c", ""), ("list", "d e", "aliases loop"),
            ("lost", "f lost", "none does not exist"), ("n1", "n101", ""),
            ("n0", "n100", "exceed 100 levels"),
        ])
        func `aliases are expanded`(_ name: String, _ targets: String, _ warning: String) throws {
            let aliases = """
                \u{FEFF}# comment
                Root: a@x.example, # Ann\r
                \t"B, B" <b@x.example>
                copy: copy, \\root
                ping: pong
                pong: ping
                pipe: "|/bin/cat a,b"
                file: /dev/null, c
                list: :include:$DIR/list
                lost: f, :include:$DIR/none

                """
            let rig = try SendmailRig(
                aliases: aliases + (0...100).map { "n\($0): n\($0 + 1)\n" }.joined())
            try rig.relay.folder.write("list", "d\n e\n:include:\(rig.relay.folder.path)/list\n")
            let ended = try rig.shell("sendmail -bv \(name)")
            #expect(ended.outputText.split(separator: "\n") == targets.split(separator: " "))
            #expect(warning.isEmpty ? ended.errors.isEmpty : ended.errorText.contains(warning))
        }

        @Test func `root at the host name is a local address`() throws {
            let rig = try SendmailRig()
            try rig.output(
                "sendmail root@relay root@relay.posthouse.example root@x.example", input: "x")
            try rig.relay.start()
            #expect(
                try rig.sink.wait(for: 1)[0].recipients == ["root@l.example", "root@x.example"])
        }

        @Test func `newaliases names each faulty line`() throws {
            let ended = try SendmailRig(aliases: "a: b\nA: c\nno colon\nd: |e\n").shell(
                "newaliases")
            #expect(ended.status == 0)
            #expect(ended.outputText.hasSuffix(": 2 aliases\n"))
            for line in 2...4 { #expect(ended.errorText.contains("aliases:\(line): ")) }
        }
    }
}
