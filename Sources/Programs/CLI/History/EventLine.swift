// EventLine.swift - an event of the admin interface, as people read it.

import CommandIO
import Primitives

struct EventLine {
    let json: JSON

    /// A member's text or number, safe for a terminal; nil if it is null or absent.
    subscript(path: String...) -> String? {
        let value = path.reduce(Optional(self.json)) { $0?[$1] }
        return value?.asInteger.map { "\($0)" }
            ?? value?.asText.map { Human.safe($0.replacing("\n", with: " ")) }
    }

    var kind: EventKind? { self["event"].flatMap { EventKind(label: $0) } }
    var title: String { self.kind?.title ?? self["event"] ?? "-" }
    var wallTime: Int64 { self["time"].flatMap { milliseconds(ofRFC3339: $0) } ?? 0 }
    var time: String { Self.time(self["time"]) }

    /// `2026-03-02 17:04:05`, in UTC.
    static func time(_ rfc3339: String?) -> String {
        (rfc3339 ?? "-").prefix(19).replacing("T", with: " ").description
    }

    /// The next host's name, or its address without brackets.
    var host: String? {
        self["mx", "host"].map {
            $0.replacing("[IPv6:", with: "").withoutBrackets
        }
    }

    var reply: String? {
        self["smtp", "code"].map { code in
            [code, self["smtp", "enhanced"], self["smtp", "text"]].compactMap { $0 }
                .joined(separator: " ")
        }
    }

    /// Who did it, where to, and what the answer was.
    var details: String {
        var parts = [self["actor"].map { "by \($0)" }, self["node"].map { "on node \($0)" }]
        if self.kind == .accepted || self.kind == .refused {
            parts += [self["original_to"].map { "for \($0)" }]
            parts += [self["client", "ip"].map { "from \($0)" }]
            parts += [self["client", "way_in"].flatMap { $0 == "smtp" ? nil : "via \($0)" }]
            parts += [(self["client", "user"] ?? self["client", "local_user"]).map { "as \($0)" }]
        }
        if self.kind == .refused { parts.append(self["reason"]) }
        let address = self["mx", "ip"].map { $0 == self.host ? "" : " [\($0)]" } ?? ""
        let tls = [self["tls", "version"], self["tls", "verified"]].compactMap { $0 }
        parts += [
            self["attempt"].map { "attempt \($0)" },
            self.host.map { "to \($0)\(address)" },
            tls.isEmpty ? nil : tls.joined(separator: " "), self["dkim"].map { "DKIM \($0)" },
            self["class"], self["next_attempt"].map { "next at \(Self.time($0))" },
            self["report_id"].map { "as message \($0)" },
        ]
        parts += self.evidence
        let facts: [String] = parts.compactMap { $0 }
        var answer: String = self.reply ?? self["reason"] ?? ""
        // Alone, the word "failed" would read as the result of sending the report.
        if self.kind == .reportSent, let reason = self["reason"] {
            answer = "it reports the mail as \(reason)"
        }
        return [facts.joined(separator: ", "), answer].filter { !$0.isEmpty }.joined(
            separator: ": ")
    }

    /// What the attempt has recorded about its connection.
    private var evidence: [String?] {
        let source = self["source", "ip"] ?? self["source", "local_ip"]
        let issuer = self["tls", "certificate", "issuer"] ?? ""
        let failedIssuer = self["failed_certificate", "issuer"] ?? ""
        return [
            source.map { "from \($0)" }, self["tls", "cipher"],
            self["tls", "certificate", "name"].map { "certificate \($0) by \(issuer)" },
            self["failed_certificate", "name"].map {
                "failed certificate \($0) by \(failedIssuer)"
            },
            self["tls_fallback"].map { "without TLS (\($0))" },
        ]
    }

    /// A line for each of an answer's gaps.
    static func gaps(of answer: JSON) -> [String] {
        (answer["gaps"]?.asList ?? []).map(EventLine.init).map { gap in
            let from = gap["from_time"].map { " after \(Self.time($0))" } ?? ""
            let until = gap["until_time"].map { " before \(Self.time($0))" } ?? ""
            let joint = from.isEmpty || until.isEmpty ? "" : " and"
            let who = gap["cell"].map { "a node of \($0)" } ?? "this node"
            return "posthouse: \(who) lacks events\(from)\(joint)\(until)"
        }
    }
}
