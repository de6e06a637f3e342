// ReportComposer.swift - a report as a message: multipart/report with three parts.
//
// Takes     a DeliveryReport, and as much of the original message as was requested and fits.
// Gives     the message content. Received, Date and Message-ID are added once the queue id is
//           known. The content is ASCII in short lines, unless the recipient's address is UTF-8.
// Never     longer than the original's part (limited by the caller) and about 2 KB a recipient.
// Standard  RFC 6522 (multipart/report), RFC 3464 (delivery-status), RFC 3461 §6.2, RFC 3834 §5
//           (Auto-Submitted), RFC 6533 (UTF-8 forms), RFC 5322 §2.1.1 (line length).

package import Primitives

package import struct NIOCore.ByteBuffer

/// A composed report.
package struct ComposedReport: Sendable {
    /// The whole message but for its head; CRLF line ends.
    package var content: ByteBuffer
    package var eightBit: Bool
    package var utf8: Bool
}

package enum ReportComposer {
    package enum Limit {
        /// Bytes of one reply in Diagnostic-Code and in the text.
        package static let diagnosticBytes = 1000
        /// Recipients listed in the human-readable part; the rest are only counted.
        package static let namedRecipients = 50
        /// Bytes of the original's header that are returned.
        package static let headerBytes = 65_536
        /// Bytes of the original subject quoted in the report's subject.
        package static let subjectBytes = 200
        /// A longer Message-ID is not referred to.
        package static let messageIDBytes = 900
    }

    /// - Parameters:
    ///   - original: head and content of the original, in order; empty if no longer available.
    ///   - maxBytes: a larger original is returned as its header only.
    package static func compose(
        _ report: DeliveryReport, original: [ByteBuffer], maxBytes: Int
    ) -> ComposedReport {
        // A UTF-8 recipient implies SMTPUTF8 support. All others get ASCII in short lines.
        let utf8 = !report.recipient.isASCII
        let returned = ReturnedContent(report, original, maxBytes: maxBytes, utf8: utf8)
        let text = ReportText.make(report)
        let status = Self.status(report, utf8: utf8)
        let hasEightBit =
            utf8
            && (returned.hasEightBit || Self.hasEightBit(text) || Self.hasEightBit(status))
        let boundary = Self.boundary(report, avoiding: returned.parts)
        var out = MessageText(capacity: 4096 + returned.byteCount + 512 * report.lines.count)
        Self.header(report, returned.reference, boundary, hasEightBit, into: &out)
        out.line("--\(boundary)")
        Self.write(text, utf8: utf8, into: &out)
        out.line("")
        out.line("--\(boundary)")
        out.line("Content-Description: Delivery report")
        // For pure ASCII, the older type is equivalent and more widely supported.
        if Self.hasEightBit(status) {
            out.line("Content-Type: message/global-delivery-status")
            out.line("Content-Transfer-Encoding: 8bit")
        } else {
            out.line("Content-Type: message/delivery-status")
        }
        out.line("")
        out.bytes(status.buffer)
        out.line("")
        if !returned.parts.isEmpty {
            out.line("--\(boundary)")
            returned.write(into: &out)
        }
        out.line("--\(boundary)--")
        return ComposedReport(content: out.buffer, eightBit: hasEightBit, utf8: utf8)
    }

    /// The header fields that precede `content`. `id` is the report's own queue id.
    package static func head(_ id: String, host: String, at time: WallTime) -> ByteBuffer {
        var out = MessageText(capacity: 256)
        out.line("Received: by \(host) id \(id);")
        out.line("\t\(time.rfc5322)")
        out.line("Date: \(time.rfc5322)")
        out.line("Message-ID: <\(id).\(time.milliseconds)@\(host)>")
        return out.buffer
    }

    /// A stored report with another author; nil if it has that one, or is no report of ours.
    package static func report(_ stored: [UInt8], from address: String) -> [UInt8]? {
        let fields = HeaderFields(stored, 0..<stored.count).fields
        let line = Array("\(Self.fromField(address))\r\n".utf8)
        guard stored.starts(with: "Received: by ".utf8),
            let old = fields.first(where: { $0.name == "from" })?.range,
            stored[old].starts(with: Self.fromField("").utf8.dropLast()),
            !stored[old].elementsEqual(line)
        else { return nil }
        var changed = stored
        changed.replaceSubrange(old, with: line)
        return changed
    }

    private static func fromField(_ address: String) -> String {
        "From: Mail Delivery System <\(address)>"
    }

    private static func header(
        _ report: DeliveryReport, _ original: ReturnedContent.Reference, _ boundary: String,
        _ hasEightBit: Bool, into out: inout MessageText
    ) {
        let subject =
            switch (report.audience, report.theme) {
            case (.postmaster, _): "Undeliverable, and the sender cannot be notified"
            case (.sender, .failed): "Undeliverable"
            case (.sender, .delayed): "Delivery delayed"
            case (.sender, .delivered): "Delivered"
            case (.sender, .relayed): "Passed on"
            }
        out.line(Self.fromField(report.author))
        out.line("To: <\(report.recipient)>")
        out.folded("Subject: \(subject)\(Self.naming(original.subject))")
        // So that mail programs show the report beside the message.
        if let id = original.messageID { out.line("References: \(id)") }
        out.line("Auto-Submitted: auto-replied")
        if report.waivesTLSPolicy { out.line("TLS-Required: No") }
        out.line("MIME-Version: 1.0")
        out.line("Content-Type: multipart/report; report-type=delivery-status;")
        out.line("\tboundary=\"\(boundary)\"")
        if hasEightBit { out.line("Content-Transfer-Encoding: 8bit") }
        out.line("")
        out.line("This is a report in MIME format.")
        out.line("")
    }

    /// The original's subject after a colon, cut between words.
    private static func naming(_ subject: String) -> String {
        var result = ""
        for word in subject.split(separator: " ") {
            guard result.utf8.count + word.utf8.count < Limit.subjectBytes else { break }
            result += " \(word)"
        }
        return result.isEmpty ? "" : ":\(result)"
    }

    /// Writes the human-readable part in the simplest sufficient encoding.
    private static func write(_ text: MessageText, utf8: Bool, into out: inout MessageText) {
        let isASCII = !Self.hasEightBit(text)
        out.line("Content-Description: Notification")
        out.line("Content-Type: text/plain; charset=\(isASCII ? "us-ascii" : "utf-8")")
        if isASCII || utf8 {
            if !isASCII { out.line("Content-Transfer-Encoding: 8bit") }
            out.line("")
            out.bytes(text.buffer)
        } else {
            out.line("Content-Transfer-Encoding: quoted-printable")
            out.line("")
            out.bytes(QuotedPrintable.encode(Array(text.buffer.readableBytesView)[...]))
        }
    }

    private static func hasEightBit(_ text: MessageText) -> Bool {
        text.buffer.readableBytesView.contains { $0 >= 0x80 }
    }

    /// The machine-readable part.
    private static func status(_ report: DeliveryReport, utf8: Bool) -> MessageText {
        var out = MessageText(capacity: 512 * (report.lines.count + 1))
        out.line("Reporting-MTA: dns; \(report.host)")
        out.line("X-Posthouse-Queue-ID: \(report.queueID)")
        if let envid = report.envid {
            out.folded("Original-Envelope-Id: \(Self.clean(decodedXtext(envid), utf8: utf8))")
        }
        out.line("Arrival-Date: \(report.arrivedAt.rfc5322)")
        for line in report.lines {
            out.line("")
            if let orcpt = line.recipient.orcpt {
                out.folded(Self.originalRecipient(orcpt, utf8: utf8))
            }
            out.folded("Final-Recipient: \(Self.address(line.recipient.address, utf8: utf8))")
            out.line("Action: \(line.action.rawValue)")
            out.line("Status: \(Self.statusCode(line))")
            if let host = line.verdict.remoteHost {
                out.line("Remote-MTA: dns; \(Self.clean(host, utf8: utf8))")
            }
            // A locally generated diagnostic must not have the type `smtp` (RFC 3464 §2.3.6).
            let kind = line.verdict.remoteHost == nil ? "x-posthouse" : "smtp"
            out.folded(
                "Diagnostic-Code: \(kind); \(Self.clean(line.verdict.reply.summary, utf8: utf8))")
            // Unless a reply has just ended the delivery, the last attempt may be long ago.
            let isOver = line.action != .delayed && line.status == nil
            if isOver && line.verdict.remoteHost != nil {
                out.line("Last-Attempt-Date: \(report.madeAt.rfc5322)")
            }
            if line.action == .delayed, let until = report.retriesUntil {
                out.line("Will-Retry-Until: \(until.rfc5322)")
            }
        }
        return out
    }

    /// An address with its type. Without SMTPUTF8 it uses the ASCII form of RFC 6533 §3.
    private static func address(_ address: String, utf8: Bool) -> String {
        if address.isASCII { return "rfc822; \(address)" }
        if utf8 { return "utf-8; \(address)" }
        return "utf-8; \(Recipient.escaped(address))"
    }

    /// `rfc822;xtext` becomes `rfc822; text` (RFC 3464 §2.3.1).
    private static func originalRecipient(_ orcpt: String, utf8: Bool) -> String {
        let parts = orcpt.split(separator: ";", maxSplits: 1)
        let type = parts.count == 2 ? String(parts[0]) : "rfc822"
        let text = decodedXtext(parts.last ?? "")
        if type.lowercased() == "utf-8" && !text.isASCII {
            return "Original-Recipient: \(Self.address(text, utf8: utf8))"
        }
        return "Original-Recipient: \(type); \(Self.clean(text, utf8: utf8))"
    }

    /// The status code, with its class matched to the action (RFC 3464 §2.3.4): we may keep
    /// retrying after a 5yz. Expired mail keeps its transient status (RFC 3463 §3.5).
    private static func statusCode(_ line: DeliveryReport.Line) -> EnhancedCode {
        let kind: UInt8 =
            switch line.action {
            case .failed: 5
            case .delayed: 4
            case .delivered, .relayed: 2
            }
        if let status = line.status, line.action == .failed || status.kind == kind { return status }
        var code = line.status ?? line.verdict.reply.enhanced ?? EnhancedCode(kind, 0, 0)
        code.kind = kind
        return code
    }

    /// On one line, cut, and in ASCII unless the report is in UTF-8.
    static func clean(_ text: String, utf8: Bool) -> String {
        var scalars = String.UnicodeScalarView()
        var bytes = 0
        for scalar in text.unicodeScalars {
            let isControl = scalar.value < 0x20 || scalar.value == 0x7F
            let kept = isControl || (!utf8 && scalar.value > 0x7E) ? "?" : scalar
            bytes += UTF8.width(kept)
            if bytes > Limit.diagnosticBytes { break }
            scalars.append(kept)
        }
        return String(scalars)
    }

    /// A MIME boundary that does not occur in the returned message.
    private static func boundary(_ report: DeliveryReport, avoiding parts: [ByteBuffer]) -> String {
        var salt: UInt64 = 0
        while true {
            var hash = StableHash()
            hash.add(report.queueID)
            hash.add(report.host)
            hash.add(UInt64(bitPattern: report.madeAt.milliseconds))
            hash.add(salt)
            let boundary = "=_\(Base32.text(hash.value))/\(report.queueID)"
            if !ReturnedContent.contain(boundary, parts) { return boundary }
            salt += 1
        }
    }
}
