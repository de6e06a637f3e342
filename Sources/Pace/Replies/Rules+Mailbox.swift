// Rules+Mailbox.swift - refusals because of the recipient, and those that only their code explains.

import SMTP

extension Rule {
    static let mailbox = [
        Rule(
            "organisation-quota", .temporary, .organisation, digit: 4,
            when: "organization|organisation|tenant|queue ~ quota"),
        Rule(
            "server-storage", .temporary, .site, digit: 4,
            when: "insufficient system|disk, x.3.1, queue|spool full", unless: "mailbox|quota|user"),
        Rule(
            "mailbox-full", .mailboxFull, .recipient,
            when: """
                \(Term.box)|mailfolder|maildir|disk|folder|storage ~ full|pleine|voll|lleno|piena|cheia|vol,
                quota|overquota|quotaexceeded|quotaexceededexception|mailboxfull,
                out of storage|space, \(Term.exceeded) ~ storage, storage ~ \(Term.exceeded),
                mailbox size, insufficient|enough|no ~ space|storage|room, mailbox ~ \(Term.exceeded)
                """),
        Rule(
            "mailbox-inactive", .inactiveMailbox, .recipient,
            when: """
                \(Term.box) ~ disabled|inactive|suspended|deactivated|expired|locked|frozen|closed,
                \(Term.box) ~ deleted|discontinued|terminated|archived|cancelled|retired|dormant,
                disabled|inactive|suspended|deactivated|expired|locked|archived|closed \(Term.box),
                \(Term.box) ~ not active|enabled|activated, no longer, \(Term.box) ~ moved,
                account|mailbox|compte|postfach|konto \(Term.blocked), inactivity, left company,
                desactive|desactivee|inactif|deaktiviert|inaktiv|inactiva|inactivo|disattivata,
                badrcptto|unallocated, recipient unavailable|preferences, block rcpt
                """, unless: "ip|spam|sender|reputation|abuse, connection closed, client host"),
        Rule(
            "verification-pending", .temporary, .recipient, digit: 4,
            when: """
                verification in progress, unverified address ~ connect|lost|timed|timeout,
                lookup failure|error, not complete ~ verify|verification|callout, lost connection
                """),
        Rule(
            "no-domain", .badDomain, .organisation,
            when: """
                domain|host name? not found|exist|exists|resolve|valid, null mx, nullmx|nxdomain,
                invalid|unknown|bad|unrouteable|unroutable|nonexistent recipient|destination|mail? domain,
                no such domain|host, domain|host unknown|invalid, x.1.2|x.4.4|x.4.310|=556, no mx,
                domain|host not accept|receive \(Term.mail), domain ~ disabled|suspended|expired
                """, unless: "\(Term.aboutUs), user unknown, temporary"),
        Rule(
            "no-mailbox", .badMailbox, .recipient,
            when: """
                \(Term.box)|email|#address name|address? unknown|invalid|nonexistent|inconnu|inconnue,
                \(Term.box) ~ unbekannt|desconocido|sconosciuto|inexistente|invalide|inesistente|onbekend,
                unknown|invalid|nonexistent|illegal|bad|unrouteable|unroutable|unbekannter|undeliverable
                or|illegal|local|virtual|mail|email|e|destination? mail|mailbox? \(Term.box),
                \(Term.box)|email|#address ~ not exist|exists|found|known|listed|recognized|registered,
                no such ~ \(Term.box)|person|name|email|local, no valid? \(Term.box) ~ here|found|name,
                not valid ~ \(Term.box), \(Term.box) not valid|here, non existent|existing,
                not ~ #host account, not in|on ~ recipient|user|directory|alias list|table|map?,
                recipientnotfound|recipnotfound|exrecipnotfound|nosuchuser, not our customer,
                not|unable to? find|locate ~ \(Term.box), unknown local part, no valid recipients,
                marked as invalid, nexiste pas, existiert nicht, no|nao existe, non esiste,
                not exist here, \(Term.box) not one of ours, no \(Term.box) by|with|for|named
                """,
            unless: "your|sending ip, reputation|spamhaus|blacklisted|#listurl, sender address"),
    ]

    static let lastResort = [
        Rule(
            "blocked", .reputationBlock, .organisation, digit: 5,
            when: "\(Term.blocked)|abuse|block, administrative prohibition"),
        Rule("mailbox-full-code", .mailboxFull, .recipient, when: "x.2.2", unless: Term.aboutUs),
        Rule(
            "too-large-code", .messageTooLarge, .message, digit: 5, when: "x.2.3",
            unless: "violation"),
        Rule(
            "mailbox-inactive-code", .inactiveMailbox, .recipient, digit: 5,
            when: "x.2.1|x.1.6|x.7.13|x.7.17", unless: Term.aboutUs),
        Rule(
            "no-mailbox-code", .badMailbox, .recipient, digit: 5,
            when: """
                x.1.1|x.1.3|x.1.10, mailbox unavailable, mailbox not available,
                x.1.0 ~ address|recipient rejected
                """, unless: Term.aboutUs),
        Rule(
            "syntax-code", .protocol, .message, digit: 5,
            when: "x.5.1|x.5.2|x.5.4|x.1.7|x.6.3|x.6.7|=501|=502|=503|=504|=555",
            unless: "x.7.1|x.7.0"),
        Rule("sign-in-code", .relayDenied, .organisation, when: "=530"),
        Rule("closing", .temporary, .site, when: "=421"),
    ]
}
