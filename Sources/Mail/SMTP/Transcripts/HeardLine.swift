// HeardLine.swift - the lines that a server session reads outside of a message's content.

package import struct NIOCore.ByteBuffer

package struct HeardLine {
    /// The line with its end.
    package let bytes: ByteBuffer
    /// The replies before this index of the outbound buffer precede the line.
    package let repliesEnd: Int
    package fileprivate(set) var sender: String?
    package fileprivate(set) var recipient: String?
}

extension ServerSession {
    /// Notes the next `length` bytes of the input, without consuming them.
    mutating func hear(_ length: Int, before out: ByteBuffer) {
        let count = min(length - 1, CommandParser.Limit.lineBytes)
        var bytes = ByteBuffer(bytes: self.input.readableBytesView.prefix(count))
        bytes.writeInteger(UInt8(0x0A))
        self.heard?.append(HeardLine(bytes: bytes, repliesEnd: out.writerIndex))
    }

    /// Adds the address that the last line has named.
    mutating func hearSubject() {
        guard let last = self.heard?.indices.last else { return }
        let subject = self.subject
        switch subject {
        case .sender(let address): self.heard?[last].sender = address
        case .recipient(let address): self.heard?[last].recipient = address
        case .none, .message, .command: break
        }
    }
}
