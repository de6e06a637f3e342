// MailLedger.swift - what clients have sent, by number; whether servers get the same.
//
// Gives     the first broken promise of a run, whoever finds it.

import Cluster
import NIOCore
import OpenSSL
import Primitives

package struct MailLedger {
    /// By number.
    private var sent: [ByteBuffer] = []
    /// Some messages have several blocks.
    var hasLargeMail = true
    /// The first broken promise; nil: none is.
    package private(set) var violation: String?

    /// The content of a new message. Some of its lines compress well, some hardly.
    mutating func next(mayBeLarge: Bool = true) -> ByteBuffer {
        var generator = Generator(seed: UInt64(self.sent.count))
        var content = ByteBuffer(string: "Number: \(self.sent.count)\r\n\r\n")
        let isLarge = generator.chance(permille: 50) && mayBeLarge && self.hasLargeMail
        for _ in 0..<generator.below(isLarge ? 4000 : 20) {
            let isRandom = generator.chance(permille: 500)
            for _ in 0..<4 {
                let letters = isRandom ? generator.next() & 0x1F1F_1F1F_1F1F_1F1F : 0
                content.writeInteger(letters | 0x4040_4040_4040_4040)
            }
            content.writeStaticString("\r\n")
        }
        self.sent.append(content)
        return content
    }

    mutating func violate(_ text: String) { self.violation = self.violation ?? text }

    /// A server has taken a message. After the one line of its head it must be what was sent.
    mutating func arrive(_ message: MessageBody) {
        var bytes = ByteBuffer()
        for part in message.parts { bytes.writeImmutableBuffer(part) }
        let lineEnd = bytes.readableBytesView.firstIndex(of: UInt8(ascii: "\n")) ?? -1
        bytes.moveReaderIndex(to: lineEnd + 1)
        if self.sent.lastIndex(of: bytes) == nil {
            self.violate("invariant 1: a server got what nobody has sent")
        }
    }

    /// Equal for equal contents: the start of their digest.
    static func key(of content: ByteBuffer) -> UInt64 { SHA256.digest(Array(buffer: content)).a }
}
