// HeldReportNotes.swift - what the status says about reports and copies that have reached nobody.

import MailQueue
import NodeAPI
import Primitives

extension StatusReason {
    /// How long the status tells of a drop at the limit.
    private static let dropMemory = Duration.seconds(86_400)

    static func onHeldReports(_ held: HeldReports, at now: QueueTime) -> [Self] {
        guard held.count > 0 else { return [] }
        let count = held.count == 1 ? "1 failure report is" : "\(held.count) failure reports are"
        let note = Self(
            .reportsHeld, "\(count) held: neither the sender nor the postmaster was reached")
        guard held.dropped > 0, now - held.droppedAt < Self.dropMemory else { return [note] }
        let limit = "\(HeldReports.countMax) reports or \(HeldReports.bytesMax >> 20) MiB"
        let drops = Self(
            .reportsDropped,
            "held reports are dropped at their limit of \(limit): \(held.dropped) so far")
        return [note, drops]
    }

    static func onHeldCopies(_ held: HeldCopies) -> [Self] {
        guard held.count > 0 else { return [] }
        let count = held.count == 1 ? "1 archive copy is" : "\(held.count) archive copies are"
        let full = held.isFull ? "; that is the limit, so further copies can expire" : ""
        return [Self(.copiesHeld, "\(count) held: the archive did not take the mail\(full)")]
    }
}
