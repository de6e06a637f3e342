// PostfixLog.swift - events as the lines of Postfix's mail log, for programs that read those.
//
// Gives     traditional syslog lines in local time. The host is the node.
// Limits    `openMax` unfinished messages are followed; further ones get no line "removed".

import Glibc
import Primitives

struct PostfixLog {
    private static let openMax = 1_000_000
    /// Recipients that have not ended, by message.
    private var open: [String: Int] = [:]
    /// The message whose acceptance was written last.
    private var accepted = ""

    mutating func lines(of event: EventLine) -> String {
        let id = Self.id(event["id"] ?? "")
        var lines: [(program: String, text: String)] = []
        switch event.kind {
        case .accepted:
            guard id != self.accepted else { return "" }
            self.accepted = id
            lines = Self.acceptance(event)
            if self.open.count < Self.openMax {
                self.open[id] = event["recipients"].flatMap { Int($0) }
            }
        case .delivered: lines = [Self.attempt(event, "sent")]
        case .deferred: lines = [Self.attempt(event, "deferred")]
        case .returned, .expired: lines = [Self.attempt(event, "bounced")]
        case .held: lines = [("postsuper", "placed on hold")]
        case .released: lines = [("postsuper", "released from hold")]
        case .reportSent:
            let what = ["failed": "non-delivery", "delayed": "delay"][event["reason"] ?? ""]
            let report = Self.id(event["report_id"] ?? "")
            lines = [("bounce", "sender \(what ?? "delivery status") notification: \(report)")]
        case .dropped, .suppressed, .possibleDuplicate, .repeated, .refused, nil: break
        // Postfix logs nothing of these, and a second result would count the recipient twice.
        case .bounced, .complained, .unsubscribed: break
        case .domainVerified, .domainLost, .accountPaused: break
        }
        if event.kind?.isFinal == true, let left = self.open[id] {
            self.open[id] = left > 1 ? left - 1 : nil
            if left <= 1 {
                lines.append((event.kind == .dropped ? "postsuper" : "qmgr", "removed"))
            }
        }
        let head = "\(Self.stamp(event.wallTime)) \(event["node"] ?? "posthouse") postfix/"
        return lines.map { "\(head)\($0.program)[1]: \(id): \($0.text)\n" }.joined()
    }

    /// Patterns for Postfix's long ids want 12 or more letters and digits. So a `z` replaces the
    /// hyphen, as in those ids, and zeros fill up. `trace` takes this form too.
    private static func id(_ text: String) -> String {
        let parts = text.split(separator: "-")
        return zip(parts, [10, 6]).map { String($0).zeroPadded(to: $1) }
            .joined(separator: "z")
    }

    private static func acceptance(_ event: EventLine) -> [(program: String, text: String)] {
        let sender = event["from"] ?? ""
        var lines: [(program: String, text: String)] = []
        if let ip = event["client", "ip"] {
            let user = event["client", "user"].map { ", sasl_method=PLAIN, sasl_username=\($0)" }
            lines.append(("smtpd", "client=unknown[\(ip)]\(user ?? "")"))
        } else if event.json["is_report"]?.asFlag != true {
            lines.append(("pickup", "uid=0 from=<\(sender)>"))
        }
        let sizes = "size=\(event["size"] ?? "0"), nrcpt=\(event["recipients"] ?? "1")"
        return lines + [
            ("cleanup", "message-id=\(event["message_id"] ?? "<>")"),
            ("qmgr", "from=<\(sender)>, \(sizes) (queue active)"),
        ]
    }

    private static func attempt(_ event: EventLine, _ status: String) -> (String, String) {
        let host = event.host.map { "\($0)[\(event["mx", "ip"] ?? $0)]" }
        let queued = event["ms", "queued"].flatMap { Int64($0) } ?? 0
        let spent = min(queued, event["ms", "total"].flatMap { Int64($0) } ?? 0)
        let code = event["smtp", "enhanced"] ?? "\(event["smtp", "code"]?.prefix(1) ?? "4").0.0"
        var text = event.reply ?? ""
        if let host, status != "sent" { text = "host \(host) said: \(text)" }
        let original = event["original_to"].map { ", orig_to=<\($0)>" } ?? ""
        let fields = [
            "to=<\(event["to"] ?? "")>\(original)", "relay=\(host ?? "none")",
            "delay=\(Self.seconds(queued))",
            "delays=0/\(Self.seconds(queued - spent))/0/\(Self.seconds(spent))",
            "dsn=\(event.kind == .expired ? "4.4.7" : code)", "status=\(status) (\(text))",
        ]
        return ("smtp", fields.joined(separator: ", "))
    }

    private static func seconds(_ milliseconds: Int64) -> String {
        "\(milliseconds / 1000).\(milliseconds / 100 % 10)\(milliseconds / 10 % 10)"
    }

    /// `Mar  2 17:04:05` (RFC 3164 §4.1.2).
    private static func stamp(_ milliseconds: Int64) -> String {
        var (seconds, parts) = (time_t(milliseconds / 1000), tm())
        localtime_r(&seconds, &parts)
        let local = WallTime(milliseconds: milliseconds) + .seconds(parts.tm_gmtoff)
        let words = local.rfc5322.split(separator: " ")
        return "\(words[2]) \(words[1].count == 1 ? " " : "")\(words[1]) \(words[4])"
    }
}
