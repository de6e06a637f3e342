// PostmarkNotice.swift - an event as Postmark posts it.
//
// Why       only four of its types of bounce are used. listmonk refuses `Blocked` and `Unknown`,
//           and django-anymail takes `SpamNotification` for a complaint.

import API
import Primitives

extension ProviderNotice {
    /// Nil if Postmark has no such record.
    var postmarkRecord: JSON? {
        guard let details = self.recordDetails else { return nil }
        let isBulk = self.event.stream == "bulk"
        let common: JSON = [
            "MessageID": .text(self.id), "ServerID": 1, "Metadata": self.metadata,
            "MessageStream": .text(isBulk ? "broadcast" : "outbound"),
        ]
        // django-anymail would make a tag of an empty one.
        guard let tag = self.plainTags.first else { return .merged(details, common) }
        return .merged(details, common, ["Tag": .text(tag)])
    }

    private var recordDetails: JSON? {
        switch self.kind {
        case .accepted: nil
        case .delivered:
            [
                "RecordType": "Delivery", "Recipient": .text(self.recipient),
                "DeliveredAt": .text(self.event.time), "Details": .text(self.reply),
            ]
        case .hardBounce: self.failure("HardBounce", code: 1, name: "Hard bounce")
        case .softBounce: self.failure("SoftBounce", code: 4096, name: "Soft bounce")
        case .delayed: self.failure("Transient", code: 2, name: "Message delayed")
        case .complaint: self.failure("SpamComplaint", code: 100_001, name: "Spam complaint")
        case .unsubscribed, .suppressed: self.subscriptionChange
        }
    }

    /// All values are text; listmonk refuses a record with any other.
    private var metadata: JSON {
        var members = self.event.meta.objectMembers.map {
            JSON.Member(name: $0.name, value: .text($0.value.asText ?? $0.value.serialized))
        }
        for tag in self.namedTags where self.event.meta[tag.name] == nil {
            members.append(JSON.Member(name: tag.name, value: .text(tag.value)))
        }
        return .object(members)
    }

    private func failure(_ type: String, code: Int64, name: String) -> JSON {
        let isComplaint = self.kind == .complaint
        let isInactive = isComplaint || self.kind == .hardBounce
        return [
            "RecordType": .text(isComplaint ? type : "Bounce"), "ID": .integer(Int64(self.number)),
            "Type": .text(type), "TypeCode": .integer(code), "Name": .text(name),
            "Description": .text(name), "Details": .text(self.reply),
            "Email": .text(self.recipient), "From": .text(self.author), "Subject": "",
            "BouncedAt": .text(self.event.time), "DumpAvailable": false,
            "Inactive": .flag(isInactive), "CanActivate": .flag(!isComplaint),
        ]
    }

    private var subscriptionChange: JSON {
        let cause = self.kind == .unsubscribed ? "unsubscribe" : self.event.reason ?? ""
        let reason = ["bounce": "HardBounce", "complaint": "SpamComplaint"][cause]
        let origin = reason != nil || cause == "unsubscribe" ? "Recipient" : "Customer"
        return [
            "RecordType": "SubscriptionChange", "Recipient": .text(self.recipient),
            "ChangedAt": .text(self.event.time), "Origin": .text(origin), "SuppressSending": true,
            "SuppressionReason": .text(reason ?? "ManualSuppression"),
        ]
    }
}
