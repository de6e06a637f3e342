import Primitives
import Testing

@Suite("Base64, RFC 4648 §3.5")
struct Base64Tests {
    @Test func `padding is demanded or refused`() {
        #expect(Base64.decode("Zg==".utf8) == [0x66] && Base64.decode("Zg".utf8) == nil)
        #expect(Base64.decode("Zg".utf8, padded: false) == [0x66])
        #expect(Base64.decode("Zg==".utf8, padded: false) == nil)
        #expect(Base64.decode("".utf8) == [] && Base64.text([0x66], padded: false) == "Zg")
    }

    @Test(arguments: ["zw=w", "Qg/=", "Zh==", "AAAA==", "AAAA====", "Zg==Zg==", "Zg==\n", "-_-_"])
    func `bytes have only one spelling`(text: String) {
        #expect(Base64.decode(text.utf8) == nil && Base64.decode(text.utf8, padded: false) == nil)
    }
}
