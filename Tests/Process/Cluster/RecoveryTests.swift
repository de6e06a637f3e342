// RecoveryTests.swift - backups, and the way out of a lost majority, with real processes.
//
// See       Docs/Guides/Backup.md.

import Foundation
import Testing

extension Relay {
    fileprivate var data: String { self.settings.data ?? self.folder.path + "/data" }

    /// Runs a command on this node's files, and checks its exit code and message.
    @discardableResult
    fileprivate func offline(
        _ arguments: [String], _ status: Int = 0, _ words: String = " ",
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> ChildProcess.State {
        try self.writeSettings()
        let ended = try run(try Self.binary(), arguments + ["--config", self.configuration])
        #expect(
            ended.status == status && ended.errorText.contains(words),
            "\(ended.status ?? -1): \(ended.errorText)", sourceLocation: sourceLocation)
        return ended
    }

    /// Sends a large message and three small ones; their contents by queue id.
    ///
    /// - Parameter onOwnDisk: replaces each message that took so long that the node may have asked
    ///   a peer to store it.
    fileprivate func fill(onOwnDisk: Bool = false) throws -> [String: String] {
        let client = try MailClient(port: self.port)
        var sent: [String: String] = [:]
        for (number, bytes) in [300_000, 400, 400, 400].enumerated() {
            let text = MailClient.message("\(self.settings.name)\(number)", bytes: bytes)
            let isSent = try eventually(within: Fleet.timeout) {
                let start = ContinuousClock.now
                let id = try #require(try client.send(text).queueID)
                // This is `BodyPlacement.stallTimeout`.
                if onOwnDisk, ContinuousClock.now - start >= .milliseconds(500) {
                    try self.drop(id)
                    return false
                }
                sent[id] = text
                return true
            }
            try #require(isSent)
        }
        return sent
    }

    private func drop(_ id: String) throws {
        let isGone = try eventually(within: Fleet.timeout) {
            let status = try self.command("queue", "drop", id, "--yes").status
            return status == 0 || status == 66
        }
        try #require(isGone)
    }

    fileprivate func expectHeld(_ count: Int) throws {
        let queue = try self.cluster()["queue"] as? [String: Any]
        #expect([Int(any: queue?["messages"]), Int(any: queue?["held"])] == [count, count])
    }
}

/// Three nodes with queued mail. They deliver only after a restart.
private struct Disaster {
    let sink: Sink
    let fleet: Fleet
    let backup: String
    var sent: [String: String] = [:]

    init(copies: Int) throws {
        self.sink = try Sink()
        var settings = RelaySettings(sinkPort: self.sink.port)
        settings.delivers = false
        self.fleet = try Fleet(settings, isFixed: true, starts: false)
        self.backup = self.fleet.folder.path + "/backup"
        for node in self.fleet.nodes { node.settings.extra += "copies = \(copies)\n" }
        try self.fleet.start()
        try self.fleet.waitUntilHealthy()
        for node in self.fleet.nodes {
            self.sent.merge(try node.fill(onOwnDisk: copies == 1)) { first, _ in first }
            node.settings.delivers = true
        }
        let saved = try self.fleet.nodes[0].command("backup", "save", self.backup)
        #expect(saved.status == 0, "\(saved.errorText)")
    }

    func loseDisk(_ place: Int) {
        let node = self.fleet.nodes[place]
        node.kill()
        node.settings.data = node.folder.path + "/new"
    }

    /// Starts all nodes and releases the mail. What is not `lost` arrives once; the rest bounces.
    func release(lost: [String]) throws {
        try self.fleet.start()
        let hasVoters = try eventually(within: Fleet.timeout) {
            let nodes = try self.fleet.nodes[0].cluster()["nodes"] as? [[String: Any]] ?? []
            return nodes.count { $0["role"] as? String == "voter" } == 3
        }
        #expect(hasVoters, "\(self.fleet.story)")
        try self.fleet.nodes[1].expectHeld(self.sent.count)
        #expect(self.sink.accepted.isEmpty)
        #expect(try self.fleet.nodes[1].command("queue", "release", "--all", "--yes").status == 0)
        try self.fleet.waitUntilEmpty()
        try self.fleet.waitUntilHealthy()
        let arrivals = self.sink.accepted
        #expect(arrivals.count == self.sent.count)
        #expect(arrivals.count { $0.from.isEmpty && $0.content.contains("5.3.0") } == lost.count)
        for (id, text) in self.sent where !lost.contains(id) {
            #expect(arrivals.count { $0.content.hasSuffix(text) } == 1)
        }
        let ids = try self.fleet.nodes[0].fill().keys
        #expect(ids.allSatisfy { $0.prefix { $0 != "-" }.count >= 9 })
    }
}

