// EventDocument.swift - one event, as the HTTP interface and webhooks give it.
//
// See       Docs/Reference/Events.md. Members may be added; none may change.

package import Primitives

/// Every member is always written; one that is unknown or does not apply is null.
package struct EventDocument: Document {
    package var version = 1
    package var kind = ""
    package var eventID = ""
    package var sequence: Int?
    package var isFinal = false
    package var time = ""
    package var cluster = ""
    package var node: String?
    package var by: String?
    package var reason: String?
    package var reportID: String?
    package var otherID: String?
    package var id = ""
    package var messageID: String?
    package var from: String?
    package var headerFrom: String?
    package var fromName: String?
    package var outwardID: String?
    package var resendOf: String?
    package var originalFrom: String?
    package var subject: String?
    package var to: String?
    package var originalTo: String?
    package var domain: String?
    package var recipient = 0
    package var recipients: Int?
    package var size: Int?
    package var acceptedAt: String?
    package var sendAt: String?
    package var expiresAt: String?
    package var client = Client()
    package var account: String?
    package var meta = JSON.null
    package var tags: TagValues?
    package var isReport = false
    package var isIncoming = false
    package var list: String?
    package var stream: String?
    package var isTest = false
    package var attempt: Int?
    package var provider: String?
    package var source = Source()
    package var nextHost = NextHost()
    package var tls: TLS?
    package var tlsFallback: String?
    package var failedCertificate: Certificate?
    package var dkim: String?
    package var reply: Reply?
    package var replyClass: String?
    package var scope: String?
    package var times = Times()
    package var nextAttempt: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visit("v", &self.version, "Always 1.")
        visitor.visit("event", &self.kind, "The [kind](Events.md#kinds).")
        visitor.visit("event_id", &self.eventID, "The same on all nodes; use it to drop repeats.")
        visitor.visit("seq", &self.sequence, "Counts the recipient's events from 1.")
        visitor.visit("final", &self.isFinal, "No attempt follows.")
        visitor.visit("time", &self.time, "By the leader's clock.")
        visitor.visit("cluster", &self.cluster, "The cluster's id.")
        visitor.visit("node", &self.node, "The node that acted.")
        visitor.visit("actor", &self.by, "A local user, `token`, or `NAME (key ID)`.")
        visitor.visit("reason", &self.reason)
        visitor.visit("report_id", &self.reportID, "The queue id of a report.")
        visitor.visit("other_id", &self.otherID, "The queue id of a retry, or of its first copy.")
        visitor.visit("id", &self.id, "The queue id.")
        visitor.visit("message_id", &self.messageID, "The first 200 bytes of the Message-ID.")
        visitor.visit("from", &self.from, "Empty for the null sender.")
        visitor.visitIfPresent("original_from", &self.originalFrom, "The sender before a rewrite.")
        visitor.visit("header_from", &self.headerFrom, "The address in the From field.")
        visitor.visitIfPresent("from_name", &self.fromName, "The name in it; shown like `subject`.")
        visitor.visitIfPresent(
            "outward_id", &self.outwardID, "The `MessageId` that the SES API has returned.")
        visitor.visitIfPresent("resend_of", &self.resendOf, "The message that it sends again.")
        visitor.visitIfPresent(
            "subject", &self.subject, "If it is [recorded](Events.md#subjects) and you may read it."
        )
        visitor.visit("to", &self.to)
        visitor.visit("original_to", &self.originalTo, "The address before an alias, if another.")
        visitor.visit("domain", &self.domain)
        visitor.visit("recipient", &self.recipient, "The position in the envelope, from 0.")
        visitor.visit("recipients", &self.recipients)
        visitor.visit("size", &self.size)
        visitor.visit("accepted_at", &self.acceptedAt)
        visitor.visitIfPresent("send_at", &self.sendAt, "For mail that was scheduled.")
        visitor.visitIfPresent("expires_at", &self.expiresAt, "For mail with `expires_in`.")
        visitor.visit("client", &self.client)
        visitor.visit("account", &self.account)
        visitor.visit("meta", &self.meta, "The application's own object.")
        visitor.visit("tags", &self.tags, "The application's labels.")
        visitor.visit("is_report", &self.isReport)
        visitor.visit(
            "incoming", &self.isIncoming,
            "The client may not relay, or this is a report about such a client's mail.")
        visitor.visit(
            "list", &self.list, "The [list](../Guides/Suppression.md#lists) that it names.")
        visitor.visit("stream", &self.stream, "`transactional`, `bulk`, or `test` with a test key.")
        visitor.visit("test", &self.isTest, "The recipient is [simulated](../Guides/TestMail.md).")
        visitor.visit("attempt", &self.attempt, "The attempt's number.")
        visitor.visit("site", &self.provider, "The provider.")
        visitor.visit("source", &self.source, "Our end of the connection.")
        visitor.visit("mx", &self.nextHost)
        visitor.visit("tls", &self.tls)
        visitor.visitIfPresent("tls_fallback", &self.tlsFallback, "Why TLS was given up.")
        visitor.visitIfPresent(
            "failed_certificate", &self.failedCertificate, "The certificate of a failed handshake.")
        visitor.visit(
            "dkim", &self.dkim,
            "The signatures, or [why there is "
                + "none](../Guides/DKIM.md#why-a-message-has-no-dkim-signature).")
        visitor.visit("smtp", &self.reply)
        visitor.visit(
            "class", &self.replyClass, "[What a refusal means](Replies.md#classes-of-replies).")
        visitor.visit("scope", &self.scope, "Whom a refusal concerns.")
        visitor.visit("ms", &self.times)
        visitor.visit("next_attempt", &self.nextAttempt)
    }
}

