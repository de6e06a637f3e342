// Rules+Message.swift - refusals because of the message itself, or of the dialogue.

import SMTP

extension Rule {
    static let message = [
        Rule(
            "loop", .loop, .message,
            when: """
                loop|looping|loops|looped|mailloop|hops|hopcount|x.4.6|x.4.14, hop count,
                too many received|forwards, received data? header ~ \(Term.exceeded),
                points back to
                """, unless: "quota"),
        Rule(
            "too-large", .messageTooLarge, .message,
            when: """
                \(Term.mail)|file|attachment|data|header|size ~ too large|big,
                \(Term.mail)|header size|length ~ \(Term.exceeded)|limit|larger|greater,
                \(Term.mail) ~ \(Term.exceeded) ~ size, \(Term.exceeded) ~ \(Term.mail) size,
                max|maximum ~ \(Term.mail) size, size limit \(Term.exceeded), \(Term.mail) too long,
                x.3.4, taille ~ message, too much mail data, larger than ~ limit|size,
                trop gros|volumineux, zu gross|gros, databytes, recipsizelimit|sendsizelimit,
                size \(Term.exceeded) ~ maximum|limit,
                \(Term.mail) ~ larger|bigger than,
                \(Term.mail) ~ \(Term.exceeded) ~ bytes|mb|kb|length, demasiado grande,
                troppo grande, te groot, messagetoolarge|maxsizeexceeded
                """,
            unless: "mailbox size|full, quota, line|lines too long, space available, with ~ content"
        ),
        Rule(
            "malformed", .protocol, .message,
            when: """
                rfc|rfc5322|rfc2822|rfc822|rfc5321|rfc2821 ~ compliant|violation|compliance|conform,
                not ~ rfc|rfc5322|rfc2822|rfc822|rfc5321, malformed,
                bare lf|cr|linefeed|newline|line,
                duplicate|multiple|missing|invalid|illegal|bad ~ header|headers, 8 bit,
                8bit|smtputf8, line|lines ~ too long, line length|limit, encoded word,
                header ~ missing|invalid|syntax|required, mime ~ error|invalid,
                nul|null character|byte, barelinefeedsareillegal, no from header,
                multiple addresses in from, non ascii, header error, blank|empty|missing from,
                disallowed header, invalid|illegal|unicode character,
                message id ~ missing|invalid|required,
                invalid|bad|broken|illegal ~ mime|encoding|boundary|charset,
                message|header format|structure ~ invalid|error, messages with multiple addresses,
                date|from|subject header|field ~ missing|invalid|required, not valid rfc,
                header ~ not valid|compliant|present,
                improperly|badly|incorrectly formatted|formed, multi recipient bounce
                """, unless: "spam content|score|detected, virus"),
        Rule(
            "malware", .spamContent, .message,
            when: """
                virus|viruses|malware|infected|trojan|phishing|phish|malicious|worm|clamav,
                attachment|attachments|executable, file type|name|extension, security issue|risk
                """,
            unless: """
                scanner|scan|scanning ~ error|failed|failure, mailbox full, \(Term.hostTrouble)
                """),
        Rule(
            "spam", .spamContent, .message,
            when: """
                spam|junk|unsolicited|ube|uce|spammy|spamassassin|rspamd|antispam|gtube|suspicious,
                content ~ \(Term.refused)|blocked|filter|policy|restrictions|filtering|unacceptable,
                banned|prohibited|forbidden|restricted|bad|objectionable|unacceptable
                content|word|url, due|because|for|by ~ content, url|link ~ \(Term.blocked),
                bulk mail|email|advertising, spamprofiler|uribl|surbl, mass mailer|mail|mailing,
                security policies|reason, pattern detection, indesirable,
                \(Term.mail) contains|contained|filtered, policy violation detected,
                junkmail|spamtext|spamfilter|spamscore|spamlike|spamverdacht|pourriel|phishy,
                bulk advertising, reject id,
                bayes|bayesian|heuristic|heuristics|fingerprint|razor|pyzor,
                subject|keyword|phrase|body ~ \(Term.refused)|blocked|banned,
                \(Term.mail) ~ quarantined, спам|垃圾邮件,
                data \(Term.refused) by ~ rule|filter
                """,
            unless: "\(Term.noSuchUser), mailbox full, over quota, \(Term.hostTrouble)"),
        Rule(
            "dialogue", .protocol, .message,
            when: """
                syntax|syntactically, protocol violation|error|synchronization, bad sequence,
                command ~ unrecognized|unrecognised|unknown|unimplemented|invalid, pipelining,
                unrecognized|unrecognised|unknown|invalid|bad|unsupported smtp?
                command|parameter|argument, not implemented|recognized, too many errors|commands,
                out of sequence, improper|wrong sequence, invalid domain name|argument,
                fully qualified,
                need|send|say|issue mail|rcpt|helo|ehlo|hello ~ first|command|before, nested mail,
                error no valid recipients, no valid recipients bye, no recipients,
                not accept email over ipv6,
                sender already specified|given, talked|spoke too soon|early,
                ehlo|helo|mail|rcpt first, unimplemented,
                argument|parameter ~ not permitted|allowed|supported, helo|ehlo argument,
                no data before|after greeting|bdat, may not repeated, not decode response,
                early talker, pregreet, input sent without waiting, empty email? address,
                duplicate helo|ehlo, invalid rcpt to address, user address required,
                x.5.2|x.5.4 invalid address
                """, unless: "x.1.1, user|recipient|address not recognized, activity"),
    ]
}
