// BootstrapRuleTests.swift - when an empty node founds a cluster, and that no two do.

import Primitives
import Testing

@testable import NodeCommands

@Suite("Founding by a shared secret")
struct BootstrapRuleTests {
    private func node(_ name: String) -> BootstrapRule.Candidate {
        BootstrapRule.Candidate(name: name, address: "\(name):7650", keyHash: "key")
    }

    private func empty(_ names: String...) -> [BootstrapRule.Reply] {
        names.map { BootstrapRule.Reply($0, .empty(self.node($0))) }
    }

    private func founds(
        _ rule: inout BootstrapRule, _ replies: [BootstrapRule.Reply], after: Duration = .zero
    ) -> Bool {
        rule.decide(replies, begunAt: .zero, now: .zero + after) == nil
    }

    @Test func `only the lowest of three founds, in time, and if no address is silent`() {
        var (a, b) = (BootstrapRule(own: self.node("a")), BootstrapRule(own: self.node("b")))
        var named = self.empty("a", "b", "c")
        named[2].isListed = false
        let all = self.empty("a", "b", "c")
        let results = [
            self.founds(&b, all), self.founds(&a, self.empty("a", "b", "b")),
            self.founds(&a, named), self.founds(&a, all + [.init("d", .obstacle("silent"))]),
            self.founds(&a, all, after: BootstrapRule.memory / 2), self.founds(&a, all),
        ]
        #expect(results == [false, false, false, false, false, true])
    }

    @Test func `a node that has said that it is empty leaves the founding to a lower one`() {
        var b = BootstrapRule(own: self.node("b"))
        let answer = b.visit(by: self.node("a"), at: .zero)
        let founds = self.founds(&b, self.empty("b", "c", "d"))
        #expect(answer == [self.node("b"), self.node("a")])
        #expect(!founds)
    }

    @Test func `a visitor must be asked too, and a founder is no longer empty`() {
        var a = BootstrapRule(own: self.node("a"))
        _ = a.visit(by: self.node("z"), at: .zero)
        let early = self.founds(&a, self.empty("a", "b", "c"))
        let late = self.founds(&a, self.empty("a", "b", "c", "z"))
        let answer = a.visit(by: self.node("y"), at: .zero)
        #expect(!early && late && answer == nil)
    }

    @Test func `a node that cannot remember a visitor does not answer as empty`() {
        var a = BootstrapRule(own: self.node("a"))
        let answered = (0...BootstrapRule.visitorsMax).count {
            a.visit(by: self.node("n\($0)"), at: .zero) != nil
        }
        let later = a.visit(by: self.node("z"), at: .zero + BootstrapRule.memory)
        #expect(answered == BootstrapRule.visitorsMax)
        #expect(later == [self.node("a"), self.node("z")])
    }
}
