// HeadMessageID.swift - the Message-ID that the relay has given a message, for its events.

import NIOCore
import Primitives
import SMTP

extension Envelope {
    /// Takes the Message-ID from `head`, unless the message came with one.
    mutating func noteMessageID(in head: ByteBuffer) {
        guard !self.facts.has(.messageID) else { return }
        var scanner = HeaderScanner()
        head.withUnsafeReadableBytes { scanner.scan($0) }
        if let id = scanner.messageID { self.facts[text: .messageID] = id }
    }
}
