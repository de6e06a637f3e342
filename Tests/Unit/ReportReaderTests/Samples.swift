// Samples.swift - builds reports for the tests.

import ReportReader

enum Sample {
    static let daemon = "Mail Delivery System <MAILER-DAEMON@mx.example.org>"
    static let original = """
        Received: from relay.example.com by mx.example.org; Mon, 5 Jan 2026 03:10:00 +0000
        X-Mark: abc
         def
        Return-Path: <back@bounces.example.com>
        From: Shop <shop@example.com>
        To: ann@example.org
        Subject: Your order
        Message-ID: <1@example.com>

        Hello
        """
    static let unknownUser = """
        Final-Recipient: rfc822; ann@example.org
        Action: failed
        Status: 5.1.1
        Diagnostic-Code: smtp; 550 5.1.1 <ann@example.org>: User unknown
        """

    static func mail(
        from author: String = Self.daemon, subject: String = "Mail delivery failed",
        fields: String = "", _ body: String
    ) -> String {
        "From: \(author)\nTo: back@bounces.example.com\nSubject: \(subject)\n\(fields)\n\(body)\n"
    }

    /// - Parameter parts: a type may be followed by more fields.
    static func multipart(
        as type: String = "report", from author: String = Self.daemon,
        subject: String = "Notice", boundary: String = "outer",
        _ parts: [(type: String, body: String)]
    ) -> String {
        let body = parts.map { "--\(boundary)\nContent-Type: \($0.type)\n\n\($0.body)\n" }.joined()
        return Self.mail(
            from: author, subject: subject,
            fields: "Content-Type: multipart/\(type); boundary=\(boundary)\n",
            body + "--\(boundary)--")
    }

    static func status(
        _ recipients: String = Self.unknownUser, text: String = "See below.",
        returning original: String = Self.original, boundary: String = "outer"
    ) -> String {
        Self.multipart(
            boundary: boundary,
            [
                ("text/plain", text),
                ("message/delivery-status", "Reporting-MTA: dns; mx.example.org\n\n\(recipients)"),
                ("message/rfc822", original),
            ])
    }

    static func failure(status: String, _ diagnostic: String, action: String = "failed") -> String {
        Self.status(
            """
            Final-Recipient: rfc822; ann@example.org
            Action: \(action)
            Status: \(status)
            Diagnostic-Code: \(diagnostic)
            """)
    }

    static func feedback(_ fields: String, returning original: String = Self.original) -> String {
        Self.multipart(
            from: "loop@provider.example", subject: "FW: Your order",
            [
                ("text/plain", "A reader has reported this message."),
                ("message/feedback-report", "User-Agent: Loop/1\nVersion: 1\n\(fields)"),
                ("text/rfc822-headers", original),
            ])
    }

    /// A report without parts.
    static func text(_ text: String, subject: String = "Mail delivery failed", fields: String = "")
        -> String
    {
        Self.mail(subject: subject, fields: fields, "\(text)\n\n\(Self.original)")
    }
}

func read(_ message: String) -> ReportReading { ReportReading(message.utf8) }

extension ReportReading {
    var addresses: [String] { self.recipients.map(\.address) }
    var badMailboxes: [String] { self.recipients.filter(\.isBadMailbox).map(\.address) }
}
