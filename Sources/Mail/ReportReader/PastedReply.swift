// PastedReply.swift - a reply as people copy it: from a session, a log or a delivery report.

package import SMTP
package import Throttle

import struct NIOCore.ByteBuffer

package struct PastedReply {
    package var reply: Reply
    /// From the words of Postfix, Exim, qmail or Sendmail around the reply.
    package var stage: ReplyStage

    private static let stages: [(words: String, stage: ReplyStage)] = [
        ("refused to talk to me:", .connect), ("after initial connection:", .connect),
        ("(in reply to MAIL FROM", .mail), ("after MAIL FROM:", .mail),
        ("(in reply to RCPT TO", .recipient), ("after RCPT TO:", .recipient),
        ("(in reply to DATA", .data), ("(in reply to end of DATA", .data),
        ("after end of data:", .data), ("but greeting failed", .connect),
        ("but my name was rejected", .connect), ("but sender was rejected", .mail),
        ("after pipelined MAIL FROM:", .mail), ("after MAIL command", .mail),
        ("our MAIL FROM", .mail), (">>> MAIL From:", .mail), ("[MAIL_FROM]", .mail),
    ]

    static func stage(in text: String) -> ReplyStage {
        Self.stages.first { text.contains($0.words) }?.stage ?? .unknown
    }

    /// Nil if the text has no reply code.
    package init?(_ text: String) {
        self.stage = Self.stage(in: text)
        var words = Self.withoutRemark(text).replacing("\\r", with: " ").replacing("\\n", with: " ")
            .split(whereSeparator: \.isWhitespace)
        guard let (start, head) = Self.start(of: words) else { return nil }
        words = Self.unquoted([head] + words[(start + 1)...])
        let code = head.prefix(3)
        var lines: [[Substring]] = []
        for word in words {
            if word == code || word.hasPrefix(code + "-") || lines.isEmpty {
                lines.append(word.count > 4 ? [word.dropFirst(4)] : [])
            } else {
                lines[lines.count - 1].append(word)
            }
        }
        // The parser that delivery uses, so that both see the same reply.
        var parser = ReplyParser()
        var bytes = ByteBuffer()
        for (index, line) in lines.enumerated() {
            let mark = index == lines.count - 1 ? " " : "-"
            bytes.writeString("\(code)\(mark)\(line.joined(separator: " "))\r\n")
        }
        guard case .reply(let reply) = parser.next(from: &bytes) else { return nil }
        self.reply = reply
    }

    /// Without what the reporting program says after the reply. To the rules, the IP address in
    /// qmail's remark would be ours, and the refusal a block.
    private static func withoutRemark(_ text: String) -> Substring {
        var rest = text[...]
        for remark in ["(in reply to ", "(delivery attempts: "] {
            if let range = rest.firstRange(of: remark) { rest = rest[..<range.lowerBound] }
        }
        guard let range = rest.firstRange(of: "Giving up on "),
            rest[range.upperBound...].allSatisfy({
                $0.isHexDigit || $0.isWhitespace || ".:".contains($0)
            })
        else { return rest }
        return rest[..<range.lowerBound]
    }

    /// Gateways write 550-'the whole text'. Quotes within a reply mark words of the sender.
    private static func unquoted(_ words: [Substring]) -> [Substring] {
        let (head, last) = (words[0], words.count - 1)
        guard let quote = head.dropFirst(4).first, "'\"".contains(quote),
            words[last].last == quote, last > 0 || head.count > 5
        else { return words }
        var words = words
        words[0] = head.prefix(4) + head.dropFirst(5)
        words[last] = words[last].dropLast()
        return words.filter { !$0.isEmpty }
    }

    /// The word that begins with the code, without what a log puts in front of it.
    private static func start(of words: [Substring]) -> (Int, Substring)? {
        for (index, word) in words.enumerated() {
            // "size=512" and "host:465" are no replies, but smtp;550 and reply="550 are.
            let lead = word.lastIndex { "\";".contains($0) }.map(word.index(after:))
            let head = Self.isCode(word) ? word : word[(lead ?? word.startIndex)...]
            if Self.isCode(head), index == 0 || head.first == "4" || head.first == "5" {
                return (index, head)
            }
        }
        return nil
    }

    private static func isCode(_ word: Substring) -> Bool {
        let rest = word.drop { $0.isASCII && $0.isNumber }
        return word.count - rest.count == 3 && (rest.isEmpty || rest.first == "-" || rest == ":")
    }
}
