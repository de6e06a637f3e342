// Rules+LastResort.swift - refusals that only a code or a single word explains. None has an action.

import SMTP

extension Rule {
    static let lastResort = [
        Rule(
            "gave-up", .temporary, .message, digit: 5,
            when:
                """
                x.4.7, message|queue expired, timed out, timeout, try ~ later, essayer plus tard,
                currently|temporarily unavailable,
                delivery time? expired, queue too long, failing for long time, long failure period,
                giving up, not respond|responding, no route to host, host|network unreachable,
                multiple retries, temporary ~ failure|error|problem, x.4.1 no answer,
                x.4.2|x.4.3|x.4.5|x.4.300|x.4.316
                """,
            unless: Term.aboutUs),
        Rule(
            "reverse-name-code", .policyAuth, .source, alerts: true,
            when: "aup in? 1100|1110|1120|1130|1140|1150, cxdns|ib108"),
        Rule(
            "relay-code", .relayDenied, .organisation, digit: 5,
            when: "=530|=534|=535|x.7.8",
            unless: "tls|starttls|ssl|encryption"),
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
                x.1.0 ~ address|recipient rejected,
                no mailbox, #address not found|exist|known, x.1.0|x.1.4 ~ unknown|invalid,
                \(Term.box) unavailable, not deliver mail for #address
                """, unless: Term.aboutUs),
        // It names no recipient, so it must not count towards suppression.
        Rule(
            "no-valid-recipients", .badMailbox, .message, digit: 5, when: "no valid recipients",
            unless: Term.aboutUs),
        Rule(
            "syntax-code", .protocol, .message, digit: 5,
            when: "x.5.1|x.5.2|x.5.4|x.1.7|x.6.3|x.6.7|=501|=502|=503|=504|=555", unless: "x.7.1"),
        Rule(
            "tls-word", .tlsRequired, .source, digit: 5,
            when: "tls|starttls|ssl|cipher|encryption|encrypted|x.7.10|x.7.11"),
        Rule(
            "relay-word", .relayDenied, .organisation, digit: 5,
            when: """
                relay|relaying|=530|=534|authentication|authenticate|authenticated|password|login,
                credentials
                """),
        Rule("list-word", .reputationBlock, .organisation, when: "#listhost, ip ~ \(Term.refused)"),
        Rule("content-word", .spamContent, .message, digit: 5, when: "content|filter|filtered"),
        Rule(
            "format-word", .protocol, .message, digit: 5,
            when: "header|mime|encoding|format|charset|rfc|x.6.0|x.6.1|x.6.2|x.6.5"),
        Rule("size-word", .messageTooLarge, .message, digit: 5, when: "size|oversize|oversized"),
        Rule(
            "limit-word", .rateLimited, .message,
            when: "limit|threshold ~ \(Term.exceeded), \(Term.exceeded) ~ limit|threshold",
            unless: "time|timeout|memory|disk|retry"),
        Rule(
            "sender-word", .reputationBlock, .organisation, digit: 5,
            when: "sender|ip|client|your", "\(Term.refused), not allowed|accepted|accept|permitted",
            unless: "your \(Term.mail)"),
        Rule(
            "storage-code", .temporary, .message, digit: 5,
            when: "x.3.1, insufficient system resources"),
        Rule(
            "spam-word", .spamContent, .message, digit: 5,
            when: "score|scored|scoring|signature|scanner|scan|url|link|subject"),
        Rule(
            "dns-word", .policyAuth, .senderDomain, digit: 5,
            when: "dns|mx|resolve|mismatch|mismatched|forged|forgery|verify|verification",
            "sender|from|helo|ehlo|client|your|ip"),
        Rule(
            "size-code", .messageTooLarge, .message, digit: 5,
            when: "=552|=523",
            "large|big|long|bytes|mb"),
        Rule("closing", .temporary, .provider, when: "=421"),
    ]
}
