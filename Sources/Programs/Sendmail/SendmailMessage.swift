// SendmailMessage.swift - the message on sendmail's standard input.
//
// Standard  RFC 5322 §3.6.3 (Bcc), §3.6.6 (Resent fields); RFC 5321 §4.4 (Return-Path).

import CommandIO
import SMTP

struct SendmailMessage {
    private static let recipientFields = ["to", "cc", "bcc"]
    private static let removedFields = ["bcc", "resent-bcc", "return-path"]

    private let bytes: [UInt8]
    private let header: HeaderFields

    init(reading terminal: Terminal, endsAtDot: Bool) throws(CommandFailure) {
        self.bytes = try NormalizedMessage.normalized(Self.input(terminal, endsAtDot: endsAtDot))
        self.header = HeaderFields(self.bytes, 0..<self.bytes.count)
    }

    /// Reads line by line, so that a dot ends the message also while the input stays open.
    private static func input(
        _ terminal: Terminal, endsAtDot: Bool
    ) throws(CommandFailure) -> [UInt8] {
        var bytes: [UInt8] = []
        var lineStart = 0
        let isDot = { (line: ArraySlice<UInt8>) in endsAtDot && (line == [46] || line == [46, 13]) }
        while let piece = terminal.readAvailable(), bytes.count <= NormalizedMessage.bytesMax {
            if piece.isEmpty {
                return isDot(bytes[lineStart...]) ? Array(bytes[..<lineStart]) : bytes
            }
            let searched = bytes.count
            bytes += piece
            while endsAtDot, let end = bytes[max(searched, lineStart)...].firstIndex(of: 10) {
                if isDot(bytes[lineStart..<end]) { return Array(bytes[..<lineStart]) }
                lineStart = end + 1
            }
        }
        throw CommandFailure(.inputOutput, "standard input cannot be read, or has more than 1 GiB")
    }

    /// For `-t`. A resent message goes only to its new recipients.
    var recipients: [RecipientList] {
        let resent = Self.recipientFields.map { "resent-" + $0 }
        let isResent = self.header.fields.contains { resent.contains($0.name) }
        return self.header.fields
            .filter { (isResent ? resent : Self.recipientFields).contains($0.name) }
            .map { RecipientList(self.bytes[$0.valueStart..<$0.range.upperBound]) }
    }

    /// The message to send. The relay adds a From field without a name, if there is still none.
    func content(sender: String, fullName: String?) -> [UInt8] {
        var result: [UInt8] = []
        let isSigned = self.header.fields.contains { $0.name == "dkim-signature" }
        for field in self.header.fields where !Self.removedFields.contains(field.name) {
            let value = Array(self.bytes[field.valueStart..<field.range.upperBound])
            result += self.bytes[field.range.lowerBound..<field.valueStart]
            result += isSigned ? value : RecipientList.withCommas(value, inField: field.name)
        }
        if let fullName, !fullName.isEmpty, self.header.value("from", in: self.bytes) == nil {
            let address = sender.isEmpty ? "MAILER-DAEMON" : sender
            result += "From: \(AddressList.quoted(fullName)) <\(address)>\r\n".utf8
        }
        return result + [13, 10] + self.bytes[self.header.bodyStart...]
    }
}
