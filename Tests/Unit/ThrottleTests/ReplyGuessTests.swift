import SMTP
import Settings
import Testing
import Throttle

@Suite("Guessing the class of a reply")
struct ReplyGuessTests {
    private let directory = ProviderDirectory(Settings())

    @Test(arguments: [
        ("550 Uzivatel neexistuje", "bad_mailbox"),
        ("550 Mailbox has been removed", "inactive_mailbox"),
        ("550 Mailbox overflow", "mailbox_full"),
        ("552 Mensagem muito grande", "message_too_large"),
        ("550 Offensive language in message", "spam_content"),
        ("550 Fake sender", "policy_auth"),
        ("554 Su servidor ha sido rechazado", "reputation_block"),
        ("451 Burst cap in force", "rate_limited"),
        ("554 Forwarding to outside domains is forbidden", "relay_denied"),
        ("554 Mailschleife erkannt", "loop"),
        ("554 System overloaded", "temporary"),
    ])
    func `a guess gives a class, and no action or alert`(reply: String, expected: String) {
        let found = self.directory.judge(reply)
        #expect(found.rule == "guess" && found.summary == "\(expected) message nothing")
    }

    @Test func `a complaint about the subject slows nothing`() {
        let found = self.directory.judge("550 5.7.1 These words in subject are too often junk")
        #expect(found.action == .nothing)
    }

    @Test(arguments: [
        ("550 Mailbox was never created", "bad_mailbox"),
        ("550 Mailbox was never activated", "inactive_mailbox"),
        ("550 Your network is not trusted", "reputation_block"),
    ])
    func `a negation turns a topic into its opposite`(reply: String, expected: String) {
        #expect(self.directory.judge(reply).replyClass.label == expected)
    }

    @Test(arguments: ["554 Transaction failed", "550 Requested action not taken", "451 Oops"])
    func `without evidence nothing is guessed`(reply: String) {
        #expect(self.directory.judge(reply).rule == "none")
    }

    @Test func `a guessed bad mailbox lacks the scope that suppression needs`() {
        let found = self.directory.judge("550 Uzivatel neexistuje", at: .recipient)
        #expect(found.summary == "bad_mailbox message nothing")
    }

    @Test func `a provider's rule can confirm or replace a guess`() throws {
        let directory = ProviderDirectory(
            try settings(
                """
                [[provider]]
                name = "*"
                on = [
                  { reply = "neexistuje", do = "nothing", class = "bad_mailbox" },
                  { reply = "Offensive", do = "slower" },
                ]
                """))
        #expect(
            directory.judge("550 Uzivatel neexistuje").summary == "bad_mailbox recipient nothing")
        #expect(directory.judge("550 Offensive language").summary == "rate_limited source slower")
    }

    @Test(arguments: [ReplyStage.connect, .mail])
    func `before RCPT no guess is about a mailbox`(stage: ReplyStage) {
        let found = self.directory.judge("550 Uzivatel neexistuje", at: stage)
        #expect(found.replyClass != .badMailbox && !found.alerts)
    }

    @Test(arguments: [
        "550 Mailbox unavailable for your network", "550 Mailbox disabled for your host",
        "550 5.1.1 No such user for hosts like 192.0.2.1, you are barred",
        "550 Destinatario desconocido, IP bloqueada", "550 User has blocked this address",
        "550 5.1.1 Recipient not found: your server is not welcome",
        "550 Sorry, no access for this user", "550 No valid recipients, you are blocked",
    ])
    func `a reply that blames us never ends a mailbox`(reply: String) {
        #expect(![.badMailbox, .inactiveMailbox].contains(self.directory.judge(reply).replyClass))
    }
}
