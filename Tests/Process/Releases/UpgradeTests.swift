// UpgradeTests.swift - a cluster goes from the previous release to this one and back, node by
// node, under load: nothing is lost, and what is repeated was counted.
//
// Needs     the program that Tests/EndToEnd/releases/build makes.
// See       Docs/Guides/Upgrades.md; Docs/Internals/Formats.md, "Feature levels".

import Foundation
import TestSupport
import Testing

/// Nodes whose program changes while clients send.
private final class Upgrade {
    let fleet: Fleet
    let sink: Sink
    let clients: LedgerClients
    let release = Release.previous
    /// Seconds without a 250 from a node while another one was restarted.
    private(set) var longestPause = 0.0

    init() throws {
        // Some mail waits for a second attempt, perhaps by another program.
        let dots = Shared(0)
        self.sink = try Sink(contentBytesMax: 1000) { stage, _ in
            guard stage == .dot else { return nil }
            let count = dots.with { count in
                count += 1
                return count
            }
            return count % 10 == 0 ? .reply("451 4.3.0 later") : nil
        }
        var settings = RelaySettings(sinkPort: self.sink.port)
        settings.program = self.release.program
        self.fleet = try Fleet(settings, isFixed: true)
        try self.fleet.waitUntilHealthy()
        self.clients = LedgerClients(4, self.fleet.addresses)
    }

    func expectMail(_ when: String) throws {
        guard self.clients.waitForMore(20) else {
            throw Failure("\(when): nothing is accepted any more: \(self.fleet.story)")
        }
    }

    /// - Parameter program: nil: today's.
    func restart(_ place: Int, _ program: String?, kills: Bool = false) throws {
        let node = self.fleet.nodes[place]
        self.clients.begin(0)
        if kills { node.kill() } else { #expect(try node.stop(seconds: 30).status == 0) }
        node.settings.program = program
        try node.start()
        try self.fleet.waitUntilHealthy()
        try self.fleet.waitUntilReady()
        try self.expectMail("after the restart of \(Fleet.names[place])")
        for (other, watch) in self.clients.watches.enumerated() where other != place {
            self.longestPause = max(self.longestPause, watch.longest)
        }
    }

    /// Back to the released program and forward again. One node is killed; every other time, the
    /// leader.
    func backAndForth(round: Int) throws {
        for step in 0..<6 {
            let kills = step == round % 6
            if kills, round % 2 == 0 { try self.lead(step % 3) }
            try self.restart(step % 3, step < 3 ? self.release.program : nil, kills: kills)
            if step == 2 { #expect(try self.levels().allSatisfy { $0 == self.release.level }) }
        }
    }

    func lead(_ place: Int) throws {
        let name = Fleet.names[place]
        let ended = try self.fleet.nodes[place].command("cluster", "transfer-leader", name)
        #expect(ended.status == 0, "\(ended.errorText)")
        try self.expectMail("led by \(name)")
    }

    /// What the nodes say of the log.
    func levels() throws -> [Int?] {
        try self.fleet.nodes.map { Int(any: try $0.cluster()["feature_level"]) }
    }

    func hasNote(_ place: Int) throws -> Bool {
        let notes = try self.fleet.nodes[place].cluster()["notes"] as? [[String: Any]]
        return notes?.contains { $0["label"] as? String == "feature_level" } ?? false
    }

    func finalize(_ place: Int, _ options: String...) throws -> ChildProcess.State {
        try self.fleet.nodes[place].command(["cluster", "finalize"] + options)
    }
}

extension ProcessTests {
    @Suite("Upgrades", .timeLimit(.minutes(15))) struct UpgradeTests {
        @Test(.enabled(if: Release.previous.isBuilt, Release.absence))
        func `a cluster goes to this release and back under load, then for good`() throws {
            let upgrade = try Upgrade()
            let before = Array(repeating: upgrade.release.level, count: 3)
            defer { _ = upgrade.clients.stop() }
            // Each program leads the other, in both mixtures.
            try upgrade.restart(0, nil)
            try upgrade.lead(0)
            #expect(try upgrade.finalize(0).status == 75)
            #expect(try upgrade.hasNote(0))
            try self.keepsFacts(upgrade)
            try upgrade.lead(1)
            try upgrade.restart(1, nil)
            try upgrade.lead(2)
            try upgrade.lead(1)
            try upgrade.restart(2, nil)
            #expect(try upgrade.levels() == before)
            // Back, while the log is as the released program writes it.
            let rounds = Campaign.size(short: 1, long: 6, variable: "POSTHOUSE_UPGRADE_ROUNDS")
            for round in 0..<rounds { try upgrade.backAndForth(round: round) }
            #expect(try upgrade.finalize(1, "--dry-run").status == 0)
            #expect(try upgrade.levels() == before)
            let ended = try upgrade.finalize(1)
            #expect(ended.status == 0, "\(ended.errorText)")
            let after: [Int?] = Array(repeating: Release.newestLevel, count: 3)
            #expect(try eventually(within: 10) { try upgrade.levels() == after })
            try upgrade.expectMail("at the new level")
            try self.refusesReleased(upgrade)
            try self.judge(upgrade)
        }

        /// An earlier program reads at which provider today's program has made its attempts.
        private func keepsFacts(_ upgrade: Upgrade) throws {
            var own: [[String: Any]] = []
            let isThere = try eventually(within: 20) {
                let page = try upgrade.fleet.nodes[1].get("/v1/events?limit=5000&event=delivered")
                let json = try JSONSerialization.jsonObject(with: Data(page.body.utf8))
                let events = (json as? [String: Any])?["events"] as? [[String: Any]] ?? []
                own = events.filter { $0["node"] as? String == Fleet.names[0] }
                return own.count >= 20
            }
            #expect(isThere && own.allSatisfy { $0["site"] is String }, "\(own.suffix(1))")
        }

        /// A released program neither starts on what it cannot read, nor harms it.
        private func refusesReleased(_ upgrade: Upgrade) throws {
            let node = upgrade.fleet.nodes[2]
            #expect(try node.stop(seconds: 30).status == 0)
            node.settings.program = upgrade.release.program
            let state = try node.launch().wait(seconds: 30)
            #expect(state.status == 70)
            #expect(state.errorText.contains("written by another version"), "\(state.errorText)")
            // With an empty disk it starts, and its peers tell it why it stays alone.
            node.settings.data = node.folder.path + "/other"
            try node.launch()
            #expect(node.waitForLog("feature_level", "start the release of the other nodes"))
            node.kill()
            node.settings.data = nil
            node.settings.program = nil
            try node.start()
            try upgrade.fleet.waitUntilHealthy()
            try upgrade.expectMail("after a released program was refused")
        }

        private func judge(_ upgrade: Upgrade) throws {
            #expect(upgrade.clients.stop())
            try upgrade.fleet.waitUntilEmpty()
            let (verdict, _) = upgrade.clients.verdict(
                upgrade.sink, possible: upgrade.fleet.possibleDuplicates, parts: 1)
            print("upgrade: \(verdict), longest pause \(upgrade.longestPause) s")
            #expect(verdict.lost.isEmpty, "\(verdict)")
            #expect(verdict.repeated <= verdict.possible, "\(verdict)")
            #expect(verdict.strangers.isEmpty, "\(verdict.strangers)")
            let recipients = Set(upgrade.sink.accepted.map(\.recipients))
            #expect(recipients.count == 1, "\(recipients)")
            #expect(try upgrade.fleet.stop() == [0, 0, 0])
        }
    }
}
