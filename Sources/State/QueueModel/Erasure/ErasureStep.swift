// ErasureStep.swift - the content of the command `erase`, and its bytes.
//
// An erasure removes a person's address from the queue and the history. The address may occur in
// any number of messages, but the work of one log entry must be bounded. An erasure is therefore
// divided into steps of at most 64 messages. For example, 150 messages need three such steps.
//
// From feature level 6 on, one last step has the history's erasures for all addresses of the
// request, so that each node needs only one pass over its history.
//
// Format    address, an optional `HistoryErasure`, [queue id]. From level 6 on, there follow:
//           a byte of flags (1 for `isByReplyTo`, 2 for `isConfined`),
//           [a `HistoryErasure` with its additions], [address].

package import Primitives

package struct ErasureStep: Hashable, Sendable {
    package static let messagesMax = 64
    /// The most addresses that one request erases.
    package static let addressesMax = 1000

    package let address: String
    package private(set) var messages: [QueueID]
    /// Below level 6, the last step for each address has the erasure for the history.
    package let history: HistoryErasure?
    /// The proposer has found the address in the Reply-To of these messages.
    package private(set) var isByReplyTo = false
    /// See `Person.isConfined`.
    package private(set) var isConfined = false
    /// The last step has the rows for all addresses, so that each history needs only one pass.
    package private(set) var histories: [HistoryErasure] = []
    /// The addresses of `histories` that occur in `MailQueue.sharedReplies`.
    package private(set) var inSharedReplies: [String] = []

    package init(
        _ address: String, messages: [QueueID] = [], history: HistoryErasure? = nil,
        isByReplyTo: Bool = false, isConfined: Bool = false
    ) {
        self.address = address
        self.messages = messages
        self.history = history
        self.isByReplyTo = isByReplyTo
        self.isConfined = isConfined
    }

    /// The last step of an erasure, from `FeatureLevel.thoroughErasure` on.
    package init(histories: [HistoryErasure], inSharedReplies: [String]) {
        self.init("")
        self.histories = histories
        self.inSharedReplies = inSharedReplies
    }

    func encode(at level: UInt8, into writer: inout ByteWriter) {
        writer.string(self.address)
        writer.optional(self.history) { $1.encodeStart(into: &$0) }
        writer.list(self.messages)
        guard level >= FeatureLevel.thoroughErasure else { return }
        writer.u8((self.isByReplyTo ? 1 : 0) | (self.isConfined ? 2 : 0))
        writer.varint(self.histories.count)
        for row in self.histories {
            row.encodeStart(into: &writer)
            row.encodeAdditions(into: &writer)
        }
        writer.list(self.inSharedReplies)
    }

    init(at level: UInt8, from reader: inout ByteReader) throws(CodecError) {
        self.address = try reader.string()
        self.history = try reader.optional(HistoryErasure.init(from:))
        self.messages = try reader.list(atMost: Self.messagesMax)
        guard level >= FeatureLevel.thoroughErasure else { return }
        let flags = try reader.u8()
        guard flags < 4 else { throw .outOfRange("flags of an erasure") }
        self.isByReplyTo = flags & 1 != 0
        self.isConfined = flags & 2 != 0
        for _ in 0..<(try reader.count(atMost: Self.addressesMax)) {
            var row = try HistoryErasure(from: &reader)
            try row.readAdditions(from: &reader)
            self.histories.append(row)
        }
        self.inSharedReplies = try reader.list(atMost: Self.addressesMax)
    }
}
