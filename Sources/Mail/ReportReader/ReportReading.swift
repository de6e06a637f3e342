// ReportReading.swift - what a message that came back says.
//
// Never     trusted: anybody can write a report. Only a token ties it to a message.
// See       Docs/Internals/History.md#the-reader.

package struct ReportReading: Equatable, Sendable {
    package enum Limit {
        /// Bytes at the start of a message that are read.
        package static let messageBytes = 1 << 20
        /// Bytes of text for people, and of a returned header, that are read.
        package static let textBytes = 64 << 10
        /// Lines of the status parts that are read.
        package static let statusLines = 30_000
        package static let recipients = 1000
        package static let diagnosticBytes = 1000
    }

    package enum Kind: String, Sendable, CaseIterable {
        /// The reporting host has given up, also after temporary errors.
        case failed
        case delayed
        /// Also relayed, or expanded by a list.
        case delivered
        /// Any feedback of RFC 5965; see `isComplaint`.
        case complaint
        case autoReply = "auto_reply"
        case notAReport = "not_a_report"
    }

    package struct Field: Equatable, Sendable {
        /// In lower case.
        package var name: String
        /// On one line.
        package var value: String
    }

    /// A report about several recipients has the worst of their kinds.
    package var kind = Kind.notAReport
    /// In the report's order, each once. They may differ in kind. A report may name none.
    package var recipients: [ReportedRecipient] = []
    /// The kind comes from the fields of a standard, and not from text for people.
    package var isStandard = false
    /// The type of a complaint, in lower case: `abuse`, `auth-failure`, `not-spam` and so on.
    package var feedbackType: String?
    /// The header of the message that is reported on, as far as it came back.
    package var returnedFields: [Field] = []
    /// The envelope sender of that message, from `Original-Mail-From` or its `Return-Path`.
    package var returnedSender: String?
    /// What the report says if it names no recipient. Its address is empty.
    var unnamed: ReportedRecipient?

    /// Whether a reader has objected to the mail. Other feedback must stop nothing.
    package var isComplaint: Bool {
        self.kind == .complaint && ["abuse", "fraud", "opt-out"].contains(self.feedbackType)
    }

    /// The values of the returned header's fields of that name, from top to bottom.
    package func returned(_ name: String) -> [String] {
        let name = name.lowercased()
        return self.returnedFields.filter { $0.name == name }.map(\.value)
    }

    /// What the report says about a copy that was sent to `address` alone.
    ///
    /// If it names only other addresses, the copy was forwarded. The worst of them then stands for
    /// `address`, but never as a bad mailbox.
    ///
    /// - Returns: nil for an automatic reply and for ordinary mail.
    package func about(_ address: String) -> ReportedRecipient? {
        guard self.kind != .autoReply, self.kind != .notAReport else { return nil }
        let named = self.recipients.filter { $0.isNamed(address) }
        let found = Kind.allCases.lazy.compactMap { kind in
            (named.isEmpty ? self.recipients : named).first { $0.kind == kind }
        }
        let worst = found.first ?? self.unnamed ?? ReportedRecipient(address: "", kind: self.kind)
        var result = worst.seen(from: address)
        if named.count > 1 { result.isCertain = false }
        return result
    }
}
