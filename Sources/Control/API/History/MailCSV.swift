// MailCSV.swift - events and queued mail as CSV, for the HTTP interface and the commands.
//
// See       Docs/Reference/Events.md#csv. Columns may be appended; none may move.

import Primitives

package enum MailCSV {
    package static let mediaType = "text/csv; charset=utf-8"
    static let accept = Declaration.Header("Accept", "`text/csv` returns [CSV](Events.md#csv).")

    package static let eventHeader = CSV.line([
        "time", "id", "event", "from", "header_from", "to", "subject", "account", "list", "tags",
        "meta", "message_id", "reply", "reason", "source", "host", "host_ip", "tls", "tls_verified",
        "cipher", "certificate", "certificate_issuer", "certificate_sha256", "tls_fallback",
    ])

    package static let queueHeader = CSV.line([
        "accepted_at", "id", "state", "cause", "from", "header_from", "to", "subject", "account",
        "list", "tags", "size", "attempts", "next_attempt", "last_reply",
    ])

    package static func lines(_ events: [EventDocument]) -> String {
        events.map { event in
            let reply = event.reply.map { reply in
                ["\(reply.code)", reply.enhanced, reply.text].compactMap { $0 }
            }
            let meta = event.meta.isNull ? "" : String(decoding: event.meta.bytes, as: UTF8.self)
            let source = event.source.ip ?? event.source.localIP
            let certificate = event.tls?.certificate ?? event.failedCertificate
            return Self.line([
                event.time, event.id, event.kind, event.from, event.headerFrom, event.to,
                event.subject, event.account, event.list, event.tags?.lines.joined(separator: ", "),
                meta, event.messageID, reply?.joined(separator: " "), event.reason, source,
                event.nextHost.host, event.nextHost.ip, event.tls?.version, event.tls?.verified,
                event.tls?.cipher, certificate?.name, certificate?.issuer, certificate?.sha256,
                event.tlsFallback,
            ])
        }.joined()
    }

    /// One for each recipient.
    package static func lines(_ messages: [QueuedMail]) -> String {
        var text = ""
        for mail in messages {
            let tags = mail.tags?.lines.joined(separator: ", ")
            for delivery in mail.deliveries {
                for to in delivery.recipients {
                    text += Self.line([
                        mail.acceptedAt, mail.id, delivery.state, delivery.cause, mail.from,
                        mail.headerFrom, to, mail.subject, mail.account, mail.list, tags,
                        "\(mail.size)", "\(delivery.attempts)", delivery.nextAttempt,
                        delivery.lastReply,
                    ])
                }
            }
        }
        return text
    }

    /// Outsiders choose these texts, and the file may be printed on a terminal.
    private static func line(_ cells: [String?]) -> String {
        CSV.line(
            cells.map { cell in
                guard let cell, cell.unicodeScalars.contains(where: \.isControlling) else {
                    return cell ?? ""
                }
                let scalars = cell.unicodeScalars.map { $0.isControlling ? " " : $0 }
                return String(String.UnicodeScalarView(scalars))
            })
    }
}
