// StopCheckTests.swift - which nodes may be stopped, drained and removed.

import Primitives
import Testing

@testable import Replication

@Suite("May I stop this node?")
struct StopCheckTests {
    /// Each letter is a node. Each word of `mail` names the holders of two messages.
    private func check(
        voters: String = "abc", workers: String = "", mail: [String] = [], copies: Int = 2,
        assets: [StopCheck.Asset] = [], _ change: (inout StopCheck.Member) -> Void = { _ in }
    ) -> StopCheck {
        let members = (voters + workers).map { letter -> StopCheck.Member in
            var member = StopCheck.Member(String(letter))
            change(&member)
            return member
        }
        return StopCheck(
            members: members, voterSets: [voters.map { String($0) }],
            placements: mail.map { word in (word.map { String($0) }, 2) }, copies: copies,
            assets: assets)
    }

    private func stoppable(_ check: StopCheck, among names: String = "abc") -> String {
        names.filter { check.obstacle(toStopping: String($0)) == nil }
    }

    @Test func `a sound cluster can lose what its votes and copies allow`() {
        #expect(self.stoppable(self.check(mail: ["ab", "bc"])) == "abc")
        #expect(self.check(mail: ["ab", "bc"]).canLose == 1)
        #expect(self.check(voters: "abcde").canLose == 2)
        #expect(self.check(voters: "abcde", mail: ["ab"]).canLose == 1)
    }

    @Test func `a cut between followers makes the third voter necessary`() {
        let check = self.check(mail: ["ab", "ac", "bc"]) {
            if $0.name == "b" { $0.unreached = ["c"] }
        }
        #expect(self.stoppable(check) == "bc" && check.canLose == 0)
        #expect(!check.alwaysNeeds("a"))
        #expect(
            check.sentence(about: .quorum, without: "a")
                == "without a, no connected majority of the voters would remain "
                + "(b has no link to c)")
        #expect(check.obstacle(toRemoving: "a") == .quorum)
        #expect(check.obstacle(toDraining: "a") == .quorum)
    }

    @Test func `beside a dead voter, only a sick node may be drained`() {
        let check = self.check {
            if $0.name == "c" { $0.trouble = "is not reached" }
            $0.isSick = $0.name == "b"
        }
        #expect(check.obstacle(toDraining: "a") == .quorum)
        #expect(check.obstacle(toDraining: "b") == nil && check.obstacle(toDraining: "c") == nil)
    }

    @Test func `a pool's mail needs a node that has an address and delivers`() {
        let pool = StopCheck.Asset("an address", holders: ["a", "b"])
        #expect(self.check(assets: [pool]).canLose == 1)
        let check = self.check(assets: [pool]) { $0.handlesMail = $0.name != "b" }
        #expect(self.stoppable(check) == "bc" && check.canLose == 0 && !check.alwaysNeeds("a"))
        #expect(check.obstacle(toDraining: "a") == .asset("an address"))
        #expect(check.obstacle(toRemoving: "a") == .asset("an address"))
        #expect(
            check.sentence(about: .asset("an address"), without: "a")
                == "without a, no working node would have an address (b is drained or refuses mail)"
        )
        // The pool's mail already waits, so it keeps no other node.
        let lost = self.check(voters: "abcde", assets: [pool]) { $0.isSetAside = $0.name < "c" }
        #expect(self.stoppable(lost, among: "abcde") == "abcde")
    }

    @Test func `a lasting obstacle does not hide a passing one`() {
        let pool = StopCheck.Asset("an address", holders: ["a"])
        let check = self.check(assets: [pool]) { if $0.name == "c" { $0.trouble = "is starting" } }
        #expect(!check.alwaysNeeds("a") && check.obstacle(toStopping: "a") == .quorum)
    }

    @Test func `one cut among five voters costs one spare node`() {
        let check = self.check(voters: "abcde") { if $0.name == "e" { $0.unreached = ["d"] } }
        #expect(self.stoppable(check, among: "abcde") == "abcde" && check.canLose == 1)
    }

    @Test func `neither the vote nor the copies of an unreliable node count`() {
        let three = self.check(mail: ["ac"]) { if $0.name == "c" { $0.trouble = "is starting" } }
        #expect(self.stoppable(three) == "c" && three.canLose == 0)
        #expect(three.obstacle(toRemoving: "c") == nil && three.obstacle(toDraining: "c") == nil)
        let five = self.check(voters: "abcde", mail: ["ac", "bd"]) {
            if $0.name == "c" { $0.trouble = "is starting" }
        }
        #expect(five.obstacle(toStopping: "a") == .copies(messages: 2) && five.canLose == 0)
        #expect(five.obstacle(toStopping: "b") == nil && !five.alwaysNeeds("a"))
        #expect(five.hasFaults && !self.check().hasFaults)
    }

    @Test func `the last node that delivers stays, and a sick node may be drained`() {
        let check = self.check { $0.isSetAside = $0.name != "a" }
        #expect(self.stoppable(check) == "bc" && check.canLose == 0)
        #expect(check.obstacle(toDraining: "a") == .delivery)
        #expect(check.obstacle(toRemoving: "a") == .delivery)
        #expect(check.obstacle(toDraining: "b") == nil)
        #expect(self.check { $0.handlesMail = false }.obstacle(toDraining: "a") == nil)
        #expect(self.check { $0.isSender = false }.canLose == 1)
    }

    @Test func `a small cluster always needs its voter, which may still be drained`() {
        for check in [self.check(voters: "a"), self.check(voters: "a", workers: "b")] {
            #expect(check.obstacle(toStopping: "a") == .quorum && check.alwaysNeeds("a"))
            #expect(check.obstacle(toDraining: "a") == nil && check.canLose == 0)
        }
        #expect(self.check(voters: "a", workers: "b").obstacle(toStopping: "b") == nil)
        #expect(self.check(mail: ["a"], copies: 1).alwaysNeeds("a"))
    }

    @Test func `the other voters are needed only until a lost disk is replaced`() {
        let check = StopCheck(
            members: ["a", "b", "c"].map { StopCheck.Member($0) }, voterSets: [["a", "b", nil]],
            placements: [], copies: 2)
        #expect(self.stoppable(check) == "c")
        #expect(!check.alwaysNeeds("a") && check.obstacle(toDraining: "a") == .quorum)
        #expect(self.check(voters: "ab").alwaysNeeds("b"))
    }

    @Test func `both halves of a joint configuration need a majority`() {
        let check = StopCheck(
            members: ["a", "b", "c"].map { StopCheck.Member($0) },
            voterSets: [["a", "b", "c"], ["a", "b", nil]], placements: [], copies: 2)
        #expect(self.stoppable(check) == "c" && check.canLose == 0)
    }
}
