// ReportText.swift - what a report tells the person who wrote the message.
//
// Takes     a report. The text is for non-technical readers: the outcome and its recipients, then
//           the reason and its source, then advice.
// Never     attributes a local diagnostic to a remote host, or the reverse.
// Standard  RFC 3464 §2 (the first part is for people), RFC 3463 (what the codes mean).

import Primitives

struct ReportText {
    private let report: DeliveryReport
    private var out = MessageText(capacity: 2048)

    static func make(_ report: DeliveryReport) -> MessageText {
        var text = Self(report: report)
        text.write()
        return text.out
    }

    private init(report: DeliveryReport) { self.report = report }

    private mutating func write() {
        var named = 0
        for action in [DeliveryReport.Action.failed, .delayed, .delivered, .relayed] {
            let lines = self.report.lines.filter { $0.action == action }
            var rest = lines.prefix(ReportComposer.Limit.namedRecipients - named)
            named += rest.count
            while let first = rest.first {
                // Group consecutive recipients with the same result.
                let group = rest.prefix { $0.verdict == first.verdict && $0.status == first.status }
                rest = rest.dropFirst(group.count)
                self.write(group)
            }
        }
        let left = self.report.lines.count - named
        if left > 0 {
            self.out.line("... and \(left) more \(left == 1 ? "recipient" : "recipients").")
            self.out.line("")
        }
        if self.report.audience == .postmaster {
            self.out.paragraph(
                "You get this as the postmaster: the message has no sender who can be told.")
            self.out.line("")
        }
        self.out.paragraph("This report comes from the mail system \(self.report.host).")
    }

    private mutating func write(_ group: ArraySlice<DeliveryReport.Line>) {
        guard let first = group.first else { return }
        let message = self.report.audience == .sender ? "Your message" : "A message"
        switch first.action {
        case .failed: self.out.line("\(message) could not be delivered to:")
        case .delayed: self.out.line("\(message) is not delivered yet to:")
        case .delivered: self.out.line("\(message) was delivered to:")
        case .relayed: self.out.line("\(message) was passed on to another mail system for:")
        }
        self.out.line("")
        for line in group { self.out.paragraph(line.recipient.address, margin: "    ") }
        self.out.line("")
        switch first.action {
        case .failed:
            self.reason(first)
            self.out.paragraph(Advice.text(first))
            self.out.line("")
        case .delayed:
            let until = self.report.retriesUntil.map { " until \($0.rfc5322)" } ?? ""
            self.out.paragraph(
                "YOU NEED NOT SEND IT AGAIN. The mail system goes on trying\(until).")
            self.out.line("")
            self.reason(first)
        case .delivered: break
        case .relayed:
            self.out.paragraph("That system sends no confirmation when it delivers a message.")
            self.out.line("")
        }
    }

    private mutating func reason(_ line: DeliveryReport.Line) {
        let reply = line.verdict.reply
        let isLast = line.action == .delayed || line.status == EnhancedCode(4, 4, 7)
        if line.action == .failed && isLast {
            self.out.paragraph(
                "The mail system has tried to deliver it since \(self.report.arrivedAt.rfc5322), "
                    + "and gives it up now.")
            self.out.line("")
        }
        let said: String
        if let host = line.verdict.remoteHost {
            let name = ReportComposer.clean(host, utf8: true)
            self.out.paragraph(
                "The mail server \(name) \(isLast ? "said last" : "refused it and said"):")
            said = reply.summary
        } else {
            self.out.line(isLast ? "What happened last:" : "The reason:")
            said = reply.lines.joined(separator: " ")
        }
        self.out.line("")
        self.out.paragraph(ReportComposer.clean(said, utf8: true), margin: "    ")
        self.out.line("")
    }
}

/// What the sender can do about a failure, by the meaning of its code (RFC 3463 §3).
private enum Advice {
    static func text(_ line: DeliveryReport.Line) -> String {
        let code = line.status ?? line.verdict.reply.enhanced
        switch (code?.subject ?? 0, code?.detail ?? 0) {
        case (1, 1), (1, 6):
            return "There seems to be no such mailbox. Look for a slip in the address, or ask the "
                + "recipient for the right one."
        case (1, 2), (1, 10):
            return "What stands behind the @ seems not to exist, or takes no mail. Look for a slip "
                + "in the address."
        case (1, 3): return "The address is not well-formed. Look for a slip in it."
        case (2, 1): return "The mailbox takes no mail at present. Reach the recipient another way."
        case (2, 2):
            return "The mailbox is full. Send the message again later, or reach the recipient "
                + "another way."
        case (2, 3), (3, 4):
            return "The message is too large. Send it again with smaller attachments, or none."
        case (4, 7): return "Send it again, or reach the recipient another way."
        case (7, 0) where line.verdict.remoteHost == nil:
            return "People who look after this mail system have returned it, and can tell you more."
        case (7, _):
            return "The rules of a mail system forbid the message. Whoever looks after your mail "
                + "can tell from this report what to change."
        case _:
            return
                "If these words do not help you, show this report to whoever looks after your mail."
        }
    }
}
