// AcceptedMessage.swift - log fields for a message accepted by SMTP or the admin interface.

import Primitives
package import SMTP

package struct AcceptedMessage: Sendable {
    /// Maximum recipients listed in the log line. Each recipient's result is logged separately.
    private static let namesMax = 20

    private let sender: String
    private let recipients: [Recipient]
    private let bytes: UInt64
    private let messageID: String?
    private let account: String?
    private let repairs: RepairNotes

    package init(
        _ envelope: Envelope, bytes: UInt64, messageID: String?,
        repairs: RepairNotes = RepairNotes()
    ) {
        self.repairs = repairs
        self.sender = envelope.sender
        self.recipients = envelope.recipients
        self.bytes = bytes
        self.messageID = messageID
        self.account = envelope.facts[text: .account]
    }

    /// - Parameter id: the queue id.
    package func describe(id: String, in fields: inout LogFields) {
        fields.add("id", id)
        fields.add("from", self.sender)
        fields.add("recipients", number: self.recipients.count)
        fields.add("to", self.recipients.count == 1 ? self.recipients[0].address : self.names)
        fields.add("size", number: Int(clamping: self.bytes))
        fields.add("message_id", self.messageID)
        fields.add("account", self.account)
        fields.add("repaired", self.repairs.doneText)
        fields.add("unrepaired", self.repairs.leftText)
    }

    private var names: String {
        Self.names(self.recipients.prefix(Self.namesMax + 1).map(\.address)) ?? ""
    }

    /// The first of them; nil if there are none.
    package static func names(_ addresses: [String]) -> String? {
        guard !addresses.isEmpty else { return nil }
        let names = addresses.prefix(Self.namesMax).joined(separator: ", ")
        return addresses.count > Self.namesMax ? names + ", …" : names
    }
}
