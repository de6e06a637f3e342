// WireTests.swift - forms, XML and the limits of a request.

import API
import NIOCore
import Primitives
import SES
import Testing

@Suite("SES's wire formats") struct WireTests {
    private func read(_ form: String) throws -> JSON {
        try FormReader.tree(FormReader.parameters(ByteBuffer(string: form)))
    }

    @Test func `a form becomes a tree, whose lists are in the order of their numbers`() throws {
        let tree = try self.read("L.member.10=z&A.B=x+y%2b%zz%4&&L.member.9=%C3%BC&E=&F")
        #expect(tree == ["E": "", "F": "", "L": .list(["ü", "z"]), "A": ["B": "x y+%zz%4"]])
        #expect(throws: SESError.self) { try self.read("L.member.1=a&L.member.01=b") }
    }

    @Test func `a value is the same wherever its escapes fall`() throws {
        var generator = Generator(seed: 1)
        let signs = ["a", "Z", "0", "-", "%", "&", "+", "=", " ", "ü", "*", "a", "b", "c"]
        for length in 0..<500 {
            let text = (0..<length % 40).map { _ in signs[Int(generator.below(14))] }.joined()
            let form = "a=\(percentEncoded(text))&b=\(percentEncoded(text))"
            #expect(try self.read(form) == ["a": .text(text), "b": .text(text)])
        }
    }

    @Test func `a form has limits on its parameters and their names`() throws {
        let (most, name) = (FormReader.Limit.parameters, String(repeating: "n", count: 100))
        _ = try self.read(String(repeating: "a=&", count: most))
        #expect(throws: SESError.self) { try self.read(String(repeating: "a=&", count: most + 1)) }
        _ = try self.read(name + "=1")
        #expect(throws: SESError.self) { try self.read(name + "n=1") }
    }

    @Test func `a raw message's header has a limit`() throws {
        func send(headerBytes: Int) throws {
            let start = "From: a@a.example\nTo: b@b.example\nX: "
            let filler = String(repeating: "x", count: headerBytes - start.utf8.count - 1)
            let data = Base64.text(Array((start + filler + "\n\nHello.").utf8))
            _ = try Members.reading(
                ["RawMessage": ["Data": .text(data)]], SESMessage.init(sendRawEmail:))
        }
        try send(headerBytes: 1 << 20)
        #expect(throws: SESError.self) { try send(headerBytes: 1 << 20 + 1) }
    }

    @Test func `a page has at most 1,000 entries`() throws {
        func size(_ wanted: Int) throws -> Int {
            try Members.reading(["PageSize": JSON(wanted)]) { members throws(SESError) in
                try Paging(&members, size: "PageSize").size
            }
        }
        #expect(try [size(0), size(1000)] == [1000, 1000])
        #expect(throws: SESError.self) { try size(1001) }
    }

    @Test func `a client's text stays text in XML`() {
        let answer = SESAnswer(.invalid("</Message>&\u{1}"), in: .v1, requestID: "1")
        let text = String(decoding: answer.body, as: UTF8.self)
        #expect(text.contains("<Message>&lt;/Message&gt;&amp;\u{FFFD}</Message>"))
    }
}
