// Terms.swift - words that mean the same in replies, for the phrases of the built-in rules.

enum Term {
    static let box =
        "mailbox|user|recipient|account|address|addressee|alias|rcpt|inbox|box|mailaddress|"
        + "username|subscriber|mailboxes|addresses|destinataire|utilisateur|empfanger|empfaenger|"
        + "benutzer|postfach|usuario|destinatario|utente|casella|buzon|boite|compte|adresse"
    static let mail = "message|mail|email|msg|emails"
    static let blocked =
        "blocked|banned|blacklisted|blocklisted|denylisted|barred|bloquee|bloque|bloqueado|"
        + "bloqueada|bloccato|gesperrt|blockiert|geblokkeerd"
    static let refused =
        "rejected|refused|denied|declined|prohibited|forbidden|disallowed|unwelcome|rejete|refuse"
    static let exceeded = "exceeded|exceed|reached|hit|over|excess|exceeding|depasse|atteint"
    static let failed =
        "fail|failed|failure|failing|violation|error|invalid|reject|rejected|softfail|permerror|"
        + "temperror|hardfail"

    static let list = """
        blacklist|blocklist|denylist|blacklisted|blocklisted|denylisted|blacklisting|blocklisting,
        black|block|deny|ban list|listed|listing, rbl|dnsbl|dnsbls|rbls|sbl|xbl|pbl|dnsrbl|dul|cbl,
        spamhaus|spamcop|sorbs|uceprotect|abusix|spamrats|invaluement|senderscore|#listurl,
        listed in|on|at|by|with|as, blocked using|by|via|per #listhost, blocked using,
        found|present in|on ~ #listhost, see #listhost, \(Term.refused) by|per #listhost,
        ip|#ip ~ in|at|on #listhost, delist|delisting|delisted, liste noire, lista negra|nera,
        barracuda reputation, cloudmark sender|csi, poor reputation sender
        """
    static let ourAddress = """
        ip|ips|#ip|netblock|subnet|mta|ipv4|ipv6, client host|address,
        sending|your|sender|connecting|remote|source|originating host|server|network|machine|system,
        your mail|smtp|email server, part of their network, connections not accepted
        """
    static let ourDomain = """
        sending|sender|mailfrom|from|your|envelope|dkim|spf domain, sender address|email,
        domain based|reputation, dbl|rhsbl, domain ~ listed|blacklisted|blocklisted
        """
    /// The host's own trouble, which says nothing about us, the message or the mailbox.
    static let hostTrouble = """
        server configuration error|problem, local problem|error|failure,
        scanner|scan|scanning|check|filter|database ~ unavailable|down|timeout|timed,
        scanner|scan|check|filter not run|available|running|respond|responding
        """
    static let noSuchUser = "user|recipient unknown, unknown user|recipient, no such user"
    /// The reply speaks of our address or of the sender's, which a rule must not take for the
    /// recipient's.
    static let notRecipient = """
        your|sending|source|client ip, ip|client|from|helo address, client host,
        your account|server, sender|sending|from address|account|mailbox|email|user|domain,
        listed in|on|at|by #listhost, client|host|ip|#ip blocked|banned, for|from ip,
        absender|expediteur|remitente|remetente|mittente, address #ip,
        mail from, return path, reputation|spamhaus|blacklisted|blocklisted|spammer|#listurl
        """
    /// A reply with one of these may be about us, whatever else it says about the mailbox.
    static let aboutUs = """
        ip|spam|spammer|spamming|reputation|banned|policy|abuse|unsolicited|rbl|dnsbl|#listurl,
        blocked|blacklist|blacklisted|blocklist|blocklisted|spf|dkim|dmarc|ptr|rdns|helo|ehlo,
        sender, client host, not authorized|authorised|allowed|permitted, security, access denied,
        listed in|on|at|by #listhost, address #ip, your account
        """
}
