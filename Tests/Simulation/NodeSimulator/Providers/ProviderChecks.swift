// ProviderChecks.swift - what must hold for the mail of a run with providers.
//
// The checks read only what the providers have seen, and which messages have bounced. They demand
// nothing for the mail of a client that provokes replies.
//
// See       Docs/Internals/Simulation.md#providers, which states the checks.

import Primitives
import SMTP

struct ProviderChecks {
    private enum Check: String, CaseIterable {
        case bounced = "good mail bounces"
        case delayed = "unconcerned mail is delayed"
        case provoked = "provoked replies delay other mail"
        case stranded = "mail waits after its trouble"
        case greylisted = "greylisted mail is late"
        case attempts = "waiting costs an attempt"
    }

    /// A message that changes its address twice needs three transactions, and the queue keeps it
    /// for a second before each of them. This allowance is half of the first retry step, so an
    /// ordinary deferral or a pause exceeds it.
    private static let prompt = Duration.seconds(10)
    /// The refusals by which one provider may teach us that it blocks an address. Two clients must
    /// be refused, and a burst of one client may fill the transactions that are under way.
    private static let witnesses = 6
    /// The reply 4.7.28 asks for this wait.
    private static let publishedWait = Duration.seconds(600)
    /// After a pause, the backlog leaves at a reduced rate.
    private static let backlogTime = Duration.seconds(60)
    /// A rate that was learnt from a few accepted messages needs five minutes to rise to its start
    /// value. The turns of a domain's mail are given up to two minutes ahead.
    static let learntRateTime = Duration.seconds(420)

    private let plan: ProviderPlan
    private let mail: [ProviderMail]
    /// The refusals of all mail, including those that a client has provoked.
    private let refusals: Int
    /// For each trouble, the recipients of the first messages that it has refused at each provider.
    private let firstRefused: [Set<String>]

    init(_ providers: Providers) {
        let mail = providers.mail.filter { !$0.customer.provokes }
        self.plan = providers.plan
        self.mail = mail
        self.refusals = providers.mail.flatMap(\.offers).count { $0.trouble != nil }
        self.firstRefused = providers.plan.troubles.indices.map { number in
            Set(ProviderPlan.providers.flatMap { Self.firstRefused(mail, at: $0, by: number) })
        }
    }

    private static func firstRefused(_ mail: [ProviderMail], at provider: String, by number: Int)
        -> [String]
    {
        let refused = mail.filter { $0.provider == provider }.compactMap { message in
            message.offers.first { $0.trouble == number }.map { ($0.time, message.recipient) }
        }
        return refused.sorted { $0 < $1 }.prefix(Self.witnesses).map(\.1)
    }

    /// Reports the first message that fails each check, and counts what the run has exercised.
    func report(to truth: Truth) {
        let failures = self.mail.flatMap { mail in self.failures(of: mail).map { ($0, mail) } }
        let texts = Check.allCases.compactMap { check -> String? in
            let failed = failures.filter { $0.0 == check }
            return failed.first.map { "\(check.rawValue) (\(failed.count)): \(self.text($0.1))" }
        }
        if !texts.isEmpty {
            truth.world.mail.violate((texts + [self.plan.summary]).joined(separator: " | "))
        }
        truth.counts[.refusals] = self.refusals
        truth.counts[.concerned] = self.mail.count { !self.troubles(concerning: $0).isEmpty }
        truth.counts[.unconcerned] = self.mail.count { self.troubles(concerning: $0).isEmpty }
    }

    private func failures(of mail: ProviderMail) -> [Check] {
        guard !mail.hasBounced else { return [.bounced] }
        var failed: [Check] = []
        let troubles = self.troubles(concerning: mail)
        let recovery = troubles.map { $0.end + Self.recovery(from: $0) }.max() ?? .zero
        if mail.arrivedAt ?? .distantFuture > max(mail.sentAt + Self.prompt, recovery) {
            let isProvoked = self.plan.troubles.contains { $0.kind == .provocation }
            failed.append(troubles.isEmpty ? (isProvoked ? .provoked : .delayed) : .stranded)
        }
        if troubles.count == 1, self.isLateAfterGreylisting(mail) { failed.append(.greylisted) }
        if mail.offers.enumerated().contains(where: { Int($1.attempt) > $0 + 1 }) {
            failed.append(.attempts)
        }
        return failed
    }

