// Rules+Mailbox.swift - refusals because of the recipient.

import SMTP

extension Rule {
    static let mailbox = [
        Rule(
            "organisation-quota", .temporary, .organisation, digit: 4,
            when: "organization|organisation|tenant|queue ~ quota"),
        Rule(
            "server-storage", .temporary, .provider, digit: 4,
            when: "insufficient system|disk, x.3.1, queue|spool full, write error",
            unless: "mailbox|quota|user"),
        Rule(
            "mailbox-full", .mailboxFull, .recipient,
            when: """
                \(Term.box)|mailfolder|maildir|disk|folder|storage ~
                full|pleine|voll|lleno|piena|cheia|vol,
                quota|overquota|quotaexceeded|quotaexceededexception|mailboxfull,
                out of storage|space, \(Term.exceeded) ~ storage, storage ~ \(Term.exceeded),
                mailbox size, full mailbox|inbox, storage limit, space ~ used up,
                too many messages on server, переполнен,
                insufficient|sufficient|enough|no ~ space|storage|room, mailbox ~ \(Term.exceeded),
                overquotaperm|overquotatemp|mailboxquota, mailbox|inbox limit,
                cuota|kontingent|speicherplatz, inode limit, mailbox|inbox ~ capacity,
                skrzynka ~ pelna|przepelniona,
                mail system full
                """),
        Rule(
            "mailbox-inactive", .inactiveMailbox, .recipient,
            when: """
                \(Term.box) ~ disabled|inactive|suspended|deactivated|expired|locked|frozen|closed,
                \(Term.box) ~ deleted|discontinued|terminated|archived|cancelled|retired|dormant,
                disabled|inactive|suspended|deactivated|expired|locked|archived|closed \(Term.box),
                \(Term.box) ~ not active|enabled|activated,
                \(Term.box)|#address|employee|person ~ no longer,
                no longer employed|works|with|here|active|valid|exists,
                inactive|disabled email|mail, \(Term.box) ~ moved,
                account|mailbox|postfach|konto|cuenta \(Term.blocked), compte ~ bloque, inactivity,
                left company,
                desactive|desactivee|inactif|archivee,
                deaktiviert|inaktiv|inactiva|inactivo|disattivata,
                badrcptto|unallocated, reach disabled|inactive, not active \(Term.box),
                banned recipient,
                mailbox|account|user not accepting|accept|receiving any? \(Term.mail),
                =550 x.2.0? recipient unavailable, recipient preferences, block rcpt,
                disableduser|inactiveuser|accountdisabled|badrecipientto,
                not active email? \(Term.box),
                #address suspended|disabled|inactive|locked|deactivated|expired,
                \(Term.box) ~ not in use,
                \(Term.box) ~ deactive|lapsed|abandoned|obsolete|canceled|unused,
                \(Term.box) ~ suspendu|suspendida|desativada|deshabilitada|disabilitata|stillgelegt,
                mail receiving disabled, \(Term.box) ~ on hold,
                \(Term.box) suspend, mailbox|account restricted, account unavailable,
                log in to enable|reactivate
                """,
            unless: """
                \(Term.notRecipient), spam|abuse, connection|session closed|expired,
                outbound|outgoing, locked ~ later|again|retry
                """),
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
                invalid|unknown|bad|unrouteable|unroutable|nonexistent recipient|destination|mail?
                domain, no such domain|host, domain|host unknown|invalid, x.1.2|x.4.4|x.4.310|=556,
                no mx, domain not reachable, unknown host, #host not exist,
                name or service not known, recipient domain must, find recipient domain,
                system|server not accept|accepting network? \(Term.mail), rejected no domain,
                no route to domain, recipient|destination domain ~ invalid|unknown,
                domain|host not accept|receive \(Term.mail), domain ~ disabled|suspended|expired,
                dead domain, domain ~ no longer,
                domain|domaine|dominio inconnu|inexistant|desconocido|inexistente,
                dns records for destination ~ not found, nonexistentdomain, single label domains,
                no mail enabled subscriptions
                """, unless: "\(Term.aboutUs), user unknown, temporary, bad destination mailbox"),
        Rule(
            "no-mailbox", .badMailbox, .recipient,
            when: """
                \(Term.box)|email|#address name|address?
                unknown|invalid|nonexistent|inconnu|inconnue,
                \(Term.box) ~
                unbekannt|desconocido|sconosciuto|inexistente|invalide|inesistente|onbekend,
                unbekannter benutzer|empfanger, undeliverable \(Term.box),
                unknown|invalid|nonexistent|illegal|bad|unrouteable|unroutable
                or|illegal|local|virtual|mail|email|e|destination? mail|mailbox? \(Term.box),
                \(Term.box)|email|#address ~ not
                exist|exists|found|known|listed|recognized|registered,
                no such ~ \(Term.box)|person|name|email|local,
                no valid? \(Term.box) ~ here|found|name, not valid ~ \(Term.box),
                \(Term.box) not valid|here, non existent|existing, not ~ #host account,
                not in|on ~ recipient|user|directory|alias list|table|map?,
                recipientnotfound|recipnotfound|exrecipnotfound|nosuchuser,
                not our|known|registered gateway? customer|user|mailbox|recipient, reach not exist,
                userunknown|validrcptto|unknownuser, no one at|by, rejected recipient not available,
                \(Term.box) not present|ok|defined|configured|provisioned,
                no mail? \(Term.box) available, not found \(Term.box), mailbox name not allowed,
                recipient verify|verification failed, not|unable to? find|locate ~ \(Term.box),
                unknown local part, marked as invalid, nexiste pas, existiert nicht, no|nao existe,
                non esiste, not exist here, \(Term.box) not one of ours,
                no \(Term.box) by|with|for|named,
                no mail box here, no such id|login|entry,
                \(Term.box) unrecognized|unrecognised|notfound|undeliverable,
                unrecognized|unrecognised \(Term.box), not \(Term.box) here,
                user missing home directory, no ~ in name directory, nessun utente, nie istnieje,
                nie ma takiego, bestaat niet, destinatario errato, indirizzo inesistente,
                \(Term.box) ~ introuvable|inexistant, nicht vorhanden|gefunden|bekannt,
                usuario ~ no|nao encontrado, user not ~ account,
                not known|existing|existent \(Term.box),
                \(Term.box) not in ~ database|directory|ldap,
                \(Term.box) ~ no exist, user not member of domain, recipient not in ~ list|table
                """,
            unless: """
                \(Term.notRecipient), mx record, valid mx, password, sender ~ not exist,
                domain ~ in email address
                """),
    ]
}
