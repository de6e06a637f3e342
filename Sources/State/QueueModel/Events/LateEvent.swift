// LateEvent.swift - the command for what happens to a recipient after its mail has left.
//
// Why       the message is no longer in the queue, and `apply` may not read the history. So the
//           proposer looks the message up, and the command repeats all that its event shows.
// See       LateEvents (its effect); Docs/Internals/History.md#reports.

package import Primitives
package import SMTP

/// One recipient's copy of a message. What is no longer known stays empty.
package struct SentCopy: Hashable, Sendable {
    package var id: QueueID
    /// The index in the envelope.
    package var recipient: Int
    /// Stands for this copy, in this cluster and in every cluster that is restored from it.
    package var reference: UInt64
    /// As it was queued. Without it, nothing is suppressed.
    package var address = ""
    /// The address before an alias; "" if it is the same.
    package var original = ""
    package var sender = ""
    package var messageID = ""
    /// Its `recipients` is 0 if the history no longer has the message.
    package var message = MessageDetails()
    /// The facts of the attempt that delivered the copy: its provider and its source.
    package var attempt = Facts<AttemptFact>()
    /// The time of the copy's `delivered` event, or else the nearest time that is known.
    package var deliveredAt = WallTime(milliseconds: 0)
    /// The `seq` of the recipient's last event; 0: unknown.
    package var sequence = 0

    package init(id: QueueID, recipient: Int, reference: UInt64) {
        (self.id, self.recipient, self.reference) = (id, recipient, reference)
    }

    package var account: AccountID { self.message.account }
}

/// What a complaint's copy of the header says, for a message whose author the history lacks.
package struct ReturnedHeader: Hashable, Sendable {
    let author: AuthorHash?
    let discussionList: String?
    let looksLikeBulk: Bool

    /// - Parameter author: the address of From; nil if the report does not have it.
    package init(author: String?, lists: ListFields) {
        self.author = author.map(AuthorHash.init(address:))
        self.discussionList = lists.discussionList
        self.looksLikeBulk = lists.suggestsBulk
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.varint(self.author?.bits ?? 0)
        writer.string(self.discussionList ?? "")
        writer.bool(self.looksLikeBulk)
    }

    fileprivate init(from reader: inout ByteReader) throws(CodecError) {
        self.author = AuthorHash(bits: try reader.varint())
        self.discussionList = MailList.discussionID(try reader.blob())
        self.looksLikeBulk = try reader.bool()
    }
}

package struct LateEvent: Hashable, Sendable {
    package static let kinds: [EventKind] = [.bounced, .complained, .unsubscribed]

    /// One of `kinds`.
    package var kind: EventKind
    package var copy: SentCopy
    /// The verdict of a bounce. Its class and scope say whether the mailbox does not exist.
    package var verdict: Verdict?
    /// The report's feedback type, if the event is a complaint.
    package var reason = ""
    /// Only from `FeatureLevel.narrowComplaints` on.
    package var returned: ReturnedHeader?

    private enum Flag {
        static let verdict: UInt8 = 1
        static let returned: UInt8 = 2
    }

    package init(_ kind: EventKind, of copy: SentCopy) { (self.kind, self.copy) = (kind, copy) }

    func encode(into writer: inout ByteWriter) {
        let copy = self.copy
        writer.u8(self.kind.rawValue)
        copy.id.encode(into: &writer)
        writer.varint(copy.recipient)
        writer.u64(copy.reference)
        for text in [copy.address, copy.original, copy.sender, copy.messageID, self.reason] {
            writer.string(text)
        }
        writer.blob(copy.message.bytesOfRecord)
        copy.attempt.encode(into: &writer)
        writer.wallTime(copy.deliveredAt)
        writer.varint(copy.sequence)
        writer.u8(
            (self.verdict == nil ? 0 : Flag.verdict) | (self.returned == nil ? 0 : Flag.returned))
        self.verdict?.encode(into: &writer)
        self.returned?.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        guard let kind = EventKind(rawValue: try reader.u8()), Self.kinds.contains(kind) else {
            throw .unknown("late event")
        }
        let id = try QueueID(from: &reader)
        let recipient = try reader.count(atMost: Enqueue.recipientsMax)
        self.init(kind, of: SentCopy(id: id, recipient: recipient, reference: try reader.u64()))
        self.copy.address = try reader.string()
        self.copy.original = try reader.string()
        self.copy.sender = try reader.string()
        self.copy.messageID = try reader.string()
        self.reason = try reader.string()
        var details = ByteReader(try reader.blob())
        self.copy.message = try MessageDetails(from: &details)
        self.copy.attempt = try Facts(from: &reader)
        self.copy.deliveredAt = WallTime(milliseconds: Int64(try reader.count(atMost: 1 << 60)))
        self.copy.sequence = try reader.count(atMost: EventDetails.sequenceMax)
        let flags = try reader.u8()
        guard flags <= Flag.verdict | Flag.returned else { throw .unknown("flag of a late event") }
        if flags & Flag.verdict != 0 { self.verdict = try Verdict(from: &reader) }
        if flags & Flag.returned != 0 { self.returned = try ReturnedHeader(from: &reader) }
    }
}

extension ClusterRecords {
    /// False for test mail, and if the account's list is deleted: its name may now be another's.
    package func isOwn(_ copy: SentCopy) -> Bool {
        guard !copy.address.isEmpty, copy.message.simulation?.result(for: copy.address) == nil
        else { return false }
        // An own account that has become a customer keeps its list.
        if self.usesWishRules, !copy.account.isCustomer || self.hasLeftList(copy.account) {
            return true
        }
        return self.activeAccount(named: copy.account.name)?.id.createdIndex
            == copy.account.createdIndex
    }
}
