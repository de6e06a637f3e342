// FoundingRuleTests.swift - when an empty node founds a cluster, and that no two do.

import Primitives
import Testing

@testable import CLI

@Suite("Founding by a shared secret")
struct FoundingRuleTests {
    private func node(_ name: String) -> FoundingRule.Candidate {
        FoundingRule.Candidate(name: name, address: "\(name):7650", keyHash: "key")
    }

    private func empty(_ names: String...) -> [FoundingRule.Reply] {
        names.map { FoundingRule.Reply($0, .empty(self.node($0))) }
    }

    private func founds(
        _ rule: inout FoundingRule, _ replies: [FoundingRule.Reply], after: Duration = .zero
    ) -> Bool {
        rule.decide(replies, begunAt: .zero, now: .zero + after) == nil
    }

    @Test func `only the lowest of three founds, in time, and if no address is silent`() {
        var (a, b) = (FoundingRule(own: self.node("a")), FoundingRule(own: self.node("b")))
        var named = self.empty("a", "b", "c")
        named[2].isListed = false
        let all = self.empty("a", "b", "c")
        let results = [
            self.founds(&b, all), self.founds(&a, self.empty("a", "b", "b")),
            self.founds(&a, named), self.founds(&a, all + [.init("d", .obstacle("silent"))]),
            self.founds(&a, all, after: FoundingRule.memory / 2), self.founds(&a, all),
        ]
        #expect(results == [false, false, false, false, false, true])
    }

    @Test func `a node that has said that it is empty leaves the founding to a lower one`() {
        var b = FoundingRule(own: self.node("b"))
        let answer = b.visit(by: self.node("a"), at: .zero)
        let founds = self.founds(&b, self.empty("b", "c", "d"))
        #expect(answer == [self.node("b"), self.node("a")])
        #expect(!founds)
    }

    @Test func `a visitor must be asked too, and a founder is no longer empty`() {
        var a = FoundingRule(own: self.node("a"))
        _ = a.visit(by: self.node("z"), at: .zero)
        let early = self.founds(&a, self.empty("a", "b", "c"))
        let late = self.founds(&a, self.empty("a", "b", "c", "z"))
        let answer = a.visit(by: self.node("y"), at: .zero)
        #expect(!early && late && answer == nil)
    }

    @Test func `a node that cannot remember a visitor does not answer as empty`() {
        var a = FoundingRule(own: self.node("a"))
        let answered = (0...FoundingRule.visitorsMax).count {
            a.visit(by: self.node("n\($0)"), at: .zero) != nil
        }
        let later = a.visit(by: self.node("z"), at: .zero + FoundingRule.memory)
        #expect(answered == FoundingRule.visitorsMax)
        #expect(later == [self.node("a"), self.node("z")])
    }
}
