// Addressee.swift - one recipient's copy of a message, as its header field and its link tell it.
//
// Format    queue id, varint recipient, varint `AccountID.storedIndex`; then account, list,
//           address, original and sender as strings; then the accepting cluster as u64, if there is
//           one. Links never expire, so fields may only be appended.

package import Primitives
import QueueModel
import SMTP

extension AccountID {
    /// The tokens of forwarded mail are made for this name, which no account can have. So a report
    /// is recognized as one about forwarded mail even without the history.
    package static let forwarding = AccountID.own("(forwarded)")
}

package struct Addressee: Hashable, Sendable {
    /// More than any name or address that is accepted.
    private static let textBytesMax = 600

    package var message: QueueID
    /// The index in the envelope.
    package var recipient: UInt16
    package var account: AccountID
    /// Empty: none.
    package var list = ""
    /// As it was queued.
    package var address: String
    /// What the sender of a customer wrote, if an alias has replaced it; else empty.
    package var original = ""
    /// The envelope's sender before it was replaced.
    package var sender = ""
    /// See `MessageFact.acceptingCluster`.
    package var acceptingCluster: ClusterID?

    package init(message: QueueID, recipient: UInt16, account: AccountID, address: String) {
        (self.message, self.recipient) = (message, recipient)
        (self.account, self.address) = (account, address)
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.message.session.raw)
        writer.varint(self.message.sequence)
        writer.varint(UInt64(self.recipient))
        writer.varint(self.account.storedIndex)
        writer.string(self.account.name)
        writer.string(self.list)
        writer.string(self.address)
        writer.string(self.original)
        writer.string(self.sender)
        if let acceptingCluster { writer.u64(acceptingCluster.raw) }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        let session = SessionID(raw: try reader.varint())
        self.message = QueueID(session: session, sequence: try reader.varint())
        self.recipient = UInt16(try reader.count(atMost: Enqueue.recipientsMax))
        let index = try reader.varint()
        self.account = AccountID(name: try reader.string(), storedIndex: index)
        self.list = try reader.string()
        self.address = try reader.string()
        self.original = try reader.string()
        self.sender = try reader.string()
        if reader.remaining >= MemoryLayout<UInt64>.size {
            self.acceptingCluster = ClusterID(raw: try reader.u64())
        }
        // Whoever has a backup can seal any values, and these go into the log and into rows' keys.
        guard self.list.isEmpty || MailList.name(self.list) == self.list,
            max(self.account.name.utf8.count, self.address.utf8.count) <= Self.textBytesMax
        else { throw .outOfRange("addressee") }
    }
}
