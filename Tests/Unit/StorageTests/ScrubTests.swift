// ScrubTests.swift - a scrub removes all deleted text, and nothing else, wherever it is cut off.

import Foundation
import Primitives
import Spool
import Testing

@testable import Storage

@Suite("Scrubbing")
struct ScrubTests {
    /// Odd numbers, whose content does not compress.
    private static let numbers = Array(stride(from: 1, to: 60, by: 2))
    private static let ended = [1, 9, 25, 45, 59]
    private static let bodyBytes = 9000

    /// Deleted text is in old files, in sealed segments, in the open one and in spare files.
    private func filled(_ files: FaultyFiles, _ options: StorageOptions = smallOptions()) throws
        -> Rig
    {
        let rig = try Rig(options: options, files: files)
        rig.storage.appendNote(queueID(1000), [1])
        for (place, number) in Self.numbers.enumerated() {
            let store = number % 3 == 0 ? rig.streamed : rig.body
            _ = store(number, Self.bodyBytes)
            #expect(rig.durable(rig.entry(place + 1)))
        }
        #expect(rig.checkpoint([RowChange(key: [1], row: [7])], index: Self.numbers.count) == nil)
        #expect(rig.told.until { _ in rig.storage.statistics().segments <= 3 })
        rig.told.change { $0.garbage = Set(Self.ended.map { queueID($0) }) }
        return rig
    }

    private func begin(_ rig: Rig) -> Monitor<Bool?> {
        let isDone = Monitor<Bool?>(nil)
        rig.storage.scrub { result in isDone.withLock { $0 = (try? result.get()) != nil } }
        return isDone
    }

    private func scrub(_ rig: Rig) -> Bool {
        let isDone = self.begin(rig)
        #expect(rig.told.until { told in told.fault != nil || isDone.withLock { $0 != nil } })
        return isDone.withLock { $0 == true }
    }

    private func found(_ rig: Rig, _ texts: [[UInt8]]) throws -> Int {
        let files = try FileManager.default.subpathsOfDirectory(atPath: rig.directory.path)
            .compactMap { FileManager.default.contents(atPath: "\(rig.directory.path)/\($0)") }
        return texts.count { text in files.contains { $0.range(of: Data(text)) != nil } }
    }

    private var deleted: [[UInt8]] { Self.ended.map { content($0, 32) } + [Array("entry ".utf8)] }

    private func expectTheRest(_ rig: Rig) throws {
        for number in Self.numbers where !Self.ended.contains(number) {
            rig.expectBody(number, Self.bodyBytes)
        }
        var rows: [[UInt8]] = []
        try rig.recovery.forEachRow { rows.append(Array($1)) }
        #expect(rows == [[7]])
        #expect(rig.recovery.notes.contains(OutcomeNote(queueID: queueID(1000), bytes: [1])))
    }

    @Test func `it waits for a checkpoint, and later checkpoints go into the new file`() throws {
        let rig = try self.filled(FaultyFiles())
        #expect(rig.durable(rig.entry(31)))
        #expect(try self.found(rig, self.deleted) == self.deleted.count)
        let isDone = self.begin(rig)
        #expect(rig.told.until { $0.wanted == 31 })
        #expect(try self.found(rig, [Array("entry 31".utf8)]) == 1)
        #expect(rig.checkpoint([], index: 31) == nil)
        #expect(rig.told.until { _ in isDone.withLock { $0 == true } })
        #expect(try self.found(rig, self.deleted) == 0)
        #expect(rig.durable(rig.entry(32)))
        #expect(rig.checkpoint([], index: 32) == nil)
        rig.close()
        let next = try Rig(rig.directory)
        #expect(next.recovery.checkpoint?.appliedIndex == 32)
        try self.expectTheRest(next)
    }

    @Test(arguments: [Call.sync, .rename, .syncDirectory, .remove])
    func `a power loss at any step loses nothing, and the next scrub finishes`(call: Call) throws {
        var dice = Generator(seed: 5)
        for step in 1...200 {
            let files = FaultyFiles()
            let rig = try self.filled(files)
            files.staysBroken = true
            files.plan = FaultyFiles.Plan(call: call, nth: files.count(call) + step, errno: EIO)
            let isComplete = self.scrub(rig)
            files.die()
            rig.close()
            try files.crash(.lose, &dice)
            let next = try Rig(rig.directory)
            try self.expectTheRest(next)
            next.told.change { $0.garbage = Set(Self.ended.map { queueID($0) }) }
            #expect(self.scrub(next))
            #expect(try self.found(next, self.deleted) == 0)
            try self.expectTheRest(next)
            if isComplete { return #expect(step > 3) }
        }
        Issue.record("no scrub came to its end")
    }

    private var withMark: StorageOptions {
        var options = smallOptions()
        options.lowWaterBytes = 10 << 20
        return options
    }

    @Test func `the checkpoint's copy waits if it would make the node refuse mail`() throws {
        let files = FaultyFiles()
        files.free = 10 << 20
        let rig = try Rig(options: self.withMark, files: files)
        #expect(rig.durable(rig.entry(1)))
        #expect(rig.checkpoint([], index: 1) == nil)
        #expect(!self.scrub(rig))
        files.free = 11 << 20
        let isDone = Monitor(false)
        rig.storage.scrubCheckpoint { result in isDone.withLock { $0 = (try? result.get()) != nil }
        }
        #expect(rig.told.until { _ in isDone.withLock { $0 } })
        #expect(rig.storage.borrowedBytes() == 0)
    }

    @Test func `it goes on while space is low`() throws {
        let files = FaultyFiles()
        files.free = 20 << 20
        let rig = try self.filled(files, self.withMark)
        files.free = 1 << 20
        #expect(rig.told.until { _ in rig.storage.level == .low })
        #expect(self.scrub(rig))
        #expect(try self.found(rig, self.deleted) == 0)
        rig.close()
        try self.expectTheRest(Rig(rig.directory))
    }

    @Test func `kept bodies outlast a scrub, and give way to a snapshot`() throws {
        let files = FaultyFiles()
        files.free = 10 << 20
        let rig = try self.filled(files)
        rig.told.change { $0.kept = [queueID(5)] }
        rig.storage.expectKeptBodies(true)
        #expect(self.scrub(rig))
        rig.expectBody(5, Self.bodyBytes)
        #expect(throws: SnapshotError.self) { try rig.begin(11 << 20).get() }
        #expect(rig.told.until { _ in !rig.storage.lacking([queueID(5)]).isEmpty })
        rig.expectBody(7, Self.bodyBytes)
    }
}
