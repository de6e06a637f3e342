// FrozenLevelTests.swift - a released feature level keeps its bytes and its rules.
//
// Takes     Frozen/LEVEL.bin, which the queue of that level's release has written: a random log
//           that also fills each table, the state's hash after each entry, and the checkpoint.
// To add    a level: at its release, add it below and run the test with POSTHOUSE_FREEZE=LEVEL.
//           Never write a file again: if this test fails, the change needs a newer level.

import Foundation
import Primitives
import TableSamples
import Tables
import TestSupport
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Frozen feature levels") struct FrozenLevelTests {
    @Test(arguments: [UInt8(4), 5, 6, 7])
    func `the log of a release gives its states, byte for byte`(level: UInt8) throws {
        let file = Repository.url("Tests/Unit/MailQueueTests/Frozen/\(level).bin")
        if ProcessInfo.processInfo.environment["POSTHOUSE_FREEZE"] == "\(level)" {
            try Data(self.record(level)).write(to: file, options: .withoutOverwriting)
        }
        var reader = ByteReader(Array(try Data(contentsOf: file)))
        var queue = MailQueue(level: level)
        var written = Store()
        for index in 1...(try reader.varint()) {
            let stamp = QueueTime(milliseconds: try reader.varint())
            let bytes = try reader.blob()
            let expected = try reader.u64()
            let command = try decoded(bytes)
            try #require(encoded(command) == bytes, "entry \(index)")
            let hash = self.apply(command, at: stamp, to: &queue, &written)
            try #require(hash == expected, "entry \(index): \(command)")
        }
        var stored = Store()
        stored.meta = try reader.blob()
        for _ in 0..<(try reader.varint()) {
            let key = try reader.blob()
            stored.rows[key] = try reader.blob()
        }
        #expect(written.meta == stored.meta)
        #expect(written.rows == stored.rows)
        var restored = try stored.restore()
        let hash = restored.stateHash()
        #expect(hash == written.stateHash)
        for (key, bytes) in stored.rows where SavedRow.isOfTable(key) {
            let row = try SavedRow(fileKey: key, bytes: bytes)
            for type in ClusterRecords.allTables where type.table.id == row.table {
                try self.expectSameBytes(row, type)
            }
        }
    }

    private func expectSameBytes<Row: TableRow>(_ saved: SavedRow, _: Row.Type) throws {
        let row = try saved.decoded(as: Row.self).row
        #expect(row.key == saved.key && row.value == saved.value, "\(Row.table.name)")
    }

    /// - Returns: the hash by which nodes compare their states.
    private func apply(
        _ command: Command, at stamp: QueueTime, to queue: inout MailQueue, _ store: inout Store
    ) -> UInt64 {
        var effects: [Effect] = []
        let wall = WallTime(milliseconds: 1_700_000_000_000 + Int64(stamp.milliseconds))
        _ = queue.apply(
            command, index: queue.applied + 1, stamp: stamp, wall: wall, effects: &effects)
        store.take(queue.takeDirty())
        return store.stateHash
    }

    private func randomLog() throws -> [(command: Command, stamp: QueueTime)] {
        let life = try Life(seed: 1)
        let first = (command: Command(.settings(life.rig.queue.settings)), stamp: life.rig.time)
        var odd = CommandDice(seed: 1)
        for _ in 0..<3 { try life.open() }
        for _ in 0..<200 {
            for _ in 0..<6 { try life.step() }
            let action = odd.action()
            // These would end the level, or most of the mail's life.
            let isSkipped = [Command.Kind.raise, .settings, .closeSession].contains(action.kind)
            if !isSkipped { try life.send(action) }
        }
        for type in ClusterRecords.allTables {
            var batch = TableBatch()
            for number in 0..<3 { batch.put(type.sample(number, &odd.dice)) }
            let result = try life.apply(Command(.change(batch)))
            #expect(result.isDone)
        }
        return [first] + life.log.map { (command: $0.command, stamp: $0.stamp) }
    }

    private func record(_ level: UInt8) throws -> [UInt8] {
        let log = try self.randomLog()
        var queue = MailQueue(level: level)
        var written = Store()
        var writer = ByteWriter()
        writer.varint(log.count)
        for entry in log {
            let command = entry.command.written(at: level)
            writer.varint(entry.stamp.milliseconds)
            writer.blob(encoded(command))
            writer.u64(self.apply(command, at: entry.stamp, to: &queue, &written))
        }
        let rows = written.rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        writer.blob(written.meta)
        writer.varint(rows.count)
        for (key, row) in rows {
            writer.blob(key)
            writer.blob(row)
        }
        return writer.bytes
    }
}
