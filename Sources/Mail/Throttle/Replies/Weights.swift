// Weights.swift - the points that each clue gives to a class.
//
// A clue is a topic, two topics near each other (`a+b`), a reply code (`=550`, `4xx`) or an
// enhanced code (`x.1.1`). The points began as estimates and were then fitted to labelled replies
// by logistic regression. They may be edited by hand: 3 points make a class about 2.7 times as
// likely.
// See       Topics; Evidence; Docs/Internals/Delivery.md#replies.

import SMTP

enum Weights {
    /// For the class of a last-resort rule that fits.
    static let lastResortPoints = 4

    /// With one of these clues, not even a rule may call the mailbox bad or inactive.
    static let blame = """
        blocked+client client+refused client+list client+reputation client+spam client+unavailable
        blocked+you blocked+sender list+sender reputation+sender refused+sender blocked+from
        client+inactive
        """
    /// With one of these clues, the score may not call the mailbox bad or inactive.
    static let mentions =
        "client sender list reputation spam hello hostname signature address+blocked from+send"

    static let all: [(replyClass: ReplyClass, points: String)] = [
        (
            .unknown,
            """
            5xx 9, x.3.0 6, x.0.0 5, x.3.5 5, failed 4, policy 4, refused 4, not+receive 3, =551 2,
            allowed 2, failed+receive 2, message+refused 2, receive 2, x.7.1 2, address -2,
            refused+server -2, user -2
            """
        ),
        (
            .temporary,
            """
            4xx 16, outage 9, expired 7, x.4.7 7, connection+refused 6, later 6, x.3.2 6, domain 5,
            server 5, =454 4, domain+period 4, expired+message 4, x.4.2 4, x.4.3 4, failed 3,
            filter 3, internal 3, message+you 3, not+verify 3, unavailable 3, 5xx 2, box 2,
            client+failed 2, exceeded+recipient 2, failed+message 2, not 2, quoted+verify 2,
            verify 2, x.3.0 2, x.4.1 2, allowed -2, login -2, client -3, internal+outage -3,
            later+outage -3, x.7.1 -3, internal+later -4
            """
        ),
        (
            .badMailbox,
            """
            recipient+verify 10, address+invalid 9, unknown 9, box+unknown 8, invalid+recipient 8,
            user 8, x.1.1 7, x.4.1 7, address 6, recipient 6, x.1.3 6, box 5, box+invalid 5,
            here+not 5, invalid+user 5, x.1.10 5, =550 4, box+unavailable 4, route 4,
            address+unknown 3, dns+quoted 3, not 3, quoted 3, relay+user 3, x.1.0 3, box+not 2,
            invalid 2, not+quoted 2, postfix 2, recipient+unavailable 2, valid 2, address+user -2,
            domain -2, unavailable+user -2, message -3, sender -3
            """
        ),
        (
            .inactiveMailbox,
            """
            inactive 11, blocked+box 8, blocked+user 8, expired+user 8, recipient 8, user 7,
            x.1.6 7, box 6, inactive+recipient 6, unavailable+user 6, address+expired 5,
            box+expired 5, box+inactive 5, expired+recipient 5, not+receive 5, x.2.1 5, x.7.13 5,
            address+inactive 4, inactive+user 3, quoted 3, x.1.1 3, inactive+quoted 2,
            recipient+you 2, you 2, 4xx -2, inactive+not -2, failed -3
            """
        ),
        (
            .mailboxFull,
            """
            quota 18, full 17, x.2.2 13, box+size 11, =552 10, box+limit 10, box+exceeded 8,
            box+full 7, box+many 6, user 6, exceeded 3, full+recipient 3, inactive 3,
            inactive+not 3, many+message 3, box 2, limit 2, message+server 2, quoted+user 2,
            refused -2
            """
        ),
        (
            .badDomain,
            """
            =556 12, domain+inactive 12, x.1.2 12, domain 9, server+unknown 8, x.4.4 8,
            domain+expired 7, domain+recipient 6, route 6, =521 5, domain+unknown 5, server 5,
            dns 4, domain+invalid 3, message+server 3, quoted+server 3, domain+receive 2, invalid 2,
            message+refused 2, not 2, not+server 2, recipient 2, unknown 2, refused -2
            """
        ),
        (
            .messageTooLarge,
            """
            size 13, long+message 10, limit+size 9, =552 8, x.3.4 8, format+long 7, x.2.3 6,
            exceeded+size 4, message 4, format 3, long 2, many 2
            """
        ),
        (
            .spamContent,
            """
            malware 17, spam 17, content 16, filter 6, message 5, blocked 4, policy 4, verify 4,
            =554 3, blocked+message 3, refused 3, exist 2, filter+message 2, here+not 2,
            signature 2, x.7.1 2, 4xx -2, not -2, quoted -2, send -3
            """
        ),
        (
            .policyAuth,
            """
            signature 19, hostname 12, sender 12, mismatch 10, sender+unknown 10, x.1.8 9,
            client+dns 8, dns 8, hello 8, client+send 7, dns+sender 6, not+you 6, x.1.7 6,
            dns+invalid 5, login 5, x.7.26 5, client 4, domain 4, failed+verify 4, sender+valid 4,
            unknown 4, verify 4, x.1.0 4, 4xx 3, =501 3, =550 3, command+hello 3, domain+sender 3,
            format 3, format+mismatch 3, invalid 3, invalid+sender 3, login+message 3,
            message+refused 3, not 3, not+relay 3, recipient+user 3, refused+unknown 3,
            address+failed 2, address+send 2, allowed+client 2, allowed+domain 2, client+message 2,
            client+not 2, command 2, failed+sender 2, from+send 2, policy 2, quoted+user 2,
            refused+server 2, refused+you 2, relay 2, client+sender -2, dns+domain -2,
            message+you -2, mismatch+not -2, mismatch+sender -2, quoted -2, hostname+refused -4
            """
        ),
        (
            .reputationBlock,
            """
            list 16, blocked 12, client 12, reputation 11, group 9, sender 9, spam 7,
            domain+refused 6, refused 5, refused+user 5, send 5, blocked+client 4,
            client+unavailable 4, from+many 4, many+recipient 4, 5xx 3, blocked+you 3,
            client+from 3, connection+refused 3, from+message 3, message+user 3, not+you 3,
            receive+refused 3, receive+user 3, refused+sender 3, refused+server 3, allowed 2,
            allowed+recipient 2, allowed+sender 2, allowed+you 2, blocked+sender 2,
            client+invalid 2, command+server 2, command+unavailable 2, domain 2, failed+message 2,
            failed+refused 2, from+refused 2, message+recipient 2, recipient+sender 2, relay 2,
            required 2, required+verify 2, x.7.1 2, command -2, later+refused -2, message -2,
            mismatch -2, message+not -3, rate -3
            """
        ),
        (
            .rateLimited,
            """
            rate 15, connection+many 12, quota+send 12, many+recipient 10, limit 9, quota+sender 9,
            limit+send 8, 4xx 7, connection+limit 7, many 7, period 7, later 6, from+later 5,
            sender 5, allowed+connection 4, blocked+client 4, client 4, filter 4, connection 3,
            exceeded 3, limit+recipient 3, user 3, x.7.28 3, here+server 2, later+message 2, send 2,
            server 2, x.16.50 2, x.5.3 2, spam -2, not -4
            """
        ),
        (
            .greylisted,
            """
            greylist 24, later 8, period 7, later+period 5, 4xx 3, outage 3, unavailable 3,
            later+outage 2
            """
        ),
        (
            .relayDenied,
            """
            relay 15, login 13, =535 10, mismatch+sender 8, send 8, required 7, =530 6, =534 6,
            not+verify 6, client+refused 5, x.7.8 5, domain 4, here+not 4, mismatch 4,
            refused+relay 4, verify 4, client 3, dns 3, failed+send 3, login+send 3,
            quoted+sender 3, refused 3, sender 3, user 3, 4xx 2, 5xx 2, =500 2, =553 2,
            address+refused 2, domain+not 2, format+required 2, inactive 2, invalid 2,
            message+tls 2, mismatch+not 2, not 2, not+user 2, unknown 2, verify+you 2, x.7.0 2,
            =503 -2, =554 -2, login+required -2, not+send -2, recipient -2, x.7.1 -2, allowed -3,
            message+server -4
            """
        ),
        (
            .loop,
            """
            loop 23, format 6, x.4.6 6, format+receive 5, filter 4, limit 3, many 3, receive 3,
            =550 -2
            """
        ),
        (
            .protocol,
            """
            format 12, =501 11, =502 11, x.6.0 10, =503 9, command 9, =555 8, content 8,
            unsupported 8, x.5.1 8, =500 7, =504 7, client+message 6, hello 6, x.5.2 6, long 5,
            order 5, 5xx 4, address 4, content+format 4, failed+quoted 4, format+message 4,
            hostname 4, hostname+refused 4, invalid 4, many 4, x.5.4 4, =521 3, address+format 3,
            address+required 3, failed 3, format+invalid 3, format+not 3, hello+hostname 3,
            message+required 3, missing 3, missing+quoted 3, required 3, 4xx 2, address+user 2,
            client 2, exceeded 2, limit 2, not+refused 2, order+recipient 2, policy 2, rate 2,
            recipient 2, recipient+required 2, required+sender 2, sender 2, command+refused -2,
            server -3, command+order -5, receive -5
            """
        ),
        (
            .tlsRequired,
            """
            tls 22, required 6, required+tls 5, connection 2, =550 -4
            """
        ),
    ]
}