    private func troubles(concerning mail: ProviderMail) -> [Trouble] {
        self.plan.troubles.enumerated().filter { number, trouble in
            switch trouble.kind {
            case .spf, .provocation: false
            case .greylisting: mail.offers.contains { $0.trouble == number }
            case .block, .listing: self.firstRefused[number].contains(mail.recipient)
            case .rateLimit, .domainLimit, .lostDKIM:
                trouble.applies(to: mail, from: "")
                    && mail.arrivedAt ?? .distantFuture >= trouble.begin
            }
        }.map(\.element)
    }

    static func longestRecovery(of plan: ProviderPlan) -> Duration {
        plan.troubles.map(Self.recovery).max() ?? .zero
    }

    /// Returns how long after the end of a trouble its mail may still wait.
    private static func recovery(from trouble: Trouble) -> Duration {
        let retry = Self.withJitter(ProviderPlan.retry.max() ?? .zero)
        // A pause that doubles ends at most as long after the trouble as the trouble has lasted,
        // plus the length of the first pause.
        let doubled = (trouble.end - trouble.begin) + .seconds(60)
        if trouble.reply(to: "").reply.enhanced == EnhancedCode(4, 7, 28),
            trouble.kind != .provocation
        {
            return Self.publishedWait + Self.learntRateTime
        }
        switch trouble.kind {
        case .spf, .provocation: return Self.prompt
        case .greylisting: return retry + Self.prompt
        case .rateLimit, .domainLimit: return max(retry, doubled) + Self.learntRateTime
        case .lostDKIM: return max(retry, doubled) + Self.backlogTime
        // Bulk mail that was refused also waits for the probe of its own client.
        case .block: return max(retry, doubled) + Self.backlogTime
        // The first probe of a listed address comes after five minutes.
        case .listing: return .seconds(300) + Self.backlogTime
        }
    }

    /// The queue varies each retry step by up to a tenth.
    private static func withJitter(_ step: Duration) -> Duration { step.scaled(permille: 1100) }

    /// Compares the message with one that always returns from its first address, on schedule.
    private func isLateAfterGreylisting(_ mail: ProviderMail) -> Bool {
        let troubles = self.plan.troubles
        guard
            let first = mail.offers.first(where: {
                $0.trouble.map { troubles[$0].kind } == .greylisting
            }),
            let number = first.trouble,
            // Mail must leave an address that another trouble has made useless.
            !troubles.contains(where: {
                $0.kind.isOfAddress && $0.applies(to: mail, from: first.address)
            })
        else { return false }
        let trouble = troubles[number]
        // A reply that names greylisting asks for five minutes, of which the longest step remains.
        let steps = trouble.wording == 0 ? Array(ProviderPlan.retry.suffix(1)) : ProviderPlan.retry
        var (earliest, latest) = (Duration.zero, Duration.zero)
        for step in steps where earliest < trouble.delay {
            earliest += step.scaled(permille: 900)
            latest += Self.withJitter(step)
        }
        return mail.arrivedAt ?? .distantFuture > first.time + latest + Self.prompt
    }

    private func text(_ mail: ProviderMail) -> String {
        let offers = mail.offers.prefix(8).map { offer in
            let result = offer.trouble.map { "\(self.plan.troubles[$0].kind)" } ?? "accepted"
            return "\(offer.time.secondsText) \(offer.address) attempt \(offer.attempt) \(result)"
        }
        return "\(mail.recipient) of \(mail.customer.name), sent at \(mail.sentAt.secondsText): "
            + offers.joined(separator: ", ")
    }
}
