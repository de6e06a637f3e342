// NodeJudge+Spam.swift - asks the judge whether an account is at fault for its refusals as spam.
//
// A thief's recipients exist, and Gmail sends no complaints, so refusals for spam may be the only
// sign of a stolen key. But a provider can also call all mail from one address spam, and that must
// not pause every account. So a refusal stays open until other mail explains it.
//
// For example, Gmail refuses 40 recipients of shop as spam. If Gmail then accepts a message of
// club, the 40 refusals are confirmed. If Gmail refuses club's message too, they are excused.
//
// A node sees only its own attempts. From `FeatureLevel.streamPauses` on, the leader therefore
// confirms refusals (see SpamEvidence.swift), and takes only the judge's excuses.
//
// Durable   nothing. Refusals that a node forgets stay open, so they warn but cause no pause.
// See       SpamRuling, which carries the result to the brake.

import Charges
import Primitives
import QueueModel
import SMTP

/// The refusals for spam at one provider, of one account from one source, that have no ruling yet.
struct OpenSpamRefusals: Sendable {
    /// The oldest entry at a provider gives way to a new one beyond this number.
    static let countMax = 256

    let account: String
    let mail: Attributes
    var recipients: UInt64
    var last: Instant

    func isEvidence(at now: Instant) -> Bool {
        now - self.last <= ChargeRule.spamOfClient.threshold.memory
    }
}

extension NodeJudge {
    /// Records a refusal for spam, and excuses the refusals that the source address explains.
    mutating func reviewSpam(_ verdict: inout Verdict, _ judgement: Judgement, _ attempt: Attempt) {
        guard verdict.kind == .failed, judgement.replyClass == .spamContent,
            let account = attempt.account, let provider = attempt.mail[.provider],
            let mail = attempt.mail.only([.provider, .source, .client])
        else { return }
        let failure = FailedAttempt(.spam, attempt.mail, message: attempt.message, recipient: "")
        let findings = self.judge.failed(failure, at: attempt.now)
        self.openRefusal(of: account, mail, at: provider, attempt.now)
        guard findings.contains(where: { $0.rule == .spamOfAddress }) else { return }
        // Two senders of spam must not excuse each other while other accounts' mail passes.
        let judge = self.judge
        let rulings = self.closeRefusals(at: provider, isConfirmed: false, attempt.now) { open in
            open[.source] == mail[.source]
                && judge.finding(.spamOfClient, for: open, at: attempt.now) == nil
        }
        verdict.carry(rulings)
    }

    /// Confirms the open refusals of the clients that a success has contrasted with.
    mutating func confirmSpam(_ findings: [Finding], _ attempt: Attempt) -> [SpamRuling] {
        let guilty = findings.filter { $0.rule == .spamOfClient }
        guard !guilty.isEmpty, let provider = attempt.mail[.provider] else { return [] }
        return self.closeRefusals(at: provider, isConfirmed: true, attempt.now) { open in
            guilty.contains { $0.attributes.covers(open) }
        }
    }

    private mutating func openRefusal(
        of account: String, _ mail: Attributes, at provider: String, _ now: Instant
    ) {
        if self.openSpam[provider] == nil, self.openSpam.count >= Threshold.Limit.providers {
            // Senders can invent providers, so the half with the oldest refusals gives way.
            let times = self.openSpam.values.map { $0.last?.last ?? .zero }.sorted()
            let median = times[times.count / 2]
            self.openSpam = self.openSpam.filter { ($0.value.last?.last ?? .zero) > median }
        }
        var open = (self.openSpam[provider] ?? []).filter { $0.isEvidence(at: now) }
        var entry = OpenSpamRefusals(account: account, mail: mail, recipients: 1, last: now)
        if let index = open.firstIndex(where: { $0.mail == mail && $0.account == account }) {
            entry.recipients += open.remove(at: index).recipients
        }
        self.openSpam[provider] = Array(open.suffix(OpenSpamRefusals.countMax - 1)) + [entry]
    }

    private mutating func closeRefusals(
        at provider: String, isConfirmed: Bool, _ now: Instant, where test: (Attributes) -> Bool
    ) -> [SpamRuling] {
        var rulings: [SpamRuling] = []
        var kept: [OpenSpamRefusals] = []
        for open in self.openSpam[provider] ?? [] where open.isEvidence(at: now) {
            guard rulings.count < SpamRuling.countMax, test(open.mail) else {
                kept.append(open)
                continue
            }
            rulings.append(
                SpamRuling(
                    account: open.account, isConfirmed: isConfirmed, recipients: open.recipients))
        }
        self.openSpam[provider] = kept.isEmpty ? nil : kept
        return rulings
    }
}
