// ReplyReport.swift - what a node knows about the replies to the messages that it has accepted.
//
// Format    two lists of queue ids. A digest is two u64.
// See       MailQueue's Repeats.swift.

package import Primitives
package import SMTP

package struct ReplyReport: Hashable, Sendable {
    /// Each list has at most this many ids.
    package static let idsMax = 10_000

    /// The node has outlived the reply, so the client has had it.
    package var answered: [QueueID]
    /// The connection had ended before the reply.
    package var unanswered: [QueueID]

    package init(answered: [QueueID] = [], unanswered: [QueueID] = []) {
        self.answered = answered
        self.unanswered = unanswered
    }
}

extension ReplyReport: StoredValue {
    package func encode(into writer: inout ByteWriter) {
        writer.list(self.answered)
        writer.list(self.unanswered)
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.answered = try reader.list(atMost: Self.idsMax)
        self.unanswered = try reader.list(atMost: Self.idsMax)
    }
}

extension Fingerprint.Digest: StoredValue {
    package func encode(into writer: inout ByteWriter) {
        writer.u64(self.high)
        writer.u64(self.low)
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.init(high: try reader.u64(), low: try reader.u64())
    }
}
