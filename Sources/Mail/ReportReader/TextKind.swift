// TextKind.swift - classifies a returned message that has no machine-readable status fields.
//
// Many servers report a failure or a delay only in prose. No single sign identifies such a report:
// people write "undeliverable" too, and automatic replies also have an empty sender. So two groups
// of signs are counted. Signs of origin are a mail system in `From`, the type `multipart/report`,
// an empty sender, and a returned header. Signs in the wording are the subject, phrases of the
// text, a reply code, and `X-Failed-Recipients`.
//
// A message from a mail system, or a `multipart/report`, needs one sign in the wording or a
// returned header. Any other message needs more evidence. For example, the text "550 5.1.1" makes a
// message from MAILER-DAEMON a failure report, but that code alone does not make a person's message
// one.
//
// The test for a report comes before the test for an automatic reply, because many bounces have
// `Auto-Submitted: auto-replied`. The phrases are in `Vocabulary`.
//
// Standard  RFC 3834 §3.1.5, §5.

import SMTP

extension ReportParts {
    /// A report states its kind within this many bytes from the start of its text.
    private static let openingBytes = 8192

    var isFromMailSystem: Bool {
        Vocabulary.mailSystem.occurs(in: self.author) || self.header["x-failed-recipients"] != nil
    }

    /// This is true if the message answers or forwards another message, and so may quote a report.
    var isAnswer: Bool {
        self.subjectBegins(with: .automaticReply)
            || self.subjectBegins(with: .answer) && !self.isFromMailSystem
    }

    /// Whether a program wrote it. A postmaster writes by hand too, but returns no header.
    ///
    /// - Parameter hasStatus: whether the message has a status part.
    func isSurelyReport(hasStatus: Bool) -> Bool {
        if hasStatus && self.isDeclared { return true }
        guard self.isFromMailSystem || self.isDeclared, !self.subjectBegins(with: .answer) else {
            return false
        }
        return hasStatus
            || (self.returned != nil || self.header["x-failed-recipients"] != nil)
                && !Vocabulary.delay.occurs(in: self.opening)
    }

    /// The text's own words. Lines that repeat the sender's subject are left out.
    var opening: TextLine {
        let lines = self.text.lazy.filter { line in
            !Vocabulary.subjectLabel.occurs(in: line.prefix(40).prefix { $0 != UInt8(ascii: ":") })
        }
        return Array(lines.joined(separator: [0x0A]).prefix(Self.openingBytes))[...]
    }

    var kindByWords: ReportReading.Kind {
        // Dovecot refuses mail in the form of a read receipt.
        if self.hasDisposition,
            !self.isFromMailSystem || !Vocabulary.failure.occurs(in: self.opening)
        {
            return .autoReply
        }
        if !self.isAnswer, let kind = self.kindOfReport { return kind }
        return self.isAutomatic ? .autoReply : .notAReport
    }

    private var kindOfReport: ReportReading.Kind? {
        let opening = self.opening
        let words = Vocabulary.Text(opening)
        let failure = Vocabulary.failureSubject.place(in: self.subject)
        let delay = Vocabulary.delaySubject.place(in: self.subject)
        let isDelay = Vocabulary.delay.occurs(in: words)
        let isFailure = Vocabulary.failure.occurs(in: words)
        let isSuccess = Vocabulary.success.occurs(in: words)
        let byOrigin = [
            self.isFromMailSystem, self.isDeclared, self.hasEmptySender, self.returned != nil,
        ]
        let byWords = [
            failure != nil || delay != nil || Vocabulary.reportSubject.occurs(in: self.subject),
            isFailure || isDelay || isSuccess, !Codes(in: opening).isEmpty,
            self.header["x-failed-recipients"] != nil,
        ]
        let (origin, said) = (byOrigin.count { $0 }, byWords.count { $0 })
        // An empty sender or an attachment alone is as usual for automatic replies.
        let isTold =
            said >= 2 && origin + said >= 3 || isFailure && origin >= 2
            || isFailure && failure != nil && self.listsAddress
        let isSystem = self.isFromMailSystem || self.isDeclared
        guard isSystem ? said >= 1 || self.returned != nil : isTold else {
            return nil
        }
        if self.header["x-failed-recipients"] != nil { return .failed }
        // The report's words come first in its subject, and the sender's after them.
        let warns = delay.map { $0 < failure ?? .max } ?? false
        if isDelay ? warns || !Vocabulary.surrender.occurs(in: words) : warns && !isFailure {
            return .delayed
        }
        return isSuccess && !isFailure && failure == nil ? .delivered : .failed
    }

    private var listsAddress: Bool {
        self.text.contains { line in
            Mention.all(in: line.prefix(600)).first.map { mention in
                !line[..<mention.range.lowerBound].contains(where: Syntax.isAlphanumeric)
            } ?? false
        }
    }

    private var hasEmptySender: Bool {
        self.header["return-path"].map { Mention.all(in: $0).isEmpty } ?? false
    }

    private var isAutomatic: Bool {
        func word(_ name: String) -> String? {
            self.header[name].map { value in
                StatusFields.withoutComments(value).prefix { $0 > 0x20 && $0 != UInt8(ascii: ";") }
                    .string.lowercased()
            }
        }
        return word("auto-submitted").map { $0 != "no" } ?? false
            || word("precedence") == "auto_reply" || word("x-autoreply") != nil
            || word("x-autorespond") != nil || self.subjectBegins(with: .automaticReply)
            || self.hasEmptySender
    }

    private func subjectBegins(with words: Vocabulary) -> Bool {
        words.place(in: self.subject) == 0
    }
}
