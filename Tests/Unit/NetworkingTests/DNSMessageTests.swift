import Primitives
import Testing

@testable import Networking

@Suite("DNS messages, RFC 1035 §4.1")
struct DNSMessageTests {
    /// An answer to `MX a.b` with one record of that type and this data.
    private static func answer(_ data: [UInt8], code: UInt8 = 0) -> [UInt8] {
        [0, 1, 0x81, 0x80 | code, 0, 1, 0, 1, 0, 0, 0, 0] + [1, 0x61, 1, 0x62, 0, 0, 15, 0, 1]
            + [0xC0, 12, 0, 15, 0, 1, 0, 0, 0, 60, 0, UInt8(data.count)] + data
    }

    private static func read(_ message: [UInt8]) -> DNSResult {
        message.withUnsafeBytes { DNSMessage.read($0, .mx) }
    }

    @Test(
        arguments: [
            ([0], ""), ([1, 0x41, 1, 0x62, 0], "a.b"), ([1, 0x2D, 0], "-"), ([0xC0, 12], "a.b"),
            // No end, a label over the end, a dot inside, a control character, a loop.
            ([1, 0x41], nil), ([5, 0x41, 0], nil), ([1, 0x2E, 0], nil), ([1, 0x0A, 0], nil),
            ([0xC0, 35], nil), ([], nil),
        ] as [([UInt8], String?)])
    func `names in records are read with care`(wire: [UInt8], text: String?) {
        let result = Self.read(Self.answer([0, 5] + wire))
        #expect(result.failure == nil)
        #expect(result.exchangers.first?.host == (text == "" ? nil : text))
        #expect(result.hasNullMX == (text == ""))
    }

    @Test func `what is cut anywhere is no answer, and no harm`() {
        let whole = Self.answer([0, 5, 1, 0x61, 0])
        #expect(Self.read(whole).exchangers == [MXRecord(preference: 5, host: "a")])
        #expect(Self.read(whole).lifetime == .seconds(60))
        for count in 0..<whole.count {
            #expect(Self.read(Array(whole[..<count])).exchangers.isEmpty)
        }
        #expect(Self.read([]).failure?.kind == .server)
    }

    @Test func `servers' errors have their names`() {
        #expect(Self.read(Self.answer([], code: 5)).failure?.reason.hasSuffix("REFUSED") == true)
        #expect(Self.read(Self.answer([], code: 9)).failure?.reason.hasSuffix("code 9") == true)
        #expect(Self.read(Self.answer([0, 5, 0], code: 3)).noDomain)
    }
}