extension EventDocument {
    package struct Client: Document {
        package var ip: String?
        package var user: String?
        package var wayIn: String?
        package var localUser: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("ip", &self.ip)
            visitor.visit("user", &self.user, "An SMTP user, or `NAME (key ID)`.")
            visitor.visit("way_in", &self.wayIn, "`smtp`, `http` or `sendmail`.")
            visitor.visit("local_user", &self.localUser, "The user of the node's machine.")
        }
    }

    package struct Source: Document {
        package var pool: String?
        package var ip: String?
        package var localIP: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("pool", &self.pool)
            visitor.visit("ip", &self.ip)
            visitor.visitIfPresent("local_ip", &self.localIP, "The local address, without a pool.")
        }
    }

    package struct NextHost: Document {
        package var host: String?
        package var ip: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("host", &self.host)
            visitor.visit("ip", &self.ip)
        }
    }

    package struct TLS: Document {
        package var version = ""
        package var verified: String?
        package var cipher: String?
        package var certificate: Certificate?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("version", &self.version)
            visitor.visit("verified", &self.verified, "How the certificate was verified.")
            visitor.visitIfPresent("cipher", &self.cipher)
            visitor.visitIfPresent("certificate", &self.certificate, "Only for operators.")
        }
    }

    package struct Certificate: Document {
        package var name = ""
        package var issuer = ""
        package var expiresAt = ""
        package var sha256 = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name, "The subject's common name, or its first DNS name.")
            visitor.visit("issuer", &self.issuer, "The issuer's common name.")
            visitor.visit("expires_at", &self.expiresAt)
            visitor.visit("sha256", &self.sha256, "The fingerprint of the whole certificate.")
        }
    }

    package struct Reply: Document {
        package var code = 0
        package var enhanced: String?
        package var text = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("code", &self.code)
            visitor.visit("enhanced", &self.enhanced, "The enhanced status code.")
            visitor.visit("text", &self.text, "Its lines, joined by LF.")
        }
    }

    package struct Times: Document {
        package var queued: Int64?
        package var total: Int64?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("queued", &self.queued, "Milliseconds since the acceptance.")
            visitor.visit("total", &self.total, "The attempt's duration in milliseconds.")
        }
    }
}
