// StoppedLeases.swift - finds leased mail that a reader has opted out of since it was leased.
//
// Why       a lease may wait long for a slow site, and `screen` runs only when one is granted.
// Cost      only mail that names a list and has the address among its bytes is decoded.

package import Primitives
import SMTP

extension MailQueue {
    /// The session's leases in which this address must get no attempt, in the order of its list.
    package func leases(of session: SessionID, stoppedFor address: String) -> [DeliveryID] {
        guard let index = self.sessionIndex(of: session), !address.isEmpty else { return [] }
        // Only ASCII is compared, since the list may fold the case of other letters.
        let runs = address.utf8.map(Syntax.lower).split { $0 >= 0x80 }
        let sought = Array(runs.max { $0.count < $1.count } ?? [])
        var found: [DeliveryID] = []
        var slot = self.sessions[index].leaseFirst
        while slot != Slot.none {
            let message = self.deliveries[slot].message
            if self.messages[message].factTags.has(.list),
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
