import Primitives
import Testing

@Suite("Text files as editors save them")
struct SavedTextTests {
    private static let text = "a = \"ü€😀\"\n\nlast\n"

    private static func utf16(_ text: String, isBigEndian: Bool) -> [UInt8] {
        text.utf16.flatMap { unit in
            let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xFF))
            return isBigEndian ? [high, low] : [low, high]
        }
    }

    @Test func `marks, encodings and line ends make no difference`() throws {
        for lineEnd in ["\n", "\r\n", "\r"] {
            let text = Self.text.replacing("\n", with: lineEnd)
            let utf8 = Array(text.utf8)
            let little = Self.utf16(text, isBigEndian: false)
            let big = Self.utf16(text, isBigEndian: true)
            for bytes in [
                utf8, [0xEF, 0xBB, 0xBF] + utf8, little, [0xFF, 0xFE] + little, big,
                [0xFE, 0xFF] + big,
            ] {
                #expect(try SavedText.read(bytes) == Self.text)
            }
            #expect(SavedText.isPlain(utf8) && !SavedText.isPlain([0xEF, 0xBB, 0xBF] + utf8))
            #expect(!SavedText.isPlain(little) && !SavedText.isPlain([0xFE, 0xFF] + big))
        }
        #expect(try SavedText.read([]) == "" && SavedText.read([0xEF, 0xBB, 0xBF]) == "")
        #expect(try SavedText.firstLine([0xEF, 0xBB, 0xBF] + Array("key\r\nmore".utf8)) == "key")
        #expect(try SavedText.firstLine(Array("\n \n a b \nmore".utf8)) == "a b")
        #expect(SavedText.readLeniently([0xEF, 0xBB, 0xBF, 0xF6, 13, 10, 97]) == "\u{FFFD}\na")
    }

    @Test(
        arguments: [
            ([0x61, 0x0D, 0x0A, 0x6A, 0xF6, 0x0A], 2, "byte F6"),
            ([0x61, 0x0D, 0xF6], 2, "byte F6"),
            ([0xFF, 0xFE, 0x61, 0x00, 0x0A, 0x00, 0x00, 0xD8], 2, "UTF-16"),
            ([0xFF, 0xFE, 0x61, 0x00, 0x62], 1, "UTF-16"),
        ] as [([UInt8], Int, String)])
    func `what is no text is told with its line`(bytes: [UInt8], line: Int, what: String) throws {
        let fault = #expect(throws: SavedText.Fault.self) { try SavedText.read(bytes) }
        #expect(fault?.line == line && fault?.what.contains(what) == true)
    }

    @Test(arguments: [
        "\u{FEFF}", "\u{200B}", "\u{A0}", "\u{200E}", "\u{202C}", "\u{2060}", "\u{AD}", "\u{1A}",
    ])
    func `an invisible character is removed at an edge, and named inside`(hidden: String) {
        let text = "a#1\n\n\(hidden)# note\n\(hidden)b\(hidden) # note\n"
        let lines = SavedText.entries(of: text, comments: .atWordStart)
        #expect(lines.map(\.text) == ["a#1", "b"] && lines.map(\.number) == [1, 4])
        #expect(SavedText.words(of: "a\(hidden) \(hidden)b") == ["a", "b"])
        #expect(SavedText.value(ofVariable: "\(hidden)'a b'\(hidden)\r") == "a b")
        #expect(SavedText.flaw(in: "a\(hidden)b")?.what.contains("character U+") == true)
    }

    @Test func `a secret keeps the characters that release 0.4.0 kept`() throws {
        for secret in ["key\u{200E}", "\u{AD}key", "key\u{2764}\u{FE0F}", "a # b"] {
            #expect(try SavedText.firstLine(Array(" \(secret)\u{200B}\n".utf8)) == secret)
        }
        #expect(SavedText.value(ofVariable: " key\u{200B} \n", edges: .lineEnds) == " key\u{200B} ")
        #expect(SavedText.flaw(in: "jörg \u{2764}\u{FE0F}") == nil)
    }

    @Test func `the size of the pieces does not change the decoded text`() {
        let little = "\u{FEFF}a\r\n\u{1F40E}\rb".utf16.flatMap {
            [UInt8($0 & 0xFF), UInt8($0 >> 8)]
        }
        var decoder = SavedText.Decoder(head: little)
        var text: [UInt8] = []
        for byte in little { decoder.append([byte], isLast: false, to: &text) }
        decoder.append([], isLast: true, to: &text)
        #expect(text == Array("a\n\u{1F40E}\nb".utf8))
    }
}

@Suite("How much of the internet ranges hold")
struct AddressBlocksTests {
    private func areVast(_ texts: String...) -> Bool {
        AddressBlocks(texts.compactMap { AddressRange($0) }).coverAtLeast(v4Prefix: 7, v6Prefix: 15)
    }

    @Test func `halves, overlaps and pieces count as what they are together`() {
        #expect(self.areVast("0.0.0.0/1", "128.0.0.0/1") && self.areVast("8.0.0.0/7"))
        #expect(self.areVast("8.0.0.0/8", "9.0.0.0/8") && !self.areVast("8.0.0.0/8", "8.1.0.0/8"))
        #expect(!self.areVast("8.0.0.0/8", "8.0.0.0/9", "9.0.0.0/9"))
        #expect(self.areVast("2002::/15") && !self.areVast("2002::/16"))
        #expect(self.areVast("::/0") && self.areVast("0.0.0.0/0"))
    }

    @Test func `private networks are nobody's business`() {
        #expect(!self.areVast("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "127.0.0.0/8"))
        #expect(!self.areVast("fc00::/7", "fe80::/10", "::1/128", "9.0.0.0/8"))
    }

    @Test(arguments: [
        ("10.1.2.3/8", "10.0.0.0"), ("10.1.2.3", "10.1.2.3"), ("10.1.2.3/0", "0.0.0.0"),
        ("2001:db8::1/32", "2001:db8::"), ("2001:db8:0:1:8000::1/65", "2001:db8:0:1:8000::"),
        ("2001:db8::1/128", "2001:db8::1"), ("2001:db8::1/64", "2001:db8::"),
    ])
    func `a network has no bits behind its prefix`(range: String, network: String) {
        #expect(AddressRange(range)?.network == IPAddress(network))
    }
}
