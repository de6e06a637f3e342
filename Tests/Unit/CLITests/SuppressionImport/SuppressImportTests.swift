import Foundation
import Testing

@Suite("suppress import, with lists as people bring them")
struct SuppressImportTests {
    private static let rowBytesMax = 1 << 20

    @Test(arguments: [
        "ann@a.example\nbob@a.example", "\u{FEFF}ann@a.example \r\n\r\n# old\r\nbob@a.example\r\n",
        "Ann <ann@a.example>\rmailto:bob@a.example\r",
        "Bounces\n\nName;Address;Rate\nA, B;ann@a.example;1,5\n;;\nB;\"bob@a.example\";2\n",
        "From,Email,Why\nx@b.example,ann@a.example,\"No \"\"x@c.example\"\",\nsorry\"\n,bob@a.example,",
        "To,Note\n\"ann@a.example; bob@a.example\",gone\n",
        "1;\"ann@a.example, Bob <bob@a.example>\"\n", "\"ann@a.example\nbob@a.example\",1\n",
        "1\tann@a.example\n2\tbob@a.example\n", "email\nann@a.example, bob@a.example\n",
        "# by x@b.example\nann@a.example\nEmail\nbob@a.example\n",
        "ann@a.example # moved to x@b.example\nBob <bob@a.example>  #gone\n",
        "email,why\nann@a.example,\"open\nbob@a.example,\"closed\"\n",
    ])
    func `a file gives the same addresses however it was saved`(text: String) {
        let wide: [UInt8] =
            [0xFF, 0xFE] + text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
        for bytes in [Array(text.utf8), wide] {
            let list = ImportedList(bytes: bytes)
            #expect(list.addresses == ["ann@a.example", "bob@a.example"])
            #expect(list.outcome.status == 0)
        }
    }

    @Test(arguments: [
        "ann.a.example\nbob@a.example\n\nnobody\n",
        "By x@b.example,\nemail,name\nbob@a.example,Bob\n,Nobody\n",
        "[{\"email\":\"ann\"},\n{\"email\":\"bob@a.example\"},\n\n{\"email\":\"\\x\"}]",
    ])
    func `a bad row of a file is named by its line, also the first`(text: String) {
        let list = ImportedList(text)
        #expect(list.addresses == ["bob@a.example"] && list.outcome.status == 65)
        #expect(list.outcome.messages.map { $0.prefix(5) } == ["-:1: ", "-:4: ", "to un", "posth"])
    }

    @Test func `two columns of addresses are not guessed between`() {
        let table = "one,two\nx@b.example,ann@a.example\n"
        for text in [table, "email,from\n,x@b.example\n"] {
            let list = ImportedList(text)
            #expect(list.outcome.status == 65 && list.addresses.isEmpty)
            #expect(list.outcome.messages[0].contains("--column"))
        }
        for column in ["2", "Two"] {
            #expect(ImportedList(table, "--column", column).addresses == ["ann@a.example"])
        }
        let json = #"[{"email":"x@b.example","two":"ann@a.example"}]"#
        #expect(ImportedList(json, "--column", "Two").addresses == ["ann@a.example"])
    }

    @Test(arguments: [
        ("PK\u{3}\u{4}..unsubscribed.csv", "a ZIP archive"),
        ("PK\u{3}\u{4}..[Content_Types].xml", "a spreadsheet"),
        ("\u{D0}\u{CF}\u{11}\u{E0}ann@a.example", "a spreadsheet"), ("\u{1F}\u{8B}..", "gzip"),
        ("<!DOCTYPE html>\nann@a.example", "a web page"), ("ab\0\nann@a.example", "not text"),
        ("HTTP/2 200\r\n\r\n[{\"email\":\"ann@a.example\"}]", "JSON with other text"),
    ])
    func `another kind of file is refused by name`(start: String, name: String) {
        let list = ImportedList(bytes: start.unicodeScalars.map { UInt8($0.value) })
        #expect(list.outcome.status == 65 && list.addresses.isEmpty)
        #expect(list.outcome.messages[0].contains(name))
    }

