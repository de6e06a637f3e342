// BatchTests.swift - conditions, limits and results of a batch, in both kinds of table.

import Primitives
import Tables
import Testing

@Suite("Batches of changes") struct BatchTests {
    private static let kinds = [Small.table, Large.table]

    private func put(
        _ table: Table, _ name: String, _ number: UInt64 = 0, end: UInt64 = 0,
        if condition: TableBatch.Condition = .always,
        else otherwise: TableBatch.Otherwise = .refuseBatch, into batch: inout TableBatch
    ) {
        let row = Small(name, number, end: end)
        batch.add(table.id, row.key, row.value, if: condition, else: otherwise)
    }

    @Test(arguments: kinds) func `each condition holds for the rows that it names`(table: Table)
        throws
    {
        var tables = TableSet()
        tables.apply {
            self.put(table, "kept", 2, into: &$0)
            self.put(table, "evictable", 1, into: &$0)
            self.put(table, "expired", 2, end: 5, into: &$0)
        }
        func version(_ name: String) throws -> TableBatch.Condition {
            .version(try #require(tables.info(in: table, Small.key(name), at: .zero)).version)
        }
        let expected: [(TableBatch.Condition, [String])] = [
            (.always, ["kept", "evictable", "expired", "missing"]),
            (.absent, ["expired", "missing"]),
            (.absentOrEvictable, ["evictable", "expired", "missing"]),
            (.expired, ["expired"]), (try version("kept"), ["kept"]), (try version("expired"), []),
        ]
        for (condition, names) in expected {
            for name in expected[0].1 {
                var (strict, lenient) = (tables, tables)
                let results = [
                    strict.apply(at: 5) { self.put(table, name, 8, if: condition, into: &$0) },
                    lenient.apply(at: 5) {
                        self.put(table, name, 8, if: condition, else: .skip, into: &$0)
                    },
                ]
                let holds = names.contains(name)
                #expect(results[0] == (holds ? .applied(changed: 1) : .conflict(index: 0)))
                #expect(results[1] == .applied(changed: holds ? 1 : 0))
                #expect((strict.sums != tables.sums) == holds && strict.sums == lenient.sums)
            }
        }
    }

    @Test func `a batch that is refused changes no table`() {
        var tables = TableSet()
        tables.apply { $0.put(Large("a")) }
        let before = tables.sums
        let long = RowKey(String(repeating: "x", count: RowKey.bytesMax))
        let endings: [(TableResult, (inout TableBatch) -> Void)] = [
            (.conflict(index: 2), { $0.put(Small("b"), if: .absent) }),
            (.invalid(index: 2), { $0.put(Counter("later level", 1)) }),
            (.invalid(index: 2), { $0.add(9, RowKey(), nil, if: .always, else: .skip) }),
            (.invalid(index: 2), { $0.add(1, Small.key("c"), [1], if: .always, else: .skip) }),
            (
                .invalid(index: 2),
                { $0.add(1, RowKey("a", "b", "c"), [1, 1], if: .always, else: .skip) }
            ),
            (.invalid(index: 2), { $0.delete(Small.self, long) }),
            (.full(table: 1), { $0.put(Small(String(repeating: "x", count: 8000))) }),
        ]
        for (expected, ending) in endings {
            let result = tables.apply(level: 4) {
                $0.delete(Large.self, Large.key("a"))
                $0.put(Small("b"))
                ending(&$0)
            }
            #expect(result == expected && tables.sums == before && tables.unsavedCount == 1)
        }
        #expect(
            tables.apply { $0.put(Counter("must not expire", 1, end: 1)) } == .invalid(index: 0))
    }

    @Test(arguments: kinds) func `a full table takes what does not make it grow`(table: Table) {
        var tables = TableSet()
        let filled = tables.apply {
            for n in 0..<table.rowsMax { self.put(table, "\(n)", into: &$0) }
        }
        #expect(filled == .applied(changed: UInt32(table.rowsMax)))
        #expect(tables.apply { self.put(table, "x", into: &$0) } == .full(table: UInt32(table.id)))
        let swapped = tables.apply {
            self.put(table, "x", into: &$0)
            self.put(table, "1", 4, into: &$0)
            $0.add(table.id, Small.key("0"), nil, if: .always, else: .skip)
        }
        #expect(swapped == .applied(changed: 3) && tables.count(of: table) == table.rowsMax)
    }

    @Test func `a batch has a limit of changes and of bytes`() {
        var tables = TableSet()
        func result(_ count: Int, keyBytes: Int) -> TableResult {
            let key = RowKey(bytes: Array(repeating: 7, count: keyBytes))
            return tables.apply { for _ in 0..<count { $0.delete(Small.self, key) } }
        }
        let (count, long) = (TableBatch.changesMax, TableBatch.bytesMax / RowKey.bytesMax)
        #expect(result(count, keyBytes: 1) == .applied(changed: 0))
        #expect(result(count + 1, keyBytes: 1) == .invalid(index: UInt32(count)))
        #expect(result(long, keyBytes: RowKey.bytesMax) == .applied(changed: 0))
        #expect(result(long + 1, keyBytes: RowKey.bytesMax) == .invalid(index: UInt32(long)))
    }

    @Test func `a change sees those before it, and a row may merge with the old one`() {
        var tables = TableSet()
        for _ in 0..<2 {
            let result = tables.apply {
                for number in [2, 0, 3] { $0.put(Counter("a", UInt64(number))) }
            }
            #expect(result == .applied(changed: 2))
        }
        #expect(tables.row(Counter.self, Counter.key("a"), at: .zero)?.number == 10)
    }

    @Test func `a copy for readers keeps its rows, and names what has changed since`() {
        var tables = TableSet()
        tables.apply { for name in ["a", "b", "c"] { $0.put(Small(name)) } }
        let old = tables.rows(Small.self, at: .zero)
        tables.apply {
            $0.delete(Small.self, Small.key("a"))
            for row in [Small("b"), Small("c", 2), Small("d")] { $0.put(row) }
        }
        let new = tables.rows(Small.self, at: .zero)
        #expect(old.all().map(\.name) == ["a", "b", "c"] && new[Small.key("c")]?.number == 2)
        #expect(new.changedKeys(since: old) == ["a", "c", "d"].map(Small.key))
    }

    @Test func `writers wait while a node has many changes to save`() {
        var (recent, batch) = (RecentChanges(), TableBatch())
        batch.add(
            1, RowKey(), Array(repeating: 0, count: recent.stepBytes), if: .always, else: .skip)
        for index in UInt64(1)...100 { recent.applied(batch, at: index) }
        #expect([93, 92].map { recent.needsCheckpoint(saved: $0, applied: 100) } == [false, true])
        #expect([53, 52].map { recent.isOverloaded(saved: $0, applied: 100) } == [false, true])
        #expect(!recent.isOverloaded(saved: 0, applied: 47))
    }
}
