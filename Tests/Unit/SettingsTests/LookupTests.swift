import Primitives
import Settings
import Testing

@Suite("Lookup tables")
struct LookupTests {
    private func parse(_ text: String) throws -> LookupText {
        try LookupText(Array(text.utf8), checks: LookupChecks(table: "t", Settings()))
    }

    private func table(_ text: String) throws -> LookupTable {
        let pages = try self.parse(text).pages
        return try #require(LookupTable(name: "t", pages: pages))
    }

    @Test func `every row of several pages is found, and one change touches one page`() throws {
        let lines = (0..<5000).map { "user\($0)@example.org value \($0)\n" }
        let all = try self.table(lines.joined())
        for number in 0..<5000 {
            #expect(all.row(written: "user\(number)@example.org")?.value == "value \(number)")
            #expect(all.row(written: "user\(number)@example.or") == nil)
        }
        let fewer = try self.table(lines.dropFirst().reversed().joined())
        let changed = zip(all.pages, fewer.pages).count { $0.0 != $0.1 }
        #expect(all.pages.count > 4 && changed == 1)
        #expect(all.countOfKeys(missingFrom: fewer) == 1)
    }

    @Test func `the first of two rows counts`() throws {
        #expect(try self.table("a 1\nA 2\n").row(written: "a")?.value == "1")
        #expect(try self.parse("a 1\nA 2\na 1\n").warnings.count == 1)
    }

    @Test(arguments: [LookupUse.routes, .access])
    func `a domain's row wins over its parent's row`(use: LookupUse) throws {
        let keys = ["@a.b.example.org", "a.b.example.org", ".b.example.org", ".example.org"]
        for first in keys.indices {
            let table = try self.table(keys[first...].joined(separator: "\n"))
            #expect(
                table.find("jo@a.b.example.org", for: use, delimiters: "+").row?.key == keys[first])
        }
    }

    @Test func `the longest prefix wins`() throws {
        let table = try self.table("10 a\n10.1.0.0/17 b\n10.1.2.3 c\n[2001:DB8::]/32 d\n")
        let found = ["10.9.9.9", "10.1.2.4", "10.1.2.3", "2001:db8::1", "100.1.2.3"].map {
            table.find($0, for: .clients, delimiters: "+").row?.value
        }
        #expect(found == ["a", "b", "c", "d", nil])
    }

    @Test(arguments: [
        ("lmtp:[127.0.0.1]:8024", "lmtp://127.0.0.1:8024"), ("lmtp:inet:box", "lmtp://box:24"),
        ("relay:example.org", "mx://example.org:25"), ("smtp:", "mx"),
        (":[IPv6:::1]:submission", "smtp://[::1]:587"), ("lmtp:unix:/run/a", "lmtp:unix:/run/a"),
    ])
    func `a transport becomes a next hop`(value: String, via: String) {
        #expect(RouteValue(value) == .host(via: via, reply: nil))
    }

    @Test(arguments: ["", "lmtp:", "smtp:[a], [b]", "smtp:[$1]", "maildir:/srv", "table:t"])
    func `other values are no next hop`(value: String) { #expect(RouteValue(value) == nil) }

    @Test(arguments: [
        ("a@x.example # Ann", ""), ("a@x.example OK\t#left in May", "OK"),
        ("a@x.example b@y, # Bob\n  c@y # Cy", "b@y, c@y"),
        ("a@x.example REJECT see #12", "REJECT see #12"),
        ("a@x.example \"b # c\"@y", "\"b # c\"@y"), ("a@x.example b#c", "b#c"),
    ]) func `a comment is no part of a value`(text: String, value: String) throws {
        #expect(try self.table(text + "\n").row(written: "a@x.example")?.value == value)
    }

    @Test(arguments: [
        "Ann A Smith <i@x.example>", "\"Desk, Info\" <i@x.example>", "Ö. <i@x.example>",
    ])
    func `a name before an address is not taken for a key`(line: String) throws {
        #expect(throws: SavedText.Fault.self) { try self.parse(line + "\n") }
        let text = try self.parse("root <a@x.example>\nCOM reject ask <b@x.example>\n\(line)\n")
        #expect(text.rows == 2 && text.warnings.count == 1)
    }

    @Test func `rows and expressions have limits`() throws {
        let row = "a " + String(repeating: "x", count: LookupText.Limit.rowBytes - 2)
        let expressions = String(repeating: "/a/ x\n", count: LookupText.Limit.expressions)
        _ = try self.parse(row + "\n" + expressions)
        #expect(try self.parse(row + "x\n").warnings.count == 1)
        #expect(try self.table(row + "x\n").row(written: "a")?.value == "|")
        #expect(throws: SavedText.Fault.self) { try self.parse(expressions + "/b/ x\n") }
    }

    @Test func `a row cannot choose who gets a password`() {
        let route = "[[route]]\nvia = \"table:t\"\n"
        #expect(faults(good(route)).isEmpty)
        #expect(faults(good(route + "user = \"a\"\npassword = \"b\"\n")).count == 1)
    }
}
