// Annotator.swift - decides which annotations the leader stores for the charts.
//
// An annotation explains a change in a chart: it marks the time during which a node was
// unreachable, or a provider paused deliveries. Each annotation is a replicated row, which is
// "open" until it has an end time. Every 5 seconds, the leader compares the open rows with the
// conditions that it sees, and opens or closes rows to match. So a new leader needs no handover,
// and the next comparison repeats a lost write.
//
// For example, one leader opens the row "node c is unreachable", and then restarts. The next leader
// can reach node c, finds the open row, and closes it.
//
// Mail can cause any number of pauses, so at most 100 rows of pauses are open. A pause that recurs
// within 5 minutes reopens its previous row.
//
// See       Annotations; Docs/Internals/History.md#statistics.

import API
import Cluster
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

enum Annotator {
    /// A pause that returns within this time continues the one before.
    static let pauseGap = Duration.seconds(300)
    /// An ended pause is still reported for this long. That exceeds the time between two
    /// comparisons, so no short pause is missed.
    private static let pauseEcho = Duration.seconds(6)
    /// At most this many pauses are open. Further providers get no annotation.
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

    static func lostNodes(_ status: ClusterStatus, at now: WallTime) -> [Annotation] {
        status.nodes.filter { $0.state == .unreachable }.map {
            // A leader that has just started has heard no node for longer than that.
            let since = now + .milliseconds(-min($0.seenMilliseconds, 15_000))
            return Annotation(.nodeDown, $0.name, "node \($0.name) is unreachable", at: since)
        }
    }

    /// Returns one annotation for each provider that pauses or blocks a source address.
    static func pauses(_ throttle: ThrottleSnapshot) -> [Annotation] {
        throttle.allTuners.map(\.record).filter {
            $0.pausedUntil != .zero && $0.pausedUntil + Self.pauseEcho > throttle.now
                && $0.key.senderDomain == nil
        }.withoutDuplicates(by: \.key.provider).map { record in
            let key = record.key
            let verb = throttle.tuner(key).isBlocked ? "blocks" : "pauses"
            let said = record.reason.map {
                ": " + $0.summary.prefix(StatusReason.errorCharactersMax)
            }
            // A provider that nobody has probed for a while keeps the start of its first pause.
            let age = throttle.now - record.stoppedSince
            return Annotation(
                .pause, key.provider,
                "\(providerTitle(key.provider)) \(verb) \(key.sourceText)\(said ?? "")",
                at: age < Self.pauseGap ? throttle.wall + (.zero - age) : throttle.wall)
        }
    }
}

extension Annotation {
    var isPause: Bool { self.kind == Kind.pause.rawValue }
}