extension ProcessTests {
    @Suite("Backup and recovery", .timeLimit(.minutes(10))) struct RecoveryTests {
        private let recover = ["cluster", "recover", "--yes"]

        @Test func `a backup brings all mail back after every disk is lost`() throws {
            let disaster = try Disaster(copies: 2)
            let node = disaster.fleet.nodes[2]
            let restore = ["backup", "restore", disaster.backup, "--yes"]
            try node.offline(restore, 75, "stop the node")
            node.kill()
            try node.offline(restore, 75, "not empty")
            disaster.loseDisk(2)
            try node.offline(restore, 75, "runs as part of a cluster")
            disaster.loseDisk(0)
            disaster.loseDisk(1)
            try node.offline(restore.dropLast(), 77, "--yes")
            try node.offline(restore, 0, "queue release")
            try node.offline(restore, 75, "not empty")
            try disaster.release(lost: [])
        }

        @Test func `one survivor delivers what it has, and old disks stay out`() throws {
            let disaster = try Disaster(copies: 1)
            let (node, others) = (disaster.fleet.nodes[0], disaster.fleet.nodes[1...])
            try node.offline(self.recover, 75, "stop the node")
            node.kill()
            try node.offline(self.recover + ["--force"], 75, "no recovery is needed")
            for other in others { other.kill() }
            let plan = try node.offline(
                self.recover + ["--dry-run", "-o", "json"], 0, "Nothing changed")
            let json = try JSONSerialization.jsonObject(with: Data(plan.outputText.utf8))
            let lost = (json as? [String: Any])?["no_body"] as? [[String: Any]] ?? []
            #expect(lost.count == 8)
            try node.offline(self.recover, 0, "is now a new cluster")
            try node.offline(self.recover, 75, "needs no recovery")
            try node.start()
            for other in others {
                try other.offline(self.recover, 75, "already belongs to a new cluster")
                let ended = try other.launch().wait(seconds: 60)
                #expect(ended.status == 78 && ended.errorText.contains("cluster recover"))
            }
            node.kill()
            #expect(try disaster.fleet.nodes[1].launch().wait(seconds: 30).status == 78)
            disaster.loseDisk(1)
            disaster.loseDisk(2)
            try disaster.fleet.nodes[1].offline(self.recover, 66, "holds no queue")
            try disaster.release(lost: lost.compactMap { $0["id"] as? String })
        }

        @Test func `backups supply missing bodies, and reveal a survivor that is behind`() throws {
            let disaster = try Disaster(copies: 1)
            let nodes = disaster.fleet.nodes
            let disk = disaster.backup + ".a"
            nodes[2].kill()
            _ = try disaster.fleet.leader(among: [0, 1])
            #expect(try nodes[0].command("queue", "hold", "--all", "--yes").status == 0)
            disaster.loseDisk(1)
            nodes[0].kill()
            try nodes[0].offline(["backup", "save", disaster.backup, "--offline"], 10, ".partial")
            try nodes[0].offline(["backup", "save", disk, "--offline"], 10, "bodies are missing")
            try nodes[2].offline(self.recover + ["--with", disk], 75, "newer log")
            disaster.loseDisk(2)
            let done = try nodes[0].offline(
                self.recover + ["--with", disk, "--with", disaster.backup])
            #expect(done.outputText.contains("12; these were on hold"))
            try disaster.release(lost: [])
        }

        @Test func `an unusable backup changes nothing, and a good one keeps the ids`() throws {
            var settings = RelaySettings(sinkPort: 9)
            settings.delivers = false
            let (old, new) = (try Relay(settings), try Relay(settings, starts: false))
            let sent = try old.fill()
            let (good, bad) = (old.folder.path + "/good", old.folder.path + "/bad")
            #expect(try old.command("backup", "save", good).status == 0)
            old.kill()
            #expect(try old.command("backup", "save", good).status == 69)
            #expect(try run(try Relay.binary(), ["backup", "verify", good]).status == 0)
            var bytes = try Data(contentsOf: URL(fileURLWithPath: good))
            let half = bytes.prefix(bytes.count / 2)
            bytes[8] = 99
            for (data, words) in [(half, "cut short"), (bytes, "newer release"), (Data(), "not a")]
            {
                try data.write(to: URL(fileURLWithPath: bad))
                try new.offline(["backup", "restore", bad, "--yes"], 65, words)
            }
            #expect(!FileManager.default.fileExists(atPath: new.data))
            let foreign = try Fleet(settings, starts: false)
            try foreign.nodes[0].offline(
                ["backup", "restore", good, "--yes"], 65, "but this is test")
            try new.offline(["backup", "restore", good, "--yes"])
            try new.start()
            new.kill()
            try new.start()
            try new.expectHeld(sent.count)
            for (id, text) in sent {
                #expect(try new.command("message", "cat", id).outputText.hasSuffix(text))
            }
        }
    }
}
