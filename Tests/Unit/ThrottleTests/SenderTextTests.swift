import SMTP
import Settings
import Testing
import Throttle

@Suite("Replies that repeat a sender's text")
struct SenderTextTests {
    private static let listed = "554 Client host [192.0.2.1] blocked using zen.spamhaus.org"
    private let directory = ProviderDirectory(Settings())

    @Test(arguments: [
        ("550 5.1.1 <> your ip is banned <@b.example>: User unknown", "\"> your ip is banned <\""),
        ("550 5.1.1 unknown user: \"too many connections\"", "\"too many connections\""),
        ("550 5.1.1 <your ip is bann...> User unknown", "\"your ip is banned for ever\""),
        ("550 5.1.1 <tss04>... User unknown", "\"t\\ss04\""),
        ("550 User unknown", "user"), ("550 No such user", "no.such.user"),
    ])
    func `an unknown recipient is just that`(reply: String, local: String) {
        let found = self.directory.judge(reply, to: local + "@b.example")
        #expect(found.summary == "bad_mailbox recipient nothing")
    }

    @Test(arguments: [
        ("550 No such user tss04", "tss04@b.example"),
        ("550 No such user your ip is banned", "your-ip-is-banned@b.example"),
    ])
    func `a bare local part fails its recipient and steers nothing`(reply: String, to: String) {
        #expect(self.directory.judge(reply, to: to).summary == "bad_mailbox message nothing")
    }

    @Test func `a domain that is named like a block list is none`() {
        let reply = "550 Mail rejected by rbl.evil.example"
        #expect(self.directory.judge(reply, to: "jo@b.example").steers)
        #expect(!self.directory.judge(reply, to: "jo@rbl.evil.example").steers)
    }

    @Test func `a block whose words are also the sender's only defers`() {
        let found = self.directory.judge("550 Your IP is banned", to: "banned@b.example")
        #expect(found.summary == "reputation_block message defer" && found.rule == Judgement.doubt)
    }

    @Test func `two readings that slow the provider by different rules do not agree`() {
        let reply = "421 Messages to messages 4.7.28 deferred due to excessive volume"
        #expect(!self.directory.judge(reply, to: "\"messages 4.7.28\"@b.example").steers)
    }

    @Test func `a sender cannot delete words to blame the recipient`() {
        let found = self.directory.judge(
            "550 Sender address rejected: User unknown", from: "sender.address.rejected@e.example",
            to: "jo@b.example")
        #expect(!found.suppresses)
    }

    @Test(arguments: [
        "no-reply@shop.example", "mail@relay.example", "192.0.2.1@shop.example",
        "support@shop.example", "postmaster@shop.example",
    ])
    func `usual senders and our own names hide no reaction`(sender: String) {
        for reply in [
            Self.listed, "550 192.0.2.1 is banned", "550 No PTR record for relay.example",
            "421 4.7.28 Unusual rate of mail from your IP, see https://support.google.com/mail/a",
            "452 Throttled - https://postmaster.comcast.net/smtp-error-codes.php#RL000010",
        ] {
            let found = self.directory.judge(reply, from: sender, to: "jo@comcast.net")
            #expect(
                found.steers && found == self.directory.judge(reply, at: .recipient), "\(reply)")
        }
    }

    @Test(arguments: [
        ("550 Subject not allowed: your IP is banned", "Subject: your IP\r\n is banned\r\n\r\n"),
        ("550 Bad subject TSS04", "To: jo\r\nSubject: TSS04\r\n\r\n"),
        ("550 Duplicate <> too many connections <@x>", "Message-ID: <> too many connections <@x>"),
        ("550 We take no \"a \" tss04 b.exe\"", ""), ("550 We take no 'user unknown'", ""),
        ("550 Bad subject: no such user", "Subject: no such user\r\n\r\n"),
    ])
    func `text of the message steers and suppresses nothing`(reply: String, header: String) {
        let unmasked = self.directory.judge(reply, at: .data)
        let found = self.directory.judge(reply, to: "jo@b.example", header: header)
        #expect(unmasked.steers || unmasked.suppresses)
        #expect(!found.steers && !found.suppresses)
    }

    @Test func `the reply of a host that was asked about an address steers nothing`() {
        let reply = "450 <jo@e.example>: unverified address: host mx.e.example said: 421 [TSS04]"
        #expect(self.directory.judge(reply, at: .recipient).steers)
        #expect(!self.directory.judge(reply, to: "jo@e.example").steers)
    }

    @Test(arguments: [
        ("<JO@B.example>", true), ("jo@b.example...", true), ("", true), ("<jo>", true),
        ("<ann@shop.example>", false), ("<mary.jo@b.example>", false), ("<jo@c.example>", false),
        ("<jo@b.example.org>", false), ("<gone@b.example>", false),
    ])
    func `only a reply about this very address suppresses it`(named: String, counts: Bool) {
        let found = self.directory.judge("550 5.1.1 \(named) User unknown", to: "jo@b.example")
        #expect(found.replyClass == .badMailbox && found.suppresses == counts)
    }

    @Test func `an operator's pattern does not match inside the sender's text`() throws {
        let rule =
            "[[provider]]\nname = \"*\"\non = [{ reply = \"over budget\", do = \"pause 1h\" }]"
        let directory = ProviderDirectory(try settings(rule))
        #expect(directory.judge("550 <jo@b.example> over budget", to: "jo@b.example").steers)
        let to = "\"> over budget <\"@b.example"
        #expect(!directory.judge("550 <> over budget <@b.example> unknown", to: to).steers)
    }

    @Test(arguments: ["a ", "a@", "<a ", "a@a..", "a@a\""])
    func `a reply full of repetitions is masked whole`(piece: String) {
        let address = String(repeating: piece, count: 60) + "tss04@b.example"
        let reply = "550 " + String(repeating: piece, count: 300) + address
        #expect(!self.directory.judge(reply, from: address, to: address).steers)
    }

    @Test func `a reply and a header are read up to their limits`() {
        let chosen = SenderText(sender: "", recipients: [])
        let bytes = MaskedReply.Limit.replyBytes
        let long = Reply(550, nil, String(repeating: "a", count: bytes + 1))
        #expect(MaskedReply(long, hiding: chosen).strict.lines[0].utf8.count == bytes)
        for (extra, isMasked) in [(0, true), (1, false)] {
            let blanks = String(repeating: " ", count: SenderText.Limit.headerBytes - 13 + extra)
            let header = "Subject:\(blanks)tss04"
            #expect(self.directory.judge("550 tss04", to: "j@b", header: header).steers != isMasked)
        }
    }
}
