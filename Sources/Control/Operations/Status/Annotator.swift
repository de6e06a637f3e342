// Annotator.swift - decides which annotations the leader stores.
//
// Takes     the stored rows, and what the leader sees now.
// Gives     rows to put. A span is open exactly while its condition holds, so a new leader goes on
//           where the old one stopped.
// See       Annotations; Docs/Internals/History.md#statistics.

import Cluster
import MailQueue
import NodeAPI
import Pace
import Primitives
import SMTP

enum Annotator {
    /// A pause that returns within this time continues the one before.
    static let pauseGap = Duration.seconds(300)
    /// Longer than the time between two looks, so that no short pause is missed.
    private static let pauseEcho = Duration.seconds(6)
    /// Open pauses; further sites get none.
    static let pausesMax = 100

    /// - Parameter present: an open row for each condition that holds now.
    static func changes(
        stored: [Annotation], present: [Annotation], at now: WallTime
    ) -> [Annotation] {
        let name = { (row: Annotation) in [row.kind, row.subject] }
        let holding = Set(present.map(name))
        let open = stored.filter { $0.end == nil }
        var changes = open.filter { !holding.contains(name($0)) }.map { row in
            var ended = row
            ended.end = max(row.time, now)
            return ended
        }
        let known = Set(open.map(name))
        var room = Self.pausesMax - open.count(where: \.isPause)
        for row in present where !known.contains(name(row)) {
            guard row.isPause else {
                changes.append(row)
                continue
            }
            guard room > 0 else { continue }
            room -= 1
            var next =
                stored.last {
                    $0.isPause && $0.subject == row.subject && now - ($0.end ?? now) < Self.pauseGap
                } ?? row
            next.end = nil
            changes.append(next)
        }
        return changes
    }

    static func lostNodes(_ report: ClusterReport, at now: WallTime) -> [Annotation] {
        report.nodes.filter { $0.state == .unreachable }.map {
            // A leader that has just started has heard no node for longer than that.
            let since = now + .milliseconds(-min($0.seenMilliseconds, 15_000))
            return Annotation(.nodeDown, $0.name, "node \($0.name) is unreachable", at: since)
        }
    }

    /// One for each site that pauses or blocks an address.
    static func pauses(_ pace: PaceSnapshot) -> [Annotation] {
        var sites: Set<String> = []
        return pace.table.records.filter {
            $0.pausedUntil != .zero && $0.pausedUntil + Self.pauseEcho > pace.now
                && $0.key.senderDomain == nil && sites.insert($0.key.site).inserted
        }.map { record in
            let key = record.key
            let verb = pace.tuner(key).isBlocked ? "blocks" : "pauses"
            let said = record.reason.map {
                ": " + $0.summary.prefix(StatusReason.errorCharactersMax)
            }
            // A site that nobody has probed for a while keeps the start of its first pause.
            let age = pace.now - record.stoppedSince
            return Annotation(
                .pause, key.site, "\(siteTitle(key.site)) \(verb) \(key.sourceText)\(said ?? "")",
                at: age < Self.pauseGap ? pace.wall + (.zero - age) : pace.wall)
        }
    }
}

extension Annotation {
    var isPause: Bool { self.kind == Kind.pause.rawValue }
}