    @Test func `the rows before a cut are added, and the cut is named`() {
        let list = ImportedList("[{\"email\":\"ann@a.example\"},\n{\"email\":\"cy@a.example\",\"st")
        #expect(list.addresses == ["ann@a.example"] && list.outcome.status == 65)
        #expect(list.outcome.messages[0].contains("-:2: the JSON is broken or cut short"))
        #expect(list.outcome.messages[0].contains("the first 1 addresses are done"))
    }

    @Test(arguments: [0, 1]) func `a row and JSON's depth have limits`(excess: Int) {
        let start = "bob@a.example,"
        let filler = String(repeating: "x", count: Self.rowBytesMax - start.count - 1 + excess)
        let long = ImportedList("ann@a.example,\n\(start)\(filler)\n")
        #expect(long.addresses.count == 2 - excess && long.outcome.status == 65 * Int32(excess))
        let (open, close) = ("[", "]")
        let deep = ImportedList(
            String(repeating: open, count: 16 + excess) + "\"ann@a.example\""
                + String(repeating: close, count: 16 + excess))
        #expect(deep.addresses.count == 1 - excess && deep.outcome.status == 65 * Int32(excess))
    }

    @Test(arguments: [false, true])
    func `a list that is longer than the window arrives whole`(isJSON: Bool) {
        let wanted = (10_000..<14_100).map { "😀\($0)@a.example" }
        let filler = String(repeating: "x", count: 520)
        let rows = wanted.map {
            isJSON ? #"{"email":"\#($0)","x":"\#(filler)"},"# : "\($0),\(filler)"
        }
        let text = ([isJSON ? #"{"items":["# : "email,x"] + rows + [isJSON ? "0]}" : "0,"])
            .joined(separator: "\r\n")
        let list = ImportedList(
            bytes: text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] })
        #expect(list.addresses == wanted)
        #expect(list.outcome.messages[0] == "-:4102: 0 is not an address")
    }

    @Test func `a request that fails twice is repeated`() {
        let list = ImportedList(
            bytes: Array("ann@a.example".utf8), failingAt: "ann@a.example", failures: 2)
        #expect(list.outcome.status == 0 && list.outcome.out == "added 1\n")
        #expect(list.outcome.messages == [list.undoAdvice])
    }

    @Test func `long rows make smaller requests`() {
        let domain = String(repeating: "abcdefghi.", count: 20) + "example"
        let reason = String(repeating: "\\", count: 120)
        let rows = (0..<2000).map { "u\($0)@\(domain),\(reason),1772488800" }
        let list = ImportedList((["email,reason,created"] + rows).joined(separator: "\n"))
        #expect(list.addresses.count == 2000 && list.requests.allSatisfy { $0.count < 1 << 20 })
    }

    @Test func `progress is drawn on a terminal, and a failure says how far it came`() throws {
        let folder = Folder()
        let (path, rows) = (folder.path + "/list", (10_000..<14_000).map { "u\($0)@a.example\n" })
        try rows.joined().write(toFile: path, atomically: false, encoding: .utf8)
        let list = ImportedList(
            bytes: [], file: path, typed: [], failingAt: "u13999@a.example")
        #expect(list.outcome.drawn.contains("###############               ] 50 %  2,000 rows"))
        #expect(list.outcome.drawn.hasSuffix(" \r") && list.outcome.status == 75)
        #expect(list.outcome.messages[0].contains("the first 2,000 addresses are done"))
        let dry = ImportedList(bytes: [], ["--dry-run"], file: path)
        #expect(dry.outcome.out == "would add up to 4,000\n" && dry.addresses.isEmpty)
        #expect(ImportedList(bytes: [], file: folder.path + "/none").outcome.status == 66)
    }
}
