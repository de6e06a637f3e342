// ProviderNotice.swift - an event in the terms that other providers' webhooks share.
//
// Takes     the event as its webhook may see it, so no format shows more than our own.
// Rule      handlers end a subscription after one hard bounce, so only a dead address makes one.
// See       SESNotice, PostmarkNotice; Docs/Guides/BounceHandlers.md#formats.

import API
import NodeAPI
import OpenSSL
import Primitives
import SMTP

struct ProviderNotice {
    enum Kind {
        case accepted, delivered, delayed, hardBounce, softBounce, complaint, unsubscribed
        case suppressed
    }

    let event: EventDocument
    let kind: Kind
    /// The address that the application wrote.
    let recipient: String
    /// In the application's letter case, if that is known.
    let list: String

    /// Nil if the event tells nothing about a recipient of an application's mail.
    init?(_ event: EventDocument, isDead: Bool, sesList: String?) {
        self.event = event
        self.list = sesList ?? event.list ?? ""
        guard event.kind != "test" else {
            self.kind = .delivered
            self.recipient = "delivered@\(SimulatedResult.domain)"
            return
        }
        guard !event.isReport, let recipient = event.originalTo ?? event.to,
            let kind = Self.kind(of: event, isDead: isDead)
        else { return nil }
        self.kind = kind
        self.recipient = recipient
    }

    private static func kind(of event: EventDocument, isDead: Bool) -> Kind? {
        switch EventKind(label: event.kind) {
        case .accepted: .accepted
        case .delivered: .delivered
        case .deferred: .delayed
        case .returned, .bounced: isDead ? .hardBounce : .softBounce
        case .expired: .softBounce
        case .complained: .complaint
        case .unsubscribed: .unsubscribed
        case .suppressed: .suppressed
        case .held, .released, .dropped, .reportSent, .possibleDuplicate, .refused, .domainVerified,
            .domainLost, .accountPaused, .repeated, nil:
            nil
        }
    }

    /// The next host's reply on one line; empty without one.
    var reply: String {
        guard let reply = self.event.reply else { return "" }
        let parts: [String?] = [
            "\(reply.code)", reply.enhanced, reply.text.replacing("\n", with: " "),
        ]
        return parts.compactMap { $0 }.joined(separator: " ")
    }

    /// The id that the sender received for the message.
    var id: String { self.event.outwardID ?? self.event.id }

    var author: String { self.event.headerFrom ?? self.event.from ?? "" }

    var tags: [(name: String, value: String)] {
        (self.event.tags?.json.objectMembers ?? []).map { ($0.name, $0.value.asText ?? "") }
    }

    /// The tags that are one text, as Postmark and django-anymail have them.
    var plainTags: [String] { self.tags.compactMap(ProviderLabels.plainTag) }

    var namedTags: [(name: String, value: String)] {
        self.tags.filter { ProviderLabels.plainTag($0) == nil }
    }

    /// Stands for the event's id, and fits a number of JavaScript.
    var number: UInt64 { SHA256.digest(Array(self.event.eventID.utf8)).a >> 11 }
}

extension JSON {
    var serialized: String { self.bytes.utf8Text }
}
