// ShareTests.swift - the limit for each owner's rows.

import Primitives
import Tables
import Testing

private struct Shared: TestRow {
    static let table = Table(
        id: 1, name: "shared rows", level: 4, rowsMax: 12, kind: .large(), expires: true,
        backup: .included, share: Table.Share(rowsMax: 3, assuredRows: 1))
    var owner: String, name: String, number: UInt64, end: UInt64
}

extension TableSet {
    fileprivate mutating func put(_ names: [String], of owner: String) -> TableResult {
        self.apply { batch in
            for name in names { batch.put(Shared(owner: owner, name: name, number: 0, end: 0)) }
        }
    }
}

@Suite("Shares of a table") struct ShareTests {
    @Test func `an owner at its limit can replace rows, and takes nothing from another`() {
        var tables = TableSet([Shared.self], secret: HashSecret(1, 2))
        #expect(tables.put(["a", "b", "c", "d"], of: "ann") == .full(table: 1))
        #expect(tables.put(["a", "b", "c"], of: "ann") == .applied(changed: 3))
        #expect(tables.put(["d"], of: "ann") == .full(table: 1))
        let results = [tables.put(Shared("d")), tables.put(Shared("c", 2))]
        #expect(results == [false, true])
        let swap = tables.apply {
            $0.put(Shared("d"))
            $0.delete(Shared.self, Shared.key("a"))
        }
        #expect(swap == .applied(changed: 2))
        #expect(tables.put(["a"], of: "anna") == .applied(changed: 1))
        #expect(
            ["ann", "anna", "an"].map { tables.count(of: Shared.table, owner: $0) } == [3, 1, 0])
    }

    @Test func `the last quarter is kept for owners with few rows`() {
        var tables = TableSet([Shared.self], secret: HashSecret(1, 2))
        for owner in ["ann", "bob", "cy"] {
            #expect(tables.put(["a", "b", "c"], of: owner) == .applied(changed: 3))
        }
        #expect(tables.put(["a"], of: "dee") == .applied(changed: 1))
        #expect(tables.put(["b"], of: "dee") == .full(table: 1))
        #expect(tables.put(["a"], of: "eve") == .applied(changed: 1))
    }
}
