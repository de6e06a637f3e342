// SelectorTests.swift - the matcher, its guard, and its index.

import Primitives
import Testing

@Suite("Selecting mail") struct SelectorTests {
    private static let keyID = "PH0123456789ABCDEFGH"
    /// Each condition, with values that select `mail` and values that do not.
    private static let values: [(MailCondition, yes: [String], no: [String])] = [
        (.from, ["JO@a.test", "@a.test"], ["", "@test", "o@a.test"]),
        (.to, ["ann@B.test"], ["b.test"]),
        (.domain, ["b.test", "smtp:hub:25", "hub:25", "smtp:hub:25;user=x"], ["hub", "hub:2"]),
        (.account, ["Shop"], ["sho"]), (.user, ["my app", Self.keyID], ["my", "key"]),
        (.client, ["192.0.2.0/24"], ["192.0.2.8/32", "::/0"]), (.larger, ["999"], ["1000"]),
        (.provider, ["google"], ["yahoo"]), (.pool, [], ["news"]), (.stream, ["bulk"], ["test"]),
        (.tag, ["a", "a=b=c", "d", "d="], ["A", "a=b", "b"]), (.incoming, ["false"], ["true"]),
    ]

    private var mail: MailTraits {
        var mail = MailTraits()
        mail.sender = "Jo@a.test"
        mail.recipient = "Ann@b.test"
        mail.group = "smtp:hub:25;user=x;site=big"
        mail.account = "shop"
        mail.user = "My App (key \(Self.keyID))"
        mail.origin = "http:[192.0.2.7]"
        mail.bytes = 1000
        mail.provider = "google"
        mail.stream = "bulk"
        mail.facts[text: .tags] = "a=b=c\nd=\n"
        return mail
    }

    @Test func `the matcher and the index select by all conditions and any value`() {
        var dice = Generator(seed: 1)
        var selectors: [MailSelector] = []
        var expected: [Int] = []
        for number in 0..<2000 {
            var selector = MailSelector()
            var isMet = true
            for (condition, yes, no) in Self.values where dice.next() % 6 == 0 {
                let wanted = (yes + no).filter { _ in dice.next() % 2 == 0 }
                selector.require(condition, anyOf: wanted)
                if !wanted.isEmpty, Set(wanted).isDisjoint(with: yes) { isMet = false }
            }
            selectors.append(selector)
            if isMet { expected.append(number) }
        }
        let mail = self.mail
        let index = SelectorIndex(selectors)
        #expect(selectors.indices.filter { selectors[$0].matches(mail) } == expected)
        #expect(index.matches(mail) == expected)
        let open = selectors.indices.filter { selectors[$0].matches(mail, ignoring: .ofRecipient) }
        #expect(index.matches(mail, ignoring: .ofRecipient) == open)
    }

    @Test func `what a customer chooses steers its mail only together with its account`() {
        var mail = self.mail
        mail.isCustomer = true
        let cases: [(MailCondition, String, Bool)] = [
            (.tag, "a", false), (.stream, "bulk", false), (.user, "my app", false),
            (.user, Self.keyID, true), (.provider, "google", true),
        ]
        for (condition, value, steers) in cases {
            var selector = MailSelector()
            selector.require(condition, anyOf: [value])
            #expect(selector.maySteer(mail) == steers)
            selector.require(.account, anyOf: ["shop"])
            #expect(selector.maySteer(mail))
        }
        mail.isIncoming = true
        #expect(!MailSelector().maySteer(mail))
    }
}
