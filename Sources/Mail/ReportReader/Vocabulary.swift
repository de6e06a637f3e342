// Vocabulary.swift - the words by which reports without status fields tell what they are.
//
// A list is phrases between commas. A phrase is whole words, in any case and with any punctuation.
// `a|b` is either word. A `*` at the end lets the last word go on.

import SMTP

struct Vocabulary {
    /// A text in lower case, with one space before and after each word.
    struct Text {
        fileprivate var bytes: [UInt8] = [0x20]

        init(_ text: some Sequence<UInt8>) {
            var bytes = Array(text)
            if bytes.contains(where: { $0 > 0x7F }) {
                bytes = Array(bytes[...].string.lowercased().replacing("’", with: "'").utf8)
            }
            for byte in bytes where byte != UInt8(ascii: "'") {
                if Syntax.isAlphanumeric(byte) || byte > 0x7F {
                    self.bytes.append(Syntax.lower(byte))
                } else if self.bytes.last != 0x20 {
                    self.bytes.append(0x20)
                }
            }
            if self.bytes.last != 0x20 { self.bytes.append(0x20) }
        }
    }

    /// By their first two bytes.
    private var phrases: [UInt16: [[UInt8]]] = [:]

    init(_ list: String) {
        for phrase in list.utf8.split(separator: UInt8(ascii: ",")) {
            var spellings: [[UInt8]] = [[]]
            for choice in phrase.split(whereSeparator: { $0 <= 0x20 }) {
                let words = choice.split(separator: UInt8(ascii: "|")).map { word in
                    word.last == UInt8(ascii: "*") ? Array(word.dropLast()) : word + [0x20]
                }
                spellings = spellings.flatMap { start in words.map { start + $0 } }
            }
            for spelling in spellings {
                self.phrases[Self.key(spelling, 0), default: []].append(spelling)
            }
        }
    }

    /// Where the first phrase begins; 0 is the start of the text.
    func place(in text: Text) -> Int? {
        let bytes = text.bytes
        // Chinese and Japanese have no spaces, so each of their characters begins a word.
        for at in bytes.indices.dropFirst().dropLast()
        where bytes[at - 1] == 0x20 || bytes[at] >= 0xE3 {
            let phrases = self.phrases[Self.key(bytes, at)] ?? []
            if phrases.contains(where: { bytes[at...].starts(with: $0) }) { return at - 1 }
        }
        return nil
    }

    func occurs(in text: Text) -> Bool { self.place(in: text) != nil }
    func occurs(in text: TextLine) -> Bool { self.occurs(in: Text(text)) }

    private static func key(_ bytes: [UInt8], _ at: Int) -> UInt16 {
        UInt16(bytes[at]) << 8 | UInt16(bytes[at + 1])
    }
}

extension Vocabulary {
    /// In `From`.
    static let mailSystem = Self(
        """
        mailer|mail daemon, mailerdaemon, maildaemon, mdaemon, postmaster, post master,
        mail delivery|deliver|administrator|system|router, system administrator, mmdf,
        delivery subsystem|system, microsoftexchange*
        """)

    /// At the start of a subject: a person answers or forwards.
    static let answer = Self("re, fw, fwd, aw, wg, tr, sv, vs, rv, enc, odp, antw")

    /// At the start of a subject.
    static let automaticReply = Self(
        """
        auto, autoreply, autorespon*, automatic|automated reply|response, out of office,
        out of the office, ooo, vacation, on vacation|leave, away from, abwesen*,
        automatische antwort, automatisch antwoord, réponse automatique, absence, absent,
        respuesta|resposta automática, risposta automatica, fuera de, автоответ*,
        automatyczna odpowiedź, automatická odpověď, automatiskt|automatisk svar,
        автоматический ответ, 自動応答*, 自動返信*, 自动回复*
        """)

    static let failureSubject = Self(
        """
        undeliver*, undelivered, nondeliver*, non delivery|deliverable|remis, returned, returning,
        failure, failed, failures, error, errors, rejected, bounce, bounced, not delivered,
        not be delivered, unable to deliver, cannot deliver, delivery problem|problems,
        user unknown, unknown user|recipient, unzustellbar*, nicht zugestellt|zustellbar,
        onbestelbaar, no se puede entregar, non recapitabile, olevererbart, не доставлено,
        недоставлен*, 配信不能*, 配信できません*, 退信*
        """)

    /// It tells of a report, but not of its kind.
    static let reportSubject = Self("delivery status|notification|report")

    static let delaySubject = Self("warning, delay, delayed, deferral, verzöger*, retardée")

    static let failure = Self(
        """
        undeliver*, non delivery|delivered, not|wasnt|couldnt delivered|deliver|reach,
        not|cannot|couldnt|cant be|been delivered, cannot|cant deliver, not be sent|reached,
        unable|able|failed to deliver, error|trouble|problem|problems delivering,
        delivery failed|failure|error|errors|problem|problems, delivery has failed,
        failed permanently, permanent|fatal error|errors|failure, address|addresses|es failed,
        user|recipient|host unknown, unknown|invalid user|recipient, no such user|mailbox,
        mailbox full, mailbox is full, over quota, quota exceeded, was rejected,
        automatically rejected, failed recipient|recipients|address|addresses,
        transcript of session, while attempting|trying to deliver, nicht zugestellt,
        unzustellbar*, pas pu être remis|distribué|délivré, no se pudo|puede entregar,
        impossibile recapitare, не доставлено, не может быть доставлено, 配信できません*,
        送信できません*, 无法发送*
        """)

    /// The reporting host goes on trying. A next host's "try again later" does not say so.
    static let delay = Self(
        """
        warning only, warning message only, only|just a warning|temporary, not need to resend|re,
        no need to resend, dont need to resend, will be retried, will retry,
        will keep|continue trying|retrying, will continue to try|attempt, attempts will continue,
        not yet been delivered, not been delivered yet, is|been delayed, still undelivered,
        is still being|in, further attempts will be made to
        """)

    /// It outweighs `delay`, since a last report may tell of the delay before it.
    static let surrender = Self(
        """
        permanent error|failure, failed permanently, given|giving up, no further,
        no more attempts, will not be retried, queue too long
        """)

    static let success = Self(
        """
        successfully delivered|relayed, delivered|relayed successfully, delivery was successful,
        has been delivered|relayed, message was delivered|relayed
        """)

    /// It announces the returned message.
    static let copy = Self(
        """
        original|returned|unsent|undelivered|forwarded message|mail|header|headers, copy of,
        message|header|headers|text follow|follows, message header|headers, message|text rfc822
        """)

    /// Directly before an address: it is no recipient.
    static let otherRole = Self(
        """
        from, sender, return path, reply to, id, references, cc, contact, mailto, by
        """)

    /// Anywhere before an address on its line: it is no recipient.
    static let advice = Self("contact, assistance, questions, help, subject, http, https")

    static let subjectLabel = Self("subject, betreff, objet, asunto")

    /// At the start of a subject.
    static let complaintSubject = Self("complaint about")

    /// Directly before an address: it is a recipient.
    static let recipientRole = Self(
        "to, for, user, recipient, recipients, address, addresses, mailbox, account, rcpt")

    /// Before the address that was forwarded to the recipient named last.
    static let forwarding = Self("generated|expanded from, generated by, original address")
}
