import Primitives
import Testing

@Suite("JSON, RFC 8259")
struct JSONTests {
    private func parse(_ text: String) throws -> JSON { try JSON.parse(Array(text.utf8)) }
    private func print(_ value: JSON) -> String { String(decoding: value.bytes, as: UTF8.self) }

    @Test(arguments: [
        "null", "true", "[]", "{}", "-1", "0", "9223372036854775807", "1.5", "\"\"",
        "{\"a\":[1,{\"b\":null},\"x\"],\"c\":false}", "\"\\u0000\\u007f\\\"\\\\\"", "\"Grüße 😀\"",
        "9223372036854775809", "19.90", "-0", "1E3", "0.1234567890123456789012",
    ])
    func `what is read is printed as it was`(text: String) throws {
        #expect(self.print(try self.parse(text)) == text)
    }

    /// Both the log and the admin interface write their texts so.
    @Test func `what acts on a terminal is escaped, and nothing else`() {
        let scalars = (0..<0x1_0000 as Range<UInt32>).compactMap { Unicode.Scalar($0) }
        let wrong = scalars.filter { scalar in
            var bytes: [UInt8] = []
            JSONText.append("a\(scalar)b", to: &bytes)
            return bytes != Array("\"a\(self.escaped(scalar))b\"".utf8)
        }
        #expect(scalars.count == 0x1_0000 - 0x800 && wrong == [])
        #expect(
            self.print("\u{1b}[31m\u{9b}\u{202e}\u{61c}é") == #""\u001b[31m\u009b\u202e\u061cé""#)
    }

    private func escaped(_ scalar: Unicode.Scalar) -> String {
        if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
        guard scalar.isControlling else { return "\(scalar)" }
        let code = String(scalar.value, radix: 16)
        return "\\u" + String(repeating: "0", count: 4 - code.count) + code
    }

    @Test func `escapes and spaces are read`() throws {
        #expect(
            try self.parse(" [ \"\\u00e9\\uD83D\\uDE00\\n\\/\" , 1e2 ] ")
                == .list(["é😀\n/", .number("1e2")]))
        #expect(try self.parse("9223372036854775808").asReal == 9_223_372_036_854_775_808)
    }

    @Test(arguments: [
        "", " ", "nul", "[1,]", "[1 2]", "{\"a\"}", "{\"a\":}", "{a:1}", "{\"a\":1,}", "01", "-",
        "1.",
        ".5", "1e", "1e999", "\"", "\"\\x\"", "\"\\u12\"", "\"\\ud800\"", "\"\\ud800\\u0041\"",
        "\"\\udc00\"", "\"\u{1}\"", "1 1", "[", "{\"a\":1", "-01", "+1", "NaN",
    ])
    func `what is not JSON is refused`(text: String) {
        #expect(throws: JSONFault.self) { try self.parse(text) }
    }

    @Test func `bytes that are not UTF-8 are refused`() {
        #expect(throws: JSONFault.self) { try JSON.parse([0x22, 0xFF, 0x22]) }
    }

    @Test func `64 lists within each other are read, 65 are not`() throws {
        let nested = { (depth: Int) in
            String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        }
        _ = try self.parse(nested(64))
        #expect(throws: JSONFault(offset: 64, what: "too deep")) { try self.parse(nested(65)) }
    }

    @Test func `members are found by name, numbers by kind`() throws {
        let value = try self.parse("{\"a\":1,\"b\":{\"c\":\"x\"}}")
        #expect(value["a"]?.asInteger == 1 && value["a"]?.asReal == 1 && value["z"] == nil)
        #expect(value["b"]?["c"]?.asText == "x")
    }
}
