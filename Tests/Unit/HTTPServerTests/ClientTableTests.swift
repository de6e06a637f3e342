import Primitives
import Testing

@testable import HTTPServer

@Suite("Room for HTTP clients")
struct ClientTableTests {
    private static let (one, other) = (IPAddress(v4: 1), IPAddress(v4: 2))
    private static let quarter = ClientLimit.uploadBytes / 4
    private static let late = Instant.zero + ClientLimit.uploadLag + .milliseconds(1)

    private func table(of count: Int, limit: Int) -> ClientTable<Int> {
        var table = ClientTable<Int>(connectionsMax: limit)
        for id in 0..<count { #expect(table.open(id, from: Self.one) == .proceed(closing: [])) }
        return table
    }

    /// Connections 0 to 3 hold all memory; 4 and 5 hold none.
    private func withFullMemory() -> ClientTable<Int> {
        var table = self.table(of: 6, limit: 8)
        for id in 0..<4 {
            #expect(table.upload(Self.quarter, on: id, now: .zero) == .proceed(closing: []))
        }
        return table
    }

    @Test func `one connection too many replaces the one that was silent longest`() {
        var table = self.table(of: 4, limit: 4)
        table.noteActivity(of: 0, isServed: false)
        #expect(table.open(4, from: Self.one) == .proceed(closing: [1]))
        table.close(3)
        #expect(table.open(5, from: Self.one) == .proceed(closing: []))
    }

    @Test func `a flood from one host does not push out another host`() {
        var table = ClientTable<Int>(connectionsMax: 4)
        _ = table.open(0, from: Self.other)
        for id in 1..<50 {
            let action = table.open(id, from: IPAddress(v6: 7, UInt64(id)))
            #expect(action == .proceed(closing: id < 4 ? [] : [id - 3]))
        }
    }

    @Test func `requests in progress stay, and leave a quarter for others`() {
        var table = self.table(of: 8, limit: 8)
        for id in 0..<6 { table.noteActivity(of: id, isServed: true) }
        #expect(!table.isCrowded())
        table.noteActivity(of: 6, isServed: true)
        #expect(table.isCrowded())
        table.noteActivity(of: 7, isServed: false)
        #expect(table.open(8, from: Self.one) == .proceed(closing: [7]))
        table.noteActivity(of: 8, isServed: true)
        #expect(table.open(9, from: Self.one) == .refuse)
        table.close(0)
        table.noteActivity(of: 1, isServed: false)
        #expect(!table.isCrowded())
    }

    @Test func `full memory refuses large bodies, never small ones`() {
        var table = self.withFullMemory()
        #expect(table.upload(1, on: 0, now: .zero) == .refuse)
        #expect(table.upload(ClientLimit.smallBodyBytes, on: 4, now: .zero) != .refuse)
        #expect(table.upload(1, on: 4, now: .zero) == .refuse)
        #expect(table.upload(0, on: 1, now: .zero) == .proceed(closing: []))
        table.endUpload(on: 0)
        #expect(table.upload(1, on: 4, now: .zero) == .proceed(closing: []))
    }

    @Test func `uploads that trickle make room, and cannot go on afterwards`() {
        var table = self.withFullMemory()
        table.endUpload(on: 3)
        let almost = Instant.zero + ClientLimit.uploadLag
        _ = table.upload(1, on: 0, now: almost)
        _ = table.upload(ClientLimit.uploadBytesPerSecond, on: 1, now: almost)
        table.noteActivity(of: 2, isServed: true)
        #expect(table.upload(Self.quarter, on: 4, now: almost) == .refuse)
        #expect(table.upload(Self.quarter, on: 4, now: Self.late) == .proceed(closing: [0]))
        #expect(table.upload(0, on: 0, now: Self.late) == .refuse)
        table.endUpload(on: 0)
        // 1 keeps up, and 2 waits for the node.
        #expect(table.upload(Self.quarter, on: 5, now: Self.late) == .refuse)
    }

    @Test func `a request holds its memory after its client has gone`() {
        var table = self.withFullMemory()
        for id in 0..<4 { table.close(id) }
        #expect(table.upload(Self.quarter, on: 4, now: Self.late) == .refuse)
        table.allow(messageBytes: 3 * Self.quarter)
        #expect(table.upload(Self.quarter, on: 4, now: Self.late) == .proceed(closing: []))
    }
}
