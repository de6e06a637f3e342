// SESNotice.swift - an event as Amazon SES publishes it, inside a notification of SNS.
//
// Why       SES names the kind `notificationType` or `eventType`, by how it was set up. Handlers
//           read one of them, so both are given.

import API
import Networking
import Primitives
import SMTP

extension ProviderNotice {
    var snsEnvelope: SNSEnvelope { SNSEnvelope(about: self.event.eventID) }

    var snsNotification: JSON {
        let (type, details) = self.details
        let common: JSON = [
            "notificationType": .text(type), "eventType": .text(type), "mail": self.mail,
        ]
        return self.snsEnvelope.notification(.merged(common, details), time: self.event.time)
    }

    private var time: JSON { .text(self.event.time) }
    private var recipients: JSON { .list([.text(self.recipient)]) }

    private var details: (type: String, JSON) {
        switch self.kind {
        case .accepted: ("Send", ["send": [:]])
        case .delivered: ("Delivery", ["delivery": self.delivery])
        case .delayed: ("DeliveryDelay", ["deliveryDelay": self.delay])
        case .hardBounce: ("Bounce", ["bounce": self.bounce("Permanent", "General")])
        case .softBounce: ("Bounce", ["bounce": self.bounce("Transient", self.softCause)])
        case .complaint: ("Complaint", ["complaint": self.complaint])
        case .unsubscribed: ("Subscription", ["subscription": self.subscription])
        case .suppressed where self.event.reason == "bounce":
            ("Bounce", ["bounce": self.bounce("Permanent", "OnAccountSuppressionList")])
        // The entry may be for one list, and a bounce would end all of the reader's mail.
        case .suppressed: ("Reject", ["reject": ["reason": "The recipient is suppressed"]])
        }
    }

    private var mail: JSON {
        var fields: [(name: String, value: String)] = [
            ("From", self.author), ("To", self.recipient),
        ]
        if let id = self.event.messageID { fields.append(("Message-ID", id)) }
        for tag in self.plainTags { fields.append((ProviderLabels.tagField, tag)) }
        fields += self.namedTags.filter { $0.name.lowercased().hasPrefix("x-") }
        if !self.event.meta.isNull {
            fields.append((ProviderLabels.metaField, self.event.meta.serialized))
        }
        let headers: [JSON] = fields.map { ["name": .text($0.name), "value": .text($0.value)] }
        let tags = self.tags.map { JSON.Member(name: $0.name, value: .list([.text($0.value)])) }
        let common: JSON = [
            "from": .list([.text(self.author)]), "to": self.recipients,
            "messageId": .text(self.event.messageID ?? self.id), "subject": "",
        ]
        return [
            "timestamp": .text(self.event.acceptedAt ?? self.event.time),
            "messageId": .text(self.id), "source": .text(self.event.from ?? ""),
            "sendingAccountId": .text(SNSEnvelope.accountNumber), "destination": self.recipients,
            "headersTruncated": false, "headers": .list(headers), "commonHeaders": common,
            "tags": .object(tags),
        ]
    }

    private var delivery: JSON {
        [
            "timestamp": self.time, "processingTimeMillis": .integer(self.event.times.queued ?? 0),
            "recipients": self.recipients, "smtpResponse": .text(self.reply),
            "reportingMTA": "posthouse",
        ]
    }

    private var refusedRecipient: JSON {
        let status = self.event.reply?.enhanced ?? "\((self.event.reply?.code ?? 500) / 100).0.0"
        return [
            "emailAddress": .text(self.recipient), "status": .text(status),
            "diagnosticCode": .text(self.reply.isEmpty ? self.event.kind : "smtp; " + self.reply),
        ]
    }

    private var softCause: String {
        switch self.event.replyClass {
        case ReplyClass.mailboxFull.label: "MailboxFull"
        case ReplyClass.messageTooLarge.label: "MessageTooLarge"
        case ReplyClass.spamContent.label: "ContentRejected"
        case _: "General"
        }
    }

    private func bounce(_ type: String, _ cause: String) -> JSON {
        [
            "bounceType": .text(type), "bounceSubType": .text(cause), "timestamp": self.time,
            "bouncedRecipients": .list([.merged(self.refusedRecipient, ["action": "failed"])]),
            "feedbackId": .text(self.event.eventID),
        ]
    }

    private var delay: JSON {
        let isFull = self.event.replyClass == ReplyClass.mailboxFull.label
        return [
            "delayType": .text(isFull ? "MailboxFull" : "General"), "timestamp": self.time,
            "delayedRecipients": .list([self.refusedRecipient]),
        ]
    }

    private var complaint: JSON {
        let type = self.event.reason ?? "abuse"
        return [
            "complainedRecipients": .list([["emailAddress": .text(self.recipient)]]),
            "complaintFeedbackType": .text(type == "opt-out" ? "other" : type),
            "complaintSubType": .null, "timestamp": self.time,
            "feedbackId": .text(self.event.eventID),
        ]
    }

    private var subscription: JSON {
        // Amazon's own names have no dots.
        let names: [String] = self.list.split(separator: ".", maxSplits: 1).map { String($0) }
        func preferences(hasLeft: Bool) -> JSON {
            let status = JSON.text(hasLeft ? "OptOut" : "OptIn")
            let topics: [JSON] = names.dropFirst().map {
                ["topicName": .text($0), "subscriptionStatus": status]
            }
            return [
                "unsubscribeAll": .flag(hasLeft && topics.isEmpty),
                "topicSubscriptionStatus": .list(topics),
            ]
        }
        return [
            "contactList": .text(names.first ?? ""), "timestamp": self.time,
            "source": "UnsubscribeHeader", "newTopicPreferences": preferences(hasLeft: true),
            "oldTopicPreferences": preferences(hasLeft: false),
        ]
    }
}
