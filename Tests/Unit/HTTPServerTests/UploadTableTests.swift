// UploadTableTests.swift - which request bodies get memory, and which ones make room.

import Primitives
import Testing

@testable import HTTPServer

@Suite("Memory for HTTP uploads")
struct UploadTableTests {
    private typealias Table = UploadTable<Int>

    private static let quarter = UploadLimit.bytes / 4
    private static let late = Instant.zero + UploadLimit.lag + .milliseconds(1)
    private static var fits: Table.Action { .proceed(closing: []) }

    /// The uploads 0 to 3 hold all that may arrive.
    private func full() -> Table {
        var table = Table()
        for id in 0..<4 {
            #expect(table.add(.init(bytes: Self.quarter), on: id, now: .zero) == Self.fits)
        }
        return table
    }

    /// A node of 128 MiB that uses 22 MiB, so that uploads have 90 MiB.
    private func small() -> Table {
        var table = Table()
        table.allow(bodyBytes: UploadLimit.bytes, memoryBytes: 128 << 20)
        table.note(residentBytes: 22 << 20)
        return table
    }

    private func json(mebibytes: Int, isLast: Bool = false) -> Table.Piece {
        Table.Piece(bytes: mebibytes << 20, copies: 3, isLast: isLast)
    }

    @Test func `full memory refuses large bodies, never small ones`() {
        var table = self.full()
        let small = Table.Piece(bytes: UploadLimit.smallBodyBytes)
        #expect(table.add(small, on: 4, now: .zero) == Self.fits)
        #expect(table.add(.init(bytes: 0, isLast: true), on: 1, now: .zero) == Self.fits)
        #expect(table.add(.init(bytes: 1), on: 4, now: .zero) == .refuse)
        table.end(1)
        #expect(table.add(.init(bytes: Self.quarter), on: 5, now: .zero) == Self.fits)
    }

    @Test func `uploads that trickle make room, and cannot go on afterwards`() {
        var table = self.full()
        table.end(3)
        let almost = Instant.zero + UploadLimit.lag
        let quarter = Table.Piece(bytes: Self.quarter)
        _ = table.add(.init(bytes: 1), on: 0, now: almost)
        _ = table.add(.init(bytes: UploadLimit.bytesPerSecond), on: 1, now: almost)
        _ = table.add(.init(bytes: 0, isLast: true), on: 2, now: almost)
        #expect(table.add(quarter, on: 4, now: almost) == .refuse)
        #expect(table.add(quarter, on: 4, now: Self.late) == .proceed(closing: [0]))
        #expect(table.add(.init(bytes: 0, isLast: true), on: 0, now: Self.late) == .refuse)
        table.end(0)
        // Upload 1 keeps up, and upload 2 waits for the node.
        #expect(table.add(quarter, on: 5, now: Self.late) == .refuse)
    }

    @Test func `a body fits with all its copies, and not with one byte more`() {
        var table = self.small()
        #expect(table.add(self.json(mebibytes: 30), on: 0, now: .zero) == Self.fits)
        #expect(table.add(.init(bytes: 1, copies: 3), on: 0, now: .zero) == .refuse)
        #expect(table.largestBody(copies: 2) == 44 << 20)
        table.allow(bodyBytes: 64 << 20, memoryBytes: 512 << 20)
        #expect(table.largestBody(copies: 2) == 64 << 20)
    }

    @Test func `of uploads that grow together, one is completed`() {
        var table = self.small()
        var growing = [0, 1, 2, 3]
        for _ in 0..<24 {
            growing.removeAll { table.add(self.json(mebibytes: 1), on: $0, now: .zero) == .refuse }
        }
        #expect(growing.count == 1)
        let last = self.json(mebibytes: 0, isLast: true)
        #expect(table.add(last, on: growing.first ?? 0, now: .zero) == Self.fits)
    }

    @Test func `a body counts once while it arrives, and with its copies when it is complete`() {
        var table = self.small()
        _ = table.add(self.json(mebibytes: 20), on: 0, now: .zero)
        #expect(table.add(self.json(mebibytes: 20, isLast: true), on: 1, now: .zero) == Self.fits)
        #expect(table.add(self.json(mebibytes: 4), on: 2, now: .zero) == .refuse)
        table.end(1)
        #expect(table.add(self.json(mebibytes: 4), on: 3, now: .zero) == Self.fits)
    }

    @Test func `the rest of the process takes room from uploads, but never all of it`() {
        var table = self.small()
        table.note(residentBytes: 120 << 20)
        #expect(table.add(self.json(mebibytes: 6), on: 0, now: .zero) == .refuse)
        #expect(table.add(self.json(mebibytes: 5, isLast: true), on: 1, now: .zero) == Self.fits)
        // The copies of upload 1 may not have been made yet, so a lower figure proves nothing.
        table.note(residentBytes: 37 << 20)
        #expect(table.add(self.json(mebibytes: 6), on: 2, now: .zero) == .refuse)
        table.end(1)
        table.note(residentBytes: 22 << 20)
        #expect(table.add(self.json(mebibytes: 30), on: 3, now: .zero) == Self.fits)
    }
}
