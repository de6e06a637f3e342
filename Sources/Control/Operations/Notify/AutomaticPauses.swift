// AutomaticPauses.swift - turns each automatic pause of an account into a problem to report.
//
// Problem   the status names only five paused accounts, and only while they have mail or bad
//           results. But people must hear of every pause that no person has ordered.
// Example   the bulk mail of shop is paused at noon, and all its mail an hour later. Each pause has
//           its time in its identity, so each is reported. Both end when shop is resumed.
// See       NotifyService; MailQueue's Brake.

import MailQueue
import NodeAPI
import Primitives
import QueueModel

struct AutomaticPauses {
    /// Only the newest pauses are reported, so that they cannot fill the table of notifications.
    static let countMax = 500

    private(set) var problems: [StatusReason] = []
    /// For each paused account, the start of the identities of its pauses. It is never iterated.
    private var paused: Set<String> = []

    init(of accounts: [AccountRow] = []) {
        var automatic: [(name: String, pause: AccountRow.Pause)] = []
        for account in accounts where account.life == .active {
            guard let pause = account.pause else { continue }
            let subject = StatusReason.Subject(.account, account.name)
            self.paused.insert(
                StatusReason.Identity(ProblemKind.accountPaused.rawValue, subject).text)
            if pause.by == MailQueue.brakeName { automatic.append((account.name, pause)) }
        }
        automatic.sort { ($1.pause.at, $0.name) < ($0.pause.at, $1.name) }
        self.problems = automatic.prefix(Self.countMax).map { name, pause in
            var problem = StatusReason.paused(account: name, pause)
                .about(.account, "\(name)@\(pause.at.rfc3339)")
            problem.needsAttention = true
            return problem
        }
    }

    /// Returns whether the row is about a pause whose account is still paused, by whomever.
    func continues(_ row: NotifiedProblem) -> Bool {
        self.paused.contains(String(row.identity.prefix { $0 != "@" }))
    }
}
