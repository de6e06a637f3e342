import Primitives
import Spool
import Testing

@testable import Storage

@Suite("Blocks of bodies")
struct BlockCodecTests {
    private static let text = Array((0..<2000).map { "line \($0)\r\n" }.joined().utf8)

    private func block(_ content: [UInt8], with zstandard: Zstandard?) -> [UInt8] {
        var block: [UInt8] = []
        content.withUnsafeBytes { BlockCodec.encode($0, with: zstandard, into: &block) }
        return block
    }

    private func content(_ blocks: [UInt8], atMost limit: Int = 1 << 20) -> [UInt8]? {
        var content: [UInt8] = []
        let count = blocks.withUnsafeBytes {
            BlockCodec.decode($0, atMost: UInt64(limit), into: &content)
        }
        return count == nil ? nil : content
    }

    @Test func `text repeats itself, and the base64 of random bytes does not`() {
        var dice = Generator(seed: 1)
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
        let encoded = (0..<20_000).map { _ in letters[Int(dice.next() % 64)] }
        #expect((encoded + Self.text).withUnsafeBytes(BlockCodec.hasRepeats))
        #expect(!(Self.text + encoded).withUnsafeBytes(BlockCodec.hasRepeats))
    }

    @Test func `one body may have blocks of each compression`() {
        let blocks = [
            self.block(Self.text, with: nil), self.block(Self.text, with: Zstandard()),
            self.block([7], with: Zstandard()),
        ]
        let kinds = blocks.map { $0.withUnsafeBytes { BlockHeader($0)?.compression } }
        #expect(kinds == [.lz4, .zstandard, .raw])
        #expect(blocks[1].count < blocks[0].count)
        #expect(self.content(Array(blocks.joined())) == Self.text + Self.text + [7])
    }

    @Test func `blocks expand no further than the body's size`() {
        let block = self.block(Self.text, with: Zstandard())
        #expect(self.content(block + block, atMost: 2 * Self.text.count) != nil)
        #expect(self.content(block + block, atMost: 2 * Self.text.count - 1) == nil)
    }

    @Test(arguments: [-1, 1])
    func `a frame of another size is damage, also with a valid checksum`(error: Int) {
        var block = self.block(Self.text, with: Zstandard())
        block.withUnsafeMutableBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            BlockHeader.seal(
                start, stored: bytes.count - BlockHeader.bytes, content: Self.text.count + error,
                .zstandard)
        }
        #expect(self.content(block) == nil)
    }
}
