// Narrator.swift - says what the cluster has done about the scenery, once for each matter.
//
// Takes     the cluster's own status and statistics, so it tells nothing that has not happened.

import API

struct Narrator {
    private var told: Set<String> = []

    /// - Parameters:
    ///   - totals: the statistics since the load began; nil if they were not read this time.
    ///   - seconds: since the load began.
    mutating func news(_ status: ClusterDocument, totals: StatsRow?, at seconds: Double) -> [String]
    {
        func has(_ label: String, _ words: String) -> Bool {
            status.notes.contains { $0.label == label && $0.sentence.contains(words) }
        }
        let isBlocked = has("source_blocked", "inboxly")
        let matters: [(Bool, String)] = [
            (
                has("site_paused", "bigmail"),
                "bigmail says \"too fast\" to the newsletter. All nodes slow down as one sender;\n"
                    + "  the shop's receipts do not wait. (Console: Providers)"
            ),
            (
                isBlocked,
                "inboxly blocks one address. The cluster pauses that address and uses the other;\n"
                    + "  no mail bounces for it. (Console: Providers)"
            ),
            (
                isBlocked && seconds > Providers.block.upperBound,
                "inboxly has lifted its block. End the pause: Resume, in the console's Providers."
            ),
            (
                has("account_reported", " is paused"),
                "club mails a bought list. Posthouse has paused that mail to protect\n"
                    + "  the addresses; it is held, not lost. (Console: Senders)"
            ),
            (
                (totals?.bounced ?? 0) > 0,
                "corpmail took a message and bounced it later. The bounce has found its message."
            ),
            (
                (totals?.complained ?? 0) > 0,
                "a reader at inboxly pressed \"spam\", and gets that newsletter no more."
            ),
        ]
        return matters.filter { $0.0 && self.told.insert($0.1).inserted }.map(\.1)
    }
}
