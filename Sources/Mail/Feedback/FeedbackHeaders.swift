// FeedbackHeaders.swift - the header fields that each recipient's copy of one message gets.
//
// A complaint, a late bounce or an unsubscribe can arrive long after its message has left the
// queue. Each recipient's copy therefore carries the data that identifies it, in these fields:
// 1. Feedback-ID names the account and the list, so that Gmail can group its complaint rates.
// 2. List-Unsubscribe and List-Unsubscribe-Post give list mail a one-click link for this recipient.
// 3. The token's field identifies the message and the recipient when a report quotes the header.
//
// For example, mail of the account `shop` for the list `news` gets a Feedback-ID that begins with
// `shop/news:shop:list:`. If the sender has written its own Feedback-ID or List-Unsubscribe, that
// field stays, and no second one is added. DKIM signs the first two kinds of field. The token has
// its own MAC.
//
// Standard  RFC 8058 §3.1; RFC 2369 §2 (blanks within the brackets are ignored).
// See       Docs/Internals/History.md#feedback.

package import NIOCore
package import Primitives
package import SMTP
import Settings

package struct FeedbackFields: Sendable {
    /// Whole fields, to be sent in front of the message.
    package fileprivate(set) var bytes = ByteBuffer()
    fileprivate var signedCount = 0
    fileprivate var token = 0..<0

    /// A DKIM signature must cover these fields. The token has its own MAC.
    package var signed: ByteBuffer {
        self.bytes.getSlice(at: 0, length: self.signedCount) ?? ByteBuffer()
    }

    /// Returns nil if the copy has no token, or if the token is too long for an address.
    package func returnAddress(at domain: String) -> String? {
        guard (1...ReportToken.bytesMax).contains(self.token.count) else { return nil }
        let (token, count) = (self.token, self.token.count + 1 + domain.utf8.count)
        return String(unsafeUninitializedCapacity: count) { out in
            self.bytes.withUnsafeReadableBytes { all in
                UnsafeMutableRawBufferPointer(out).copyMemory(from: .init(rebasing: all[token]))
            }
            out[token.count] = UInt8(ascii: "@")
            _ = UnsafeMutableBufferPointer(rebasing: out[(token.count + 1)...])
                .initialize(fromContentsOf: domain.utf8)
            return count
        }
    }
}

