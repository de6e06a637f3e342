import Testing

@testable import OpenSSL

@Suite("AES-256-GCM") struct AEADTests {
    private let key = [UInt8](repeating: 0, count: 32)

    /// Test case 14 of McGrew and Viega, "The Galois/Counter Mode of Operation".
    @Test func `the published vector opens`() {
        let text: [UInt8] = [
            0xCE, 0xA7, 0x40, 0x3D, 0x4D, 0x60, 0x6B, 0x6E, 0x07, 0x4E, 0xC5, 0xD3, 0xBA, 0xF3,
            0x9D, 0x18, 0xD0, 0xD1, 0xC8, 0xA7, 0x99, 0x99, 0x6B, 0xF0, 0x26, 0x5B, 0x98, 0xB5,
            0xD4, 0x8A, 0xB9, 0x19,
        ]
        let opened = AEAD.open([UInt8](repeating: 0, count: 12) + text, key: self.key, context: [])
        #expect(opened == [UInt8](repeating: 0, count: 16))
    }

    @Test(arguments: [0, 1, 17, 100_000])
    func `what is sealed opens, and looks different each time`(count: Int) {
        let plain = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        let sealed = AEAD.seal(plain, key: self.key, context: [1])
        #expect(AEAD.open(sealed, key: self.key, context: [1]) == plain)
        #expect(AEAD.seal(plain, key: self.key, context: [1]) != sealed)
    }

    @Test func `another key, another context, a changed byte or a cut opens nothing`() {
        let sealed = AEAD.seal([1, 2, 3], key: self.key, context: [1])
        #expect(AEAD.open(sealed, key: [1] + self.key.dropFirst(), context: [1]) == nil)
        #expect(AEAD.open(sealed, key: self.key, context: [2]) == nil)
        for index in sealed.indices {
            var changed = sealed
            changed[index] ^= 1
            #expect(AEAD.open(changed, key: self.key, context: [1]) == nil)
            #expect(AEAD.open(Array(sealed[..<index]), key: self.key, context: [1]) == nil)
        }
    }
}
