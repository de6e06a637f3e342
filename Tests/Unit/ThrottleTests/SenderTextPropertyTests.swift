import Foundation
import Primitives
import SMTP
import Settings
import TestSupport
import Testing
import Throttle

@Suite("Replies that repeat generated addresses")
struct SenderTextPropertyTests {
    private static let rounds = Campaign.fuzzRounds(500)
    private static let phrases = [
        "your ip is blocked", "TSS04", "listed at zen.spamhaus.org", "too many connections",
        "rate limit exceeded", "no PTR record", "4.7.28", "greylisted", "SPF fail", "user unknown",
        "max messages per connection", "198.51.100.7 banned", "yöur ïp is blöcked", "mailbox full",
        "https://spamhaus.org/x", "Recipient address rejected", "sender address rejected", "S3150",
    ]
    private static let marks = [
        " ", " ", ">", "<", "> ", " <", "\"", "\\", "@", ":", ",", "(", "'",
    ]
    private static let domains = [
        "big.example", "rbl.blacklist.example", "xn--spamhaus-x2a.example", "[198.51.100.7]",
    ]
    /// "%" stands for the address.
    private static let refusals = [
        "550 5.1.1 <%>: Recipient address rejected: User unknown in virtual mailbox table",
        "550 5.1.1 <%>... User unknown", "550 No such user here: <%>",
        "552 5.2.2 <%> Mailbox is full", "450 4.2.0 <%>: Recipient address rejected: Greylisted",
        "554 5.7.1 <%>: Relay access denied", "451 4.3.0 <%>: Temporary lookup failure",
        "421 4.7.1 Messages to <%> deferred due to excessive volume",
    ]
    private static let blocks = [
        "554 5.7.1 <%>: Client host [192.0.2.1] blocked using zen.spamhaus.org",
        "550 Mail for <%> is refused: your IP is blocked", "421 <%>: Too many connections",
    ]
    private let directory = ProviderDirectory(Settings())

    private struct Address {
        /// Without quotes and escapes.
        var local = ""
        var domain: String

        init(_ dice: inout Generator) {
            func pick(_ list: [String]) -> String { list[dice.below(list.count)] }
            self.domain = pick(SenderTextPropertyTests.domains)
            for _ in 0...dice.below(3) {
                self.local += pick(SenderTextPropertyTests.marks)
                self.local += pick(SenderTextPropertyTests.phrases)
            }
            if dice.chance(permille: 500) { self.local += pick(SenderTextPropertyTests.marks) }
        }

        var quoted: String {
            "\"" + self.local.map { "\"\\".contains($0) ? "\\\($0)" : "\($0)" }.joined()
                + "\"@\(self.domain)"
        }

        /// The whole address, as some host might write it.
        func echo(_ dice: inout Generator) -> String {
            let bare = "\(self.local)@\(self.domain)"
            switch dice.below(8) {
            case 0: return self.quoted
            case 1: return self.quoted.filter { $0 != "\"" }
            case 2: return String(bare.map { $0.isASCII ? Character($0.uppercased()) : $0 })
            case 3: return bare.lowercased()
            case 4: return Xtext.encode(self.quoted)
            case 5: return String(bare.map { $0.isASCII ? $0 : "?" })
            case 6: return bare.replacing("xn--spamhaus-x2a", with: "spamhaüus")
            case _: return bare
            }
        }

        /// Its start, or its local part alone.
        func part(_ dice: inout Generator) -> String {
            guard dice.chance(permille: 700) else { return self.local }
            return String(self.local.prefix(1 + dice.below(self.local.count)))
        }
    }

    private func each(_ templates: [String], _ body: (String, Address, inout Generator) -> Void) {
        for seed in 0..<Self.rounds {
            var dice = Generator(seed: UInt64(seed))
            body(templates[dice.below(templates.count)], Address(&dice), &dice)
        }
    }

    private func plain(_ template: String) -> Judgement {
        self.directory.judge(template.replacing("%", with: "jo@big.example"), to: "jo@big.example")
    }

    /// Whether the host's own words share none with the address.
    private static func isApart(_ address: Address, from template: String) -> Bool {
        func words(_ text: String) -> Set<Substring> {
            Set(text.lowercased().split { !$0.isLetter && !$0.isNumber })
        }
        return words(address.local).isDisjoint(with: words(template))
    }

    @Test func `a refusal means the same with any recipient as with a plain one`() {
        self.each(Self.refusals + Self.blocks) { template, address, dice in
            let reply = template.replacing("%", with: address.echo(&dice))
            let (found, plain) = (
                self.directory.judge(reply, to: address.quoted), self.plain(template)
            )
            if Self.isApart(address, from: template) {
                #expect(found.replyClass == plain.replyClass, "\(reply)")
                #expect(found.action == plain.action && found.alerts == plain.alerts, "\(reply)")
            } else {
                #expect(!found.steers || found.summary == plain.summary, "\(reply)")
            }
        }
    }

    @Test func `no part of an address steers the relay, with or without brackets`() {
        self.each(Self.refusals) { template, address, dice in
            let form = dice.chance(permille: 500) ? template : template.replacing("<%>", with: "%")
            let echo = dice.chance(permille: 300) ? address.echo(&dice) : address.part(&dice)
            let reply = form.replacing("%", with: echo)
            #expect(!self.directory.judge(reply, to: address.quoted).steers, "\(reply)")
        }
    }

    @Test func `a sender, ORCPT or ENVID neither steers nor suppresses`() {
        self.each(Self.refusals) { template, address, dice in
            let reply = template.replacing("%", with: address.echo(&dice))
            let (to, xtext) = ("jo@big.example", Xtext.encode(address.quoted))
            let found =
                switch dice.below(3) {
                case 0: self.directory.judge(reply, from: address.quoted, to: to)
                case 1: self.directory.judge(reply, to: to, orcpt: "rfc822;" + xtext)
                case _: self.directory.judge(reply, to: to, envid: xtext)
                }
            #expect(!found.steers && !found.suppresses, "\(reply)")
        }
    }

    @Test func `a block fails no recipient, whatever words its address has`() {
        self.each(Self.blocks) { template, address, dice in
            let reply = template.replacing("%", with: address.echo(&dice))
            let found = self.directory.judge(reply, to: address.quoted)
            #expect(found.action != .nothing && !found.suppresses, "\(reply)")
        }
    }

    @Test func `any text can be masked in any reply`() {
        let pieces =
            Self.marks + ["a", "B", "1", ".", "..", "é", "[", "]", "said:", "+2", "xn--", "-"]
        for seed in 0..<Self.rounds {
            var dice = Generator(seed: UInt64(seed))
            func text() -> String {
                (0..<dice.below(12)).map { _ in pieces[dice.below(pieces.count)] }.joined()
            }
            let (sender, recipient) = (text(), text())
            let reply = "550 " + text() + recipient + text() + sender
            let found = self.directory.judge(
                reply, from: sender, to: recipient, orcpt: text(), envid: text(),
                header: "Subject:" + text() + "\r\n" + text())
            #expect(!found.steers, "\(reply)")
        }
    }
}