package struct FeedbackHeaders: Sendable {
    /// With the longest `api.url`, a line then stays below 998 bytes. Addresses that anybody has
    /// make shorter texts, which are never folded.
    private static let foldBytes = 660
    /// The size limit of the three addresses together. Above it, the sealed text leaves the sender
    /// out.
    private static let addressBytesMax = 320

    package let rules: FeedbackRules
    package let account: AccountID
    /// Whether the message may get our return address, if its way and its domains permit.
    package let mayReplaceSender: Bool
    /// This is set for incoming mail with outside targets.
    package let forwarding: Forwarding?
    private let message: QueueID
    private let acceptingCluster: ClusterID?
    private let sender: String
    private let acceptedAt: WallTime
    private let list: String
    private let roles: RecipientRoles

    package init(
        _ rules: FeedbackRules, message: QueueID, sender: String, acceptedAt: WallTime,
        facts: Facts<MessageFact>
    ) {
        (self.rules, self.message) = (rules, message)
        (self.sender, self.acceptedAt) = (sender, acceptedAt)
        let forwarding = Forwarding(in: facts)
        self.forwarding = forwarding
        self.account = forwarding == nil ? facts.account : .forwarding
        self.list = forwarding == nil ? facts[text: .list] ?? "" : ""
        self.acceptingCluster = facts.acceptingCluster
        self.roles = RecipientRoles(in: facts)
        self.mayReplaceSender =
            rules.settings.feedback.isOn && !sender.isEmpty && !facts.has(.statedReturnPath)
            && forwarding == nil
    }

    /// Whether each recipient has a link, and so needs a signature of its own.
    package func hasLinks(_ header: HeaderSurvey) -> Bool {
        !self.list.isEmpty && self.rules.settings.linkStart != nil && !header.hasUnsubscribe
    }

    /// - Parameter writer: with the key of `rules`.
    package func fields(
        for recipient: Recipient, at index: UInt16, header: HeaderSurvey, now: WallTime,
        writer: FeedbackTokenWriter
    ) -> FeedbackFields {
        let hasToken = self.rules.settings.feedback.isOn
        var fields = FeedbackFields()
        guard self.forwarding == nil else { return fields }
        fields.bytes.reserveCapacity(1024)
        if hasToken, !header.hasFeedbackID, !header.signsFeedbackID {
            self.writeFeedbackID(to: &fields.bytes)
        }
        fields.signedCount = fields.bytes.readableBytes
        // What the operator's archive does with its copy is not the account's concern.
        guard self.roles[Int(index)] != .copy else { return fields }
        let copy = self.addressee(recipient, index)
        let sealed = writer.sealed(copy)
        if self.hasLinks(header), let start = self.rules.settings.linkStart {
            fields.bytes.writeStaticString("List-Unsubscribe: <")
            fields.bytes.writeString(start)
            Self.write(folding: sealed, to: &fields.bytes)
            fields.bytes.writeStaticString(">\r\n")
            if !header.hasUnsubscribePost {
                fields.bytes.writeStaticString(
                    "List-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n")
            }
            fields.signedCount = fields.bytes.readableBytes
        }
        if hasToken { self.writeToken(of: copy, sealed, now: now, by: writer, to: &fields) }
        return fields
    }

    /// Returns the field with the token of a forwarded copy, or nil if the copy keeps its sender.
    package func forwardedFields(
        for recipient: Recipient, at index: UInt16, header: HeaderSurvey, now: WallTime,
        writer: FeedbackTokenWriter
    ) -> FeedbackFields? {
        guard let forwarding, index >= forwarding.start else { return nil }
        // Our return address would make a forged author in its organization pass DMARC.
        let domain = self.rules.settings.feedback.domainOfForwardedMail
        let organization = FeedbackOptions.organization(of: domain)
        guard forwarding.isAuthentic || !header.mayHaveAuthor(in: organization) else { return nil }
        var fields = FeedbackFields()
        let copy = self.addressee(recipient, index)
        self.writeToken(of: copy, writer.sealed(copy), now: now, by: writer, to: &fields)
        return fields
    }

    private func writeToken(
        of copy: Addressee, _ sealed: ByteBuffer, now: WallTime, by writer: FeedbackTokenWriter,
        to fields: inout FeedbackFields
    ) {
        fields.bytes.writeString(ReportToken.fieldName)
        fields.bytes.writeStaticString(": ")
        let (start, lifetime) = (fields.bytes.readableBytes, self.rules.settings.feedback.lifetime)
        let time = ReportToken.time(acceptedAt: self.acceptedAt, now: now, lifetime: lifetime)
        writer.writeToken(of: copy, at: time, to: &fields.bytes)
        fields.token = start..<fields.bytes.readableBytes
        fields.bytes.writeStaticString("\r\n ")
        Self.write(folding: sealed, to: &fields.bytes)
        fields.bytes.writeStaticString("\r\n")
    }

    private func addressee(_ recipient: Recipient, _ index: UInt16) -> Addressee {
        var copy = Addressee(
            message: self.message, recipient: index, account: self.account,
            address: recipient.address)
        copy.list = self.list
        copy.acceptingCluster = self.acceptingCluster
        if self.roles[Int(index)] == .alias || self.forwarding != nil {
            copy.original = recipient.original ?? ""
        }
        let count = copy.address.utf8.count + copy.original.utf8.count + self.sender.utf8.count
        if count <= Self.addressBytesMax { copy.sender = self.sender }
        return copy
    }

    /// Gmail adds up each of the first three parts by itself, so a list has its account in front.
    /// No name has a slash, so no account can choose a list that makes another's part.
    private func writeFeedbackID(to out: inout ByteBuffer) {
        let account = self.account.name.isEmpty ? "-" : self.account.name
        out.writeStaticString("Feedback-ID: ")
        out.writeString(account)
        out.writeStaticString("/")
        out.writeString(self.list.isEmpty ? "-" : self.list)
        out.writeStaticString(":")
        out.writeString(account)
        out.writeStaticString(self.list.isEmpty ? ":other:" : ":list:")
        out.writeString(self.rules.settings.feedback.senderID)
        out.writeStaticString("\r\n")
    }

    private static func write(folding text: ByteBuffer, to out: inout ByteBuffer) {
        var rest = text
        while rest.readableBytes > Self.foldBytes, let line = rest.readSlice(length: Self.foldBytes)
        {
            out.writeImmutableBuffer(line)
            out.writeStaticString("\r\n ")
        }
        out.writeBuffer(&rest)
    }
}
