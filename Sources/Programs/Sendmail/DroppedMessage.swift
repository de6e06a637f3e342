// DroppedMessage.swift - the format of a file in the drop folder.
//
// Format    batch SMTP: MAIL, RCPT for each recipient, `BDAT n LAST`, then n bytes of content.
//           Any user can write such a file, so it is read with the grammar that clients must meet.
// Standard  RFC 5321 §4.1.1, RFC 3461 §4, RFC 3030 §2.

package import SMTP

package struct DroppedMessage: Sendable {
    /// Bytes of the commands before the content.
    package static let envelopeBytesLimit = 4 << 20

    package var envelope: Envelope
    /// Each `address` is what was written in the place of one. They are not in `envelope`.
    package private(set) var mistyped: [Recipient] = []
    /// The size of the whole content.
    package let contentBytes: Int
    /// Only its start, if only the start of the file was read.
    package let content: ArraySlice<UInt8>

    /// Nil if the commands are invalid, or if the content is not of the announced size.
    init?(start bytes: [UInt8], fileBytes: Int) {
        var rest = bytes.prefix(Self.envelopeBytesLimit)
        guard case .mail(let mail) = Self.nextCommand(&rest) else { return nil }
        var envelope = Envelope(
            sender: mail.sender.address, recipients: [], ret: mail.ret, envid: mail.envid)
        var command = Self.nextCommand(&rest)
        while case .recipient(let to) = command {
            var recipient = Recipient(address: to.path.address, notify: to.notify, orcpt: to.orcpt)
            if let text = MistypedRecipient.text(in: recipient.address) {
                recipient.address = text
                self.mistyped.append(recipient)
            } else {
                envelope.recipients.append(recipient)
            }
            command = Self.nextCommand(&rest)
        }
        self.contentBytes = fileBytes - rest.startIndex
        guard case .chunk(let announced, isLast: true) = command, announced == self.contentBytes,
            !envelope.recipients.isEmpty || !self.mistyped.isEmpty
        else { return nil }
        self.envelope = envelope
        self.content = bytes[rest.startIndex...]
    }

    private static func nextCommand(_ rest: inout ArraySlice<UInt8>) -> ServerCommand? {
        guard let end = rest.prefix(CommandParser.Limit.lineBytes).firstIndex(of: 10) else {
            return nil
        }
        defer { rest = rest[(end + 1)...] }
        return rest[..<end].withUnsafeBytes(CommandParser.parse)
    }

    /// The bytes that precede the content.
    static func commands(for envelope: Envelope, contentBytes: Int) -> [UInt8] {
        var text = "MAIL FROM:<\(envelope.sender)> SMTPUTF8"
        if let ret = envelope.ret { text += ret == .full ? " RET=FULL" : " RET=HDRS" }
        if let envid = envelope.envid { text += " ENVID=\(envid)" }
        let names: [(flag: Notify, name: String)] = [
            (.never, "NEVER"), (.success, "SUCCESS"), (.failure, "FAILURE"), (.delay, "DELAY"),
        ]
        for recipient in envelope.recipients {
            text += "\nRCPT TO:<\(recipient.address)>"
            if recipient.notify.contains(.explicit) {
                let wanted = names.filter { recipient.notify.contains($0.flag) }
                text += " NOTIFY=" + wanted.map(\.name).joined(separator: ",")
            }
            if let orcpt = recipient.orcpt { text += " ORCPT=\(orcpt)" }
        }
        return Array("\(text)\nBDAT \(contentBytes) LAST\n".utf8)
    }
}
