// AcceptedMessage.swift - log metadata for a message accepted by SMTP or the admin interface.

package import Logging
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

    package init(_ envelope: Envelope, bytes: UInt64, messageID: String?) {
        self.sender = envelope.sender
        self.recipients = envelope.recipients
        self.bytes = bytes
        self.messageID = messageID
        self.account = envelope.facts[text: .account]
    }

    /// - Parameter id: the queue id.
    package func metadata(id: String) -> Logger.Metadata {
        var metadata = Logger.Metadata(minimumCapacity: 12)
        metadata["id"] = .string(id)
        metadata["from"] = .string(self.sender)
        metadata["recipients"] = .stringConvertible(self.recipients.count)
        metadata["to"] =
            self.recipients.count == 1
            ? .string(self.recipients[0].address) : .stringConvertible(Names(self.recipients))
        metadata["size"] = .stringConvertible(Int(clamping: self.bytes))
        if let messageID { metadata["message_id"] = .string(messageID) }
        if let account { metadata["account"] = .string(account) }
        return metadata
    }

    /// Formatted lazily on the logging thread.
    private struct Names: CustomStringConvertible, Sendable {
        private let recipients: [Recipient]

        init(_ recipients: [Recipient]) { self.recipients = recipients }

        var description: String {
            let names = self.recipients.prefix(AcceptedMessage.namesMax).map(\.address)
                .joined(separator: ", ")
            return self.recipients.count > AcceptedMessage.namesMax ? names + ", …" : names
        }
    }
}
