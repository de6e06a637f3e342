// SpamDecision.swift - the leader's decision about the open refusals for spam of one stream.
//
// See       MailQueue's SpamEvidence, which decides; BrakeRecord, which counts.

package import Primitives
package import SMTP

package struct SpamDecision: Hashable, Sendable, StoredValue {
    /// One command carries at most this many decisions.
    package static let countMax = 256

    package let owner: AccountID
    /// This is `transactional` or `bulk`.
    package let stream: MailStream
    /// True means that the account is at fault. False means that the refusals do not count.
    package let isConfirmed: Bool
    package let recipients: UInt64

    package init(owner: AccountID, stream: MailStream, isConfirmed: Bool, recipients: UInt64) {
        self.owner = owner
        self.stream = stream == .bulk ? .bulk : .transactional
        self.isConfirmed = isConfirmed
        self.recipients = recipients
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(self.owner.name)
        writer.varint(self.owner.storedIndex)
        writer.bool(self.stream == .bulk)
        writer.bool(self.isConfirmed)
        writer.varint(self.recipients)
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.init(
            owner: AccountID(
                name: try reader.string(atMost: 255), storedIndex: try reader.varint()),
            stream: try reader.bool() ? .bulk : .transactional, isConfirmed: try reader.bool(),
            recipients: try reader.varint())
    }
}
