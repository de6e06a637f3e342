// Forwarding.swift - which recipients of an incoming message get it with a return address.
//
// A copy that an alias forwards to another provider needs one of our return addresses to pass SPF,
// and may need a new From field to pass DMARC. The accepting node decides that, and stores this
// value with the message, so that any node can deliver the copies.
//
// For example, a message has three recipients, `start` is 1 and `rewrittenStart` is 2. Recipient 0
// gets the original. Recipient 1 gets a return address, and recipient 2 also gets a new From field.
//
// Format    a number with `start` and `rewrittenStart` in 16 bits each, and then one bit. Admission
//           sorts the recipients, so that two positions describe any number of them.
// See       Admission's SessionForwarding, which explains the mechanism.

package import Primitives

package struct Forwarding: Hashable, Sendable {
    /// The recipients from this position on are outside targets.
    package let start: UInt16
    /// The recipients from this position on also get a new From field.
    package let rewrittenStart: UInt16
    /// A filter has found that the message passed DMARC on arrival.
    package let isAuthentic: Bool

    package init(start: UInt16, rewrittenStart: UInt16, isAuthentic: Bool) {
        self.start = start
        self.rewrittenStart = rewrittenStart
        self.isAuthentic = isAuthentic
    }

    package init?(in facts: Facts<MessageFact>) {
        guard let number = facts[number: .forwarding] else { return nil }
        self.init(
            start: UInt16(truncatingIfNeeded: number),
            rewrittenStart: UInt16(truncatingIfNeeded: number >> 16),
            isAuthentic: number >> 32 & 1 == 1)
    }

    package func put(into facts: inout Facts<MessageFact>) {
        let flag: UInt64 = self.isAuthentic ? 1 << 32 : 0
        facts[number: .forwarding] = UInt64(self.start) | UInt64(self.rewrittenStart) << 16 | flag
    }
}
