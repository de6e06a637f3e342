// Rules+Message.swift - refusals because of the message itself, or of the dialogue.

import SMTP

extension Rule {
    static let message = [
        Rule(
            "loop", .loop, .message,
            when: """
                loop|looping|loops|looped|hops|hopcount|x.4.6|x.4.14, hop count,
                too many received|forwards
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
                size \(Term.exceeded) ~ maximum|limit
                """, unless: "mailbox size|full, quota, line|lines too long"),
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
                message id ~ missing|invalid|required
                """, unless: "spam content|score|detected, virus"),
        Rule(
            "malware", .spamContent, .message,
            when: """
                virus|viruses|malware|infected|trojan|phishing|phish|malicious|worm|clamav,
                attachment|attachments|executable, file type|name|extension, security issue|risk
                """, unless: "scanner|scan|scanning ~ unavailable|error|failed|failure"),
        Rule(
            "spam", .spamContent, .message,
            when: """
                spam|junk|unsolicited|ube|uce|spammy|spamassassin|rspamd|antispam|gtube|suspicious,
                content ~ \(Term.refused)|blocked|filter|policy|restrictions|filtering|unacceptable,
                banned|prohibited|forbidden|restricted|bad|objectionable|unacceptable
                content|word|url, due|because|for|by ~ content, url|link ~ \(Term.blocked),
                bulk mail|email|advertising, spamprofiler|uribl|surbl, mass mailer|mail|mailing,
                security policies, pattern detection, indesirable,
                \(Term.mail) contains|contained|filtered, policy violation detected
                """, unless: "user unknown, unknown user, no such user, mailbox full, over quota"),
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
                no valid recipients, no recipients, not accept email over ipv6,
                sender already specified|given, talked|spoke too soon|early
                """, unless: "x.1.1, bad recipient address, user|recipient|address not recognized"),
    ]
}
