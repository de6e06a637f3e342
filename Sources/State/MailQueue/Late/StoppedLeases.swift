// StoppedLeases.swift - finds leased mail that an entry has stopped since it was leased.
//
// Why       a lease may wait long for a slow site, and `screen` runs only when one is granted.
// Cost      a search for one address decodes only mail that has a part of it among its bytes.

package import Primitives
import SMTP
import Tables

extension Command.Action {
    /// The address for which this command may have added an entry; "" if there are several.
    package var suppressedAddress: String? {
        if case .lateEvent(let event) = self {
            return event.kind == .bounced ? nil : event.copy.address
        }
        guard case .change(let batch) = self else { return nil }
        var address: String?
        for change in batch.changes where change.value != nil {
            let isOfAccount = change.table == AccountSuppression.table.id
            guard isOfAccount || change.table == Suppression.table.id else { continue }
            guard address == nil else { return "" }
            let name = change.key.bytes.dropFirst(isOfAccount ? change.key.owner.bytes.count : 0)
            address = String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)
        }
        return address
    }
}

extension MailQueue {
    /// Changes with everything that can stop leased mail.
    package var suppressionDigest: UInt64 {
        let tables = [
            Suppression.table, AccountSuppression.table, SuppressionSettings.table,
            BulkSenders.table,
        ]
        var digest = UInt64(self.level)
        for table in tables { digest &+= self.tables.digest(of: table) }
        return digest
    }

    /// The session's leases in which this address must get no attempt, in the order of its list.
    ///
    /// - Parameter address: empty for any.
    package func leases(of session: SessionID, stoppedFor address: String) -> [DeliveryID] {
        guard let index = self.sessionIndex(of: session) else { return [] }
        // ASCII letters and digits are the same in each spelling of an address, and in an ORCPT.
        let local = Suppression.folded(address).utf8.prefix { $0 != UInt8(ascii: "@") }
        let runs = Array(local).split { $0 &- 0x61 >= 26 && !Syntax.isDigit($0) }
        let sought = Array(runs.max { $0.count < $1.count } ?? [])
        var found: [DeliveryID] = []
        var slot = self.sessions[index].leaseFirst
        while slot != Slot.none {
            let message = self.deliveries[slot].message
            if self.mayStop(message, lane: self.deliveries[slot].lane),
                Self.has(sought, in: self.messages[message].blob), self.hasStoppedRecipient(slot)
            {
                found.append(self.id(of: slot))
            }
            slot = self.deliveries[slot].next
        }
        return found
    }

    /// Whether the session leases the delivery, and one of its recipients must get no attempt.
    package func isStopped(_ id: DeliveryID, in session: SessionID) -> Bool {
        self.holder(of: id) == session && self.hasStoppedRecipient(self.slot(of: id))
    }

    private static func has(_ sought: [UInt8], in blob: [UInt8]) -> Bool {
        var start = 0
        while start + sought.count <= blob.count {
            var at = 0
            while at < sought.count, Syntax.lower(blob[start + at]) == sought[at] { at += 1 }
            if at == sought.count { return true }
            start += 1
        }
        return false
    }
}
