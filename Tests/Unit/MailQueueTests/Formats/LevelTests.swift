// LevelTests.swift - the feature level of the log: what the first release wrote keeps its bytes and
// its rules, and what is raised stays raised.

import Foundation
import Primitives
import SMTP
import Spool
import Testing

@testable import MailQueue
@testable import QueueModel

/// What `ReleasedLog` holds.
private struct OldLog {
    struct Entry {
        var index: UInt64
        var term: UInt64
        var stamp: QueueTime
        /// Nil: an entry without one.
        var bytes: [UInt8]?
    }
    var entries: [Entry] = []
    var meta: [UInt8]
    var rows: [[UInt8]: [UInt8]] = [:]

    init() throws {
        let lines = ReleasedLog.text.split(whereSeparator: \.isWhitespace).joined()
        var reader = ByteReader(Array(try #require(Data(base64Encoded: lines))))
        for index in 1...(try reader.varint()) {
            let term = try reader.varint()
            let data = try reader.blob()
            var entry = Entry(index: index, term: term, stamp: .zero)
            if !data.isEmpty {
                // In front of the command stand queue time and wall clock.
                var times = ByteReader(data)
                entry.stamp = QueueTime(milliseconds: try times.varint())
                _ = try times.varint()
                entry.bytes = Array(data[(data.count - times.remaining)...])
            }
            self.entries.append(entry)
        }
        self.meta = try reader.blob()
        for _ in 0..<(try reader.varint()) {
            let key = try reader.blob()
            self.rows[key] = try reader.blob()
        }
        try reader.finish()
    }
}

@Suite("Feature levels of the log")
struct LevelTests {
    /// Applies what the first release wrote, as a node does.
    private func replay(_ log: OldLog, into queue: inout MailQueue) throws {
        var effects: [Effect] = []
        for entry in log.entries {
            guard let bytes = entry.bytes else {
                queue.pass(entry.index)
                continue
            }
            let command = try decoded(bytes)
            #expect(command.level == FeatureLevel.released)
            #expect(encoded(command) == bytes, "entry \(entry.index)")
            if let term = command.leaderTerm, term != entry.term {
                queue.pass(entry.index)
                continue
            }
            _ = queue.apply(
                command, index: entry.index, stamp: entry.stamp, effects: &effects)
        }
    }

    @Test func `the log of the first release gives its state, byte for byte`() throws {
        let log = try OldLog()
        var queue = MailQueue()
        try self.replay(log, into: &queue)
        var store = Store()
        store.take(queue.takeDirty())
        #expect(store.meta == log.meta)
        #expect(store.rows == log.rows)
        #expect(queue.audit() == nil)
    }

    @Test func `a checkpoint of the first release is read, and written again as it was`() throws {
        let log = try OldLog()
        var store = Store()
        store.meta = log.meta
        store.rows = log.rows
        var queue = try store.restore()
        let level = queue.level
        #expect(level == FeatureLevel.released)
        let next = queue.takeDirty()
        #expect(next.meta == log.meta)
        #expect(next.upserts.isEmpty && next.deletes.isEmpty)
    }

    @Test func `the other kinds of commands have the bytes of the first release at its level`()
        throws
    {
        for (action, hex) in ReleasedCommands.all {
            let command = Command(ReleasedCommands.origin, action).written(at: 2)
            let text = encoded(command).map { String(format: "%02x", $0) }.joined()
            #expect(text == hex, "\(action)")
            #expect(try decoded(encoded(command)) == command)
        }
    }

    @Test func `a raised log stays raised, and says so in its checkpoints`() throws {
        let log = try OldLog()
        var queue = MailQueue()
        try self.replay(log, into: &queue)
        var store = Store()
        store.take(queue.takeDirty())
        let hash = queue.stateHash()
        var effects: [Effect] = []
        let from = queue.applied
        func apply(_ action: Command.Action, _ offset: UInt64, level: UInt8) -> CommandResult {
            queue.apply(
                Command(action, level: level), index: from + offset, stamp: queue.time,
                effects: &effects)
        }
        // Nobody may write at a level that is not in force, but for what brings it.
        #expect(apply(.tick, 1, level: 3) == .refused(.malformed))
        #expect(apply(.raise(to: 3), 2, level: 3) == .done)
        #expect(apply(.raise(to: 3), 3, level: 3) == .done)
        #expect(apply(.raise(to: 2), 4, level: 3) == .refused(.malformed))
        #expect(apply(.tick, 5, level: 2) == .done)
        #expect(apply(.tick, 6, level: 3) == .done)
        let raised = queue.stateHash()
        #expect(raised != hash)
        // Rows are not written anew.
        let next = queue.takeDirty()
        #expect(next.upserts.isEmpty && next.deletes.isEmpty)
        #expect(next.meta.prefix(2) == [5, 3])
        store.take(next)
        var restored = try store.restore()
        let (level, again) = (restored.level, restored.stateHash())
        #expect(level == 3)
        #expect(again == raised)
    }

    @Test func `a level that this program does not know ends the reading`() throws {
        var raise = encoded(Command(.raise(to: FeatureLevel.newest)))
        #expect(raise == [FeatureLevel.newest, 24, 0, FeatureLevel.newest])
        raise[3] = FeatureLevel.newest + 1
        #expect(throws: CodecError.unknown("feature level")) { try decoded(raise) }
        // The kind came with level 3.
        #expect(throws: CodecError.unknown("command")) { try decoded([2, 24, 0, 3]) }
        let rig = Rig()
        var meta = rig.queue.takeDirty().meta
        #expect(meta.prefix(2) == [5, FeatureLevel.newest])
        for level in [FeatureLevel.released, FeatureLevel.newest + 1] {
            meta[1] = level
            #expect(throws: CodecError.unknown("feature level")) {
                _ = try MailQueue(restoring: meta)
            }
        }
    }

    /// The proposer applies its command from memory, all others from its bytes.
    @Test func `at each level a command is what its bytes say`() throws {
        var dice = CommandDice(seed: 3)
        for _ in 0..<1000 {
            let command = dice.command()
            for level in FeatureLevel.oldestServed...FeatureLevel.newest
            where command.isRaise || command.action.kind.level <= level {
                let written = command.written(at: level)
                #expect(try decoded(encoded(written)) == written)
            }
        }
    }

    @Test func `level 3 keeps a quarantine, an envelope's trust and the facts of an outcome`() {
        var message = Rig.message()
        message.holdReason = "spam"
        message.envelope.isTrusted = true
        message.envelope.waivesTLSPolicy = true
        var outcome = Outcome(
            delivery: DeliveryID(
                message: QueueID(session: SessionID(raw: 1), sequence: 1), index: 0),
            attempt: 1, lines: [], endsLease: true)
        outcome.facts[text: .provider] = "google"
        for action in [Command.Action.enqueue(message), .outcome(outcome)] {
            #expect(Command(action).written(at: 3).action == action)
        }
    }

    @Test func `a raise is written at the level that knows it, all else at the one in force`() {
        #expect(Command(.raise(to: 3)).written(at: 2).level == 3)
        #expect(Command(.tick).written(at: 2).level == 2)
        #expect(Command(.tick, level: 2).written(at: 3).level == 3)
    }
}
