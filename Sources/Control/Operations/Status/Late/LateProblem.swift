// LateProblem.swift - the words of `mail_late`: whose mail is late, why, and until when.

import MailQueue
import NodeAPI
import Primitives
import QueueModel

extension LateMail.Finding {
    /// - Parameters:
    ///   - late: a sample of the late mail at its main provider, with causes and expected times.
    ///   - last: the newest mail that waits in the same lines.
    ///   - refusal: the reply by which that provider has last slowed or paused mail.
    func problem(
        limit: Duration, late: [DeliveryView], last: [DeliveryView], refusal: String?,
        at now: QueueTime
    ) -> StatusReason {
        let (count, provider) = (self.groups.recipients, self.groups.mainProvider.name)
        let account = Set(self.groups.keys.map(\.account)).only?.nilIfEmpty
        let others = Set(self.groups.keys.map(\.provider)).count > 1 ? " and other providers" : ""
        let time = self.groups.oldest < limit ? "half of their time to expire" : limit.roughText
        var sentence =
            "mail \(account.map { "of account \($0) " } ?? "")to \(providerTitle(provider))"
            + "\(others) is late: \(count) \(count == 1 ? "recipient has" : "recipients have") "
            + "waited more than \(time), the longest \(self.groups.oldest.roughText)"
        let cause = mostFrequent(late.compactMap(\.cause).map { ($0, 1) })
        let typical = late.filter { $0.cause == cause }
        if let cause {
            sentence += "; \(Self.end(of: typical, last, cause, now)); \(cause.explanation)"
        }
        // The command `why` takes no path of a socket or a folder.
        let name = providerTitle(provider)
        var problem = StatusReason(
            .mailLate, sentence,
            remedy: name.contains("/")
                ? "posthouse queue summary shows the last reply"
                : ProblemKind.mailLate.remedy.replacing("PROVIDER", with: shellWord(name)))
        problem.subject = self.subject.name.isEmpty ? nil : self.subject
        problem.waiting = count
        problem.cause = self.part.map { .init(problem.name, $0.name.isEmpty ? nil : $0) }
        problem.needsAttention = !self.isSubsiding
        let isByProvider = [.throttled, .providerPaused, .domainLimited].contains(cause)
        let own = typical.compactMap(\.lastReplyText).last
        return problem.quoting(isByProvider ? refusal ?? own : own)
    }

    /// Only mail that moves has an end that can be estimated.
    private static func end(
        of late: [DeliveryView], _ last: [DeliveryView], _ cause: WaitCause, _ now: QueueTime
    ) -> String {
        if cause == .throttled, let end = (late + last).compactMap(\.nextAttempt).max(), end > now {
            return "the mail that waits now needs about \((end - now).roughText)"
        }
        // Mail that waits for a pause is tried as soon as the pause ends, whatever its own time.
        guard [.retry, .unreachable].contains(cause),
            let next = late.compactMap(\.nextAttempt).min(), next > now
        else { return "the end is unknown" }
        return "the end is unknown, and the next attempt is in \((next - now).roughText)"
    }
}

extension WaitCause {
    fileprivate var explanation: String {
        switch self {
        case .throttled: "the cause is the limit on the rate or the connections at that provider"
        case .providerPaused: "sending is paused, because the provider has refused mail"
        case .retry: "the attempts were deferred"
        case .unreachable: "no host can be used"
        case .noSource: "no node delivers mail, or none has an address for this mail"
        case .sourcePaused: "the source addresses are paused or refused"
        case .domainLimited: "the provider limits the sender's domain"
        case .dkimRecordLost: "the sender's DKIM record is missing or wrong"
        case .sending: "the attempts have no result yet"
        case .turn: "the mail waits for a free connection"
        case .held, .scheduled, .accountPaused, .accountRate, .limited:
            "the mail has just been held or limited"
        }
    }
}
