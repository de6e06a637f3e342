// HeldCopies.swift - keeps an archive copy that cannot be delivered.
//
// Nobody gets a bounce for the copy of a `[[copy]]` table, so its failure would delete the mail
// without a trace. For example, a full archive answers 552. The node that makes the attempt turns
// that failure into a deferral, and holds the copy. A copy that would expire is held too.
//
// Held copies must not fill the queue, so they have the limits of `HeldReports`. Beyond a limit, a
// refused copy is retried like deferred mail, and ends when it expires.
//
// A sender's `expires_in` is meant for the recipient, so it does not end the operator's copy.
//
// Never     `apply` never reads `HeldCopies`: nodes decide, and propose an ordinary hold.
// See       Docs/Guides/Aliases.md; HeldCopyTests.

package import Primitives
package import QueueModel
import SMTP

/// The deliveries that `HoldCause.archive` holds.
package struct HeldCopies {
    /// The stored size of each delivery's message. The dictionary is never iterated.
    private var sizes: [UInt32: UInt64] = [:]
    private var storedBytes: UInt64 = 0

    package var count: Int { self.sizes.count }
    package var isFull: Bool {
        self.count >= HeldReports.countMax || self.storedBytes >= HeldReports.bytesMax
    }

    fileprivate mutating func set(_ slot: UInt32, bytes: UInt64?) {
        self.storedBytes = self.storedBytes - (self.sizes[slot] ?? 0) + (bytes ?? 0)
        self.sizes[slot] = bytes
    }
}

extension MailQueue {
    /// An outcome may reach the log this much later than the node has judged it.
    private static let expiryMargin = Duration.seconds(2)

    /// Counts a delivery that is held from now on (1), or no longer (-1).
    mutating func countHeldCopy(_ slot: UInt32, _ change: Int) {
        guard self.core.message(of: slot).factTags.has(.recipientRoles) else { return }
        let isCopy =
            change > 0
            && self.core.pendingRecipients(of: slot).contains {
                self.holdCause(of: $0, in: slot) == .archive
            }
        let bytes = isCopy ? self.core.message(of: slot).head.storedBytes : nil
        self.core.heldCopies.set(slot, bytes: bytes)
    }

    /// Defers the copies that `outcome` would end.
    ///
    /// - Returns: the hold that the node must propose before the outcome, if there is one.
    package func spareCopies(in outcome: inout Outcome, at now: QueueTime) -> QueueAction? {
        guard case let slot = self.core.slot(of: outcome.delivery), slot != Slot.none,
            case let copies = self.copies(in: slot), !copies.isEmpty
        else { return nil }
        let expires = self.core.expiry(of: slot) <= (now + Self.expiryMargin).milliseconds
        var spared: [UInt16] = []
        for (index, line) in outcome.lines.enumerated() where copies.contains(line.recipient) {
            guard line.verdict.kind == .failed || line.verdict.kind == .deferred && expires else {
                continue
            }
            outcome.lines[index].verdict.kind = .deferred
            outcome.lines[index].verdict.holdCause = .archive
            spared.append(line.recipient)
        }
        return self.hold(copies: spared.sorted(), in: slot)
    }

    /// Returns the hold that the leader must propose before it expires this waiting delivery.
    func holdBeforeExpiry(of slot: UInt32) -> QueueAction? {
        self.hold(copies: self.copies(in: slot), in: slot)
    }

    /// Takes a waiting delivery whose sender's time has ended out of its lists, except for its
    /// copies.
    ///
    /// - Returns: the delivery that must now expire, or nil if it has only copies.
    mutating func leaveAtTimeLimit(_ slot: UInt32) -> UInt32? {
        let copies = self.entryLevel >= FeatureLevel.lastingCopies ? self.copies(in: slot) : []
        guard !copies.isEmpty else {
            self.leave(slot)
            return slot
        }
        // A restart lists the copies again, and this step then changes no replicated state.
        self.core.ignoreTimeLimit(of: slot)
        let others = self.core.pendingRecipients(of: slot).filter { !copies.contains($0) }
        return others.isEmpty ? nil : self.core.split(slot, others)
    }

    private func hold(copies: [UInt16], in slot: UInt32) -> QueueAction? {
        guard !copies.isEmpty, !self.core.heldCopies.isFull else { return nil }
        return QueueAction(
            verb: .hold, deliveries: [self.core.id(of: slot)], reason: "",
            by: HoldCause.archive.agent, parts: [QueueAction.Part(index: 0, recipients: copies)])
    }

    /// The pending copies whose failure nobody would be told, unless an operator has ended them.
    func copies(in slot: UInt32) -> [UInt16] {
        guard self.level >= FeatureLevel.recipientVerbs,
            self.core.message(of: slot).factTags.has(.recipientRoles)
        else { return [] }
        let roles = RecipientRoles(in: self.core.message(of: slot).head.envelope.facts)
        let copies = self.core.pendingEntries(of: slot).filter {
            roles[Int($0.index)] == .copy && $0.recipient.notify.contains(.never)
        }
        return self.recipients(of: slot, among: copies.map(\.index)) {
            $0 == .nothing || $0 == .hold
        }
    }
}
